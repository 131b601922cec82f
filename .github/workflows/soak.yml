name: soak

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
      # Without the extra and Pyodide, the long tests of the web site would be skipped.
      - run: python3 -m venv .venv-dev && .venv-dev/bin/pip install -q '.[site,test]'
      - run: |
          version=$(.venv-dev/bin/python -c 'from raft_threads.learn.site.command import VERSION; print(VERSION)')
          npm install --silent --no-save --prefix .venv-dev "pyodide@$version"
      - run: .venv-dev/bin/python -m pytest -m soak --durations=20

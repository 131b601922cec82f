name: site

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read
  pages: write
  id-token: write

concurrency: pages

jobs:
  # Pages is off in a new repository, and in each fork. That is no failure.
  look:
    runs-on: ubuntu-latest
    timeout-minutes: 2
    outputs:
      source: ${{ steps.ask.outputs.source }}
    steps:
      - id: ask
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if ! source=$(gh api "repos/$GITHUB_REPOSITORY/pages" --jq .build_type 2>&1); then
            case "$source" in *"HTTP 404"*) source=none ;; *) echo "$source"; exit 1 ;; esac
          fi
          echo "source=$source" >> "$GITHUB_OUTPUT"
          if [ "$source" != workflow ]; then
            echo "::notice::The site is not published, as GitHub Pages is not set up for it. Choose Settings, Pages, Source: GitHub Actions."
          fi

  publish:
    needs: look
    if: needs.look.outputs.source == 'workflow'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    environment:
      name: github-pages
      url: ${{ steps.published.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/configure-pages@v6
        id: pages
      - run: pip install -q '.[site]'
      - run: python run_demo.py site _site --address "${{ steps.pages.outputs.base_url }}"
      - uses: actions/upload-pages-artifact@v5
        with:
          path: _site
      - uses: actions/deploy-pages@v5
        id: published

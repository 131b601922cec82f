"""The web site: the companion's pages with live clusters in them, and nothing to install (§5 to §8).

`run_demo.py site DIR` writes it. It may import all other folders of `learn`. It has no text of
its own but what a page begins with. Read `command.py` first, then `pages.py`, `texts.py` and `recordings.py`. `page/`
has the browser's side, `browser/` the Python that runs there.
"""

"""The Python that runs in the reader's browser, under Pyodide. Read `answers.py` first.

Only `threads.py` needs a browser: everything else runs, and is tested, anywhere. It may import what `site` may.
"""

"""`explore`: a model checker. It tries every order of events in a small cluster, on the rules alone (§5 to §8).

It may import the folders of `learn` up to `rules`. Read `search.py` first: it is breadth-first search and little else.
`section_5.py` to `section_8.py` say what one server can do, `model.py` what can happen in a cluster, and
`bounds.py` how much of it. `safety.py` and `progress.py` say what must hold. `shortcuts.py` only makes all that
fast, and `jobs.py` uses all cores. `printing.py` and `write_test_file.py` turn a run into sentences, and into a test.
Chapter: docs/companion/5.4.3-safety-argument.md.
"""

"""`explore`: a model checker. It tries every order of events in a small cluster, on the rules alone (§5, Fig. 3).

It may import the folders of `learn` up to `rules`. Read `_search.py` first: it is breadth-first search and little else.
`_model.py` says what can happen next, `_servers.py` what a server does around a rule, and `_safety.py` what must hold.
`_values.py` recognises a state again. `_printing.py` and `replay.py` turn a run into sentences, and into a test.
"""

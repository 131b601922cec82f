"""The same servers in virtual time: real threads, one at a time, and a seed decides every choice (§5, Fig. 3).

It may import the folders of `learn` up to `clusters`. Read `cluster.py` first, then
`scheduler.py`; `run.py` plays one seed, with faults at random times (`chaos.py`) or at events (`aimed.py`).
`recovery.py` checks what comes after the faults, and `random_faults.py` lets a scenario have them, too.
"""

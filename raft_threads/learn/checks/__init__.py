"""Checks whether a run is correct: one judge for all servers' states (Fig. 2, Fig. 3); are clients' answers right (§8)?

It may import no other folder of `learn`. Read `states.py` and `judge.py` first, then `linearizability.py`.
"""

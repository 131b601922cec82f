"""Pictures of a run: logs as in Fig. 6, and space-time diagrams with all messages (§5).

It may import `checks`. Read `run.py` first, then `space_time.py`, then `text.py` or `svg.py`.
"""

"""Checks other people's Rafts: `check_raft/` runs a program, and `check-trace` reads what a program has printed.

It may import the paper, `server`, `cli`, and the folders of `learn` up to `rules`. Read `check_trace_command.py` first.
"""

"""Checks other people's Rafts: `check_raft/` runs a program, and `check-trace` reads what a program has printed.

It may import the folders of `learn` up to `exercises`. Read `check_trace_command.py` first, then `verdicts.py`.
"""

"""Figure 16 of the paper, measured again: the time to detect and replace a crashed leader (§9.3).

docs/figure-16.md has the results. It may import what `bench` may. Read `command.py` first.
"""

"""`exercise threads`: write the threads of `first_server.py` yourself. The rules are ours.

It may import `exercises/exercise.py`, and the folders of `learn` below. Read `command.py` first.
`lone_server.py` checks the election timer, and finds out which of the parts in `optional_parts.py` are missing.
"""

"""`exercise threads`: write the threads of `first_server.py` yourself. The rules are ours.

It may import `exercises/exercise.py`, and the folders of `learn` below. All of it is in `command.py`.
"""

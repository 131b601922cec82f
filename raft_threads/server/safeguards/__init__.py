"""What the paper doesn't need, because it assumes correct code and one cluster. You can read the threads without it.

It may import the paper and the folders from `network` down. `checked_machine.py` catches mistakes in the user's state
machine, such as an `apply` that raises, and `snapshot_evidence.py` finds its unfinished methods. `failures.py` explains
why a server has stopped. `cluster_identity.py` keeps two clusters apart, and `impossible_messages.py` rejects what no
server of ours can send.
"""

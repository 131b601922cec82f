"""Stories that a cluster plays in the terminal, each with the section of the paper to read beside it.

It may import the folders of `learn` up to `your_raft`. Read `cli.py` first, then `story.py`.
"""

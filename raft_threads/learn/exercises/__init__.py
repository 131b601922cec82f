"""Exercises: write one rule, a whole module of rules, all of §5, or a server's threads yourself (docs/exercises.md).

It may import the folders of `learn` up to `quiz`. Read `command.py` first: it chooses the subfolder.
"""

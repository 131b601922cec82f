"""Exercises: write one rule, a whole module of rules, or all of §5 yourself (docs/exercises.md).

It may import the folders of `learn` up to `quiz`. Read `command.py` first: it chooses the subfolder.
"""

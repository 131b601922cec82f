"""Exercises: write the function of a rule, or a whole module of rules, yourself (§5 to §8; docs/exercises.md)."""

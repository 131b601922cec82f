"""The records of the rules, one file for each part of the paper. It may import what `rules` may."""

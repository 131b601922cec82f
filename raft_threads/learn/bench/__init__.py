"""How fast it is: real servers under load, and Figure 16 measured again (§9.3; Diss. §10).

It may import the folders of `learn` up to `simulation`. Read `command.py` first, then
`measurements.py`.
"""

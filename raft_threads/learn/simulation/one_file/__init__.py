"""Runs a server that is built like `first_server.py`, unchanged in virtual time, and shows how its threads collide.

It may import what `simulation` may. Read `run.py` first, then `cluster.py`, `world.py` and `checks.py`.
`imports.py` gives the file the `stand_ins.py`, made of `threads.py`, `clocks.py`, `sockets.py` and `files.py`.
`collisions.py` finds the cause of a mistake, and `explain.py` and `stalls.py` turn that into a `picture.py`.
"""

"""A node in a real process: its port and its directory, its clients, and how it starts and stops.

It may import all else in `server`. Read `raft_server.py` first, then `client_service.py`, and `serve.py`, which is the
command. The other files have no Raft in them. `forks.py`, `ctrl_c.py`, `stopping.py` and `directory_thread.py` guard
against a fork, Ctrl-C, a `stop` that would wait for its own caller, and a deleted directory.
"""

"""Whole clusters (§5): what a scenario can do with them, and those on real sockets, as threads or as processes.

It may import `checks` and `diagrams`. Read `cluster.py` first, then `local_cluster.py`. `retries.py` says when
a scenario's request is sent again.
"""

"""Whole clusters (§5): what a scenario can do with them, and those on real sockets, as threads or as processes.

It may import `checks` and `diagrams`. Read `servers.py` first, which is what each world supplies, and then
`local_cluster.py`. `cluster.py` adds `elections.py`, `client_requests.py` and `operator_requests.py` to that.
`retries.py` says when a scenario's request is sent again.
"""

"""RPCs over blocking sockets (§5.1). The messages are readable in a packet capture.

It may import the paper, `system`, `events` and `storage`. Read `transport.py` first: it is the interface that a server
uses. Then read `tcp_transport.py`, which sends, `rpc_server.py`, which receives, and `wire.py`.
`local_users.py`, `users_secret.py` and `keys.py` keep strangers out.
"""

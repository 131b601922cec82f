"""The client library. A client finds the leader, and retries a command until it is executed once (§8).

It may import the paper, `system`, `events`, `storage` and `network`. Read `client.py` first, then `leader_requests.py`
and `session.py`.
"""

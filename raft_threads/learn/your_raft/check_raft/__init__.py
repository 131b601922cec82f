"""`check-raft` runs anyone's Raft: it is the servers' network, their clients and their bad luck.

Read `faults.py` first, then `cluster.py` with `server_process.py` and `clients.py`. `run_log.py` turns the servers'
output into states for the judge, and `report.py` says what it found. It may import what `your_raft` may.
"""

"""What a server takes from Python and the operating system: threads, clock and chance as one `Runtime`; signals,
standard streams, the garbage collector. `platforms.py` knows what differs between systems.

It knows nothing of Raft or of commands, and may import no other folder. Read `runtime.py` first.
"""

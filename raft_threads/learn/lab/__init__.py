"""The lab: a live cluster in the browser, to watch, pause, rewind and break (§5 to §8).

It may import the folders of `learn` up to `demo`. It reads events and calls a cluster's
public commands. It has no rule of Raft; nor does the page in `page/`. Read `run.py` first, then `moments.py`,
`engine.py` and `web.py`.
"""

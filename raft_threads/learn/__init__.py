"""Everything that helps to learn Raft and to check a run. Nothing here is needed to run a server.

Each folder may import the paper, `server`, `cli`, and the folders before it in this list: checks, diagrams,
clusters, simulation, bench, rules, explore, figures, quiz, exercises, your_raft, demo, lab, site.
"""

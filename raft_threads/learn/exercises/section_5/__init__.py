"""Write Raft yourself: the 16 functions of §5, in one file, on our servers (docs/exercises.md).

Read `solution.py` first, which is the learner's file with all functions written. `learner_api.py` is what they see.
`raft_file.py` reads the learner's file, `checked_calls.py` calls its functions, and `bridge.py` puts them where our
rules are. `search.py` looks for a run that goes wrong, and for the function that causes it. `try_cases.py` checks
`demands.py` on `small_cases.py`. `check_stages.py` reports what they find, or what `optional_parts.py` misses.
It may import what `exercises` may, and `exercise.py`.
"""

"""A wrong argument gets usage and one clear error on standard error, exit code 2, and nothing is begun."""

from pathlib import Path

import pytest
from commands_in_process import Say
from systems import IS_A_DIRECTORY, with_slashes

WRONG = f"""
run_demo.py no-such: there is no command 'no-such'; --list shows them
run_demo.py figure-3: there is no command 'figure-3'; did you mean figure-
run_demo.py --seed 2 figure-8: there is no scenario 'figure-8'; other commands come before all options
run_demo.py story election: unrecognized arguments: election
run_demo.py figure-2 now: unrecognized arguments: now
raft-threads: name a command; --list shows them
raft-threads stauts: there is no command 'stauts'; did you mean status?
run_demo.py --servers 0: story needs 3 to 9 servers, not 0
run_demo.py --servers x: invalid int value: 'x'
run_demo.py --first-port 80: the port must be from 1024
run_demo.py processes --trace run.trace: processes cannot be traced: its servers are other processes
run_demo.py --trace no/such/file: cannot write no/such/file: No such file or directory
run_demo.py --trace run.trace --diagram .: cannot write .: {IS_A_DIRECTORY}
run_demo.py --trace run --diagram ./run: --trace and --diagram need different files
run_demo.py figure-8 --stop: unrecognized arguments: --stop
run_demo.py break S8.8 --diagram /nowhere/run.svg: cannot write /nowhere/run.svg: No such file or directory
run_demo.py quiz --topic paxos: 'paxos'
run_demo.py quiz --questions 0: from 1 to 1000
run_demo.py quiz --questions many: from 1 to 1000
run_demo.py quiz --questions 99999999999999999999: from 1 to 1000
run_demo.py quiz --seed x: invalid int value
run_demo.py quiz now: unrecognized arguments: now
run_demo.py exercise: --list lists them
run_demo.py exercise F2.RequestVote.2.2: --list lists them
raft-threads simulate: --seed
raft-threads simulate --seeds 5: --seeds
raft-threads simulate --seeds 5:5: --seeds
raft-threads simulate --seeds a:b: --seeds
raft-threads simulate --seed 1 --seeds 0:2: not allowed with
raft-threads simulate --seeds 0:2 --trace x: --trace
raft-threads simulate --seeds 0:2 --shard 3/2: --shard
raft-threads simulate --seeds 0:2 --shard x: --shard
raft-threads simulate --seed 1 --servers 0: --servers
raft-threads simulate --seed 1 --seconds 0: --seconds
raft-threads simulate --seed 1 --jobs 0: --jobs
raft-threads simulate --seed 1 --profile gentle: --profile
raft-threads figure-16 --trials 0: --trials
raft-threads figure-16 --lines 1-2: --lines
raft-threads figure-16 --limit 0: --limit
raft-threads figure-16 --jobs 0: --jobs
raft-threads figure-16 --answer 14-10: --answer
raft-threads figure-16 --request x: --request
raft-threads figure-16 --request 20: --request
raft-threads figure-16 --real --seed 1: --real
raft-threads figure-16 --from x --trials 1: --from
raft-threads figure-16 --json /no/such/file: /no/such/file
raft-threads bench no-such-part: no-such-part
raft-threads bench --servers 0: --servers
raft-threads bench --rounds 0: --rounds
raft-threads bench --seconds 0: --seconds
raft-threads bench --vs no-such-peer: no-such-peer
raft-threads bench --data-dir /no/such/directory: /no/such/directory
raft-threads bench --json /no/such/file: /no/such/file
raft-threads check-history: FILE
raft-threads check-history h --timeout 0: must be a positive number
raft-threads check-history h --timeout inf: must be a positive number
raft-threads check-history h --timeout soon: 'soon' is not a number of seconds
raft-threads check-trace: FILE
raft-threads check-trace s --slack x: invalid float value
raft-threads check-trace s --slack nan: --slack must be a number of seconds, not nan
raft-threads check-trace s --servers 0: --servers must be at least 1, not 0
raft-threads check-trace - s: standard input can't be read together
run_demo.py check-trace run.trace -o run.trace: -o must not be one of the input files
"""


@pytest.mark.parametrize("line", WRONG.strip().splitlines())
def test_a_wrong_argument_gets_one_clear_error(line: str, say: Say, tmp_path: Path) -> None:
    """And files that exist stay as they are."""
    (tmp_path / "run.trace").write_text("of yesterday", encoding="utf-8")
    typed, _, complaint = line.partition(": ")
    code, out, err = say(typed)
    assert (code, out) == (2, "")
    last = with_slashes(err.splitlines()[-1])
    assert last.startswith(typed.split()[0]) and "error: " in last and complaint in last
    assert (tmp_path / "run.trace").read_text(encoding="utf-8") == "of yesterday"

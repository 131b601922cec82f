"""A process with the learner's functions: `python -m raft_threads.learn.exercises.section_5 DIR serve ...`.

`exercise run DIR processes` starts such servers.
"""

import os
import sys
from pathlib import Path

from raft_threads.cli import programs
from raft_threads.learn.exercises.exercise import ExerciseError
from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.raft_file import RaftFile


def main(directory: str, *command: str) -> int:
    """Run a command of `python -m raft_threads` with the functions in `directory`; return its exit code."""
    os.environ["PYTHONBREAKPOINT"] = "0"  # this process has no terminal for a prompt
    try:
        functions = Functions(RaftFile(Path(directory)))
    except ExerciseError as error:
        print(error, file=sys.stderr)
        return 2
    functions.use(functions.file.written)
    with Bridge(functions).in_place():
        return programs.main(list(command))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

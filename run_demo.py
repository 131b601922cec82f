"""See Raft happen on real servers: `python3 run_demo.py`, or `python3 run_demo.py --list`."""

import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

if __name__ == "__main__":
    try:
        from raft_threads.cli.programs import main_of_demo

        exit_code = main_of_demo()
    except KeyboardInterrupt:  # so early that there is nothing to clean up, and `INTERRUPTED` can't be imported yet
        exit_code = 130
    sys.exit(exit_code)

"""Keeps exit code 1 for "wrong". Python also exits with 1 after an exception, and scripts take that for a verdict."""

import sys
import traceback
from bdb import BdbQuit
from collections.abc import Callable

from raft_threads.server.system.streams import complaint_about, forget_the_rest, printable

NO_VERDICT = 2


def exit_code_of(command: str, check: Callable[[], int]) -> int:
    """Return the exit code of `check`, or NO_VERDICT if it fails, or if its verdict can't be written."""
    is_debugged = sys.gettrace() is not None
    try:
        code = check()
        sys.stdout.flush()
        return code
    except OSError as error:
        why = complaint_about(error)
        if error.filename is None:
            forget_the_rest()
    except MemoryError:
        why = "there is not enough memory; check a shorter run"
    except BdbQuit:
        if is_debugged:
            raise  # otherwise pdb would start the program again
        why = "no verdict: stopped in the debugger"
    except Exception:
        traceback.print_exc()
        why = "no verdict, because the checker itself has failed; please report this bug"
    print(f"{command}: {printable(why)}", file=sys.stderr)
    return NO_VERDICT

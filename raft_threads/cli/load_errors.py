"""Says in one line why Python can't load the project, after a learner has edited it."""

import re
import traceback

from raft_threads.cli.hints import PROJECT
from raft_threads.server.system.streams import printable


def why_it_does_not_load(error: Exception) -> str:
    """Return the file that is to blame for the `error` of an import, and its mistake."""
    # Python notices that a file lacks a name in whichever other file asks for that name first.
    module = re.search(r"(?:^module|from) 'raft_threads\.(\w+)'", str(error))
    name = re.search(r"(?:no attribute|import name) '(\w+)'", str(error))
    if module and name:
        return printable(f"{PROJECT / 'raft_threads' / module[1]}.py has no `{name[1]}`, which another file needs")
    last = traceback.extract_tb(error.__traceback__)[-1]
    file, line = (error.filename, error.lineno) if isinstance(error, SyntaxError) else (last.filename, last.lineno)
    what = traceback.format_exception_only(error)[-1].strip()
    return printable(f"Python can't load {file}, line {line}: {what}")

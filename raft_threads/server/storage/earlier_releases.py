"""What earlier releases stored differently. The other modules only know today's files.

Before format 3 of the data directory, the file `log` had no first line, and a cluster had no id. A cluster that began
then never gets one: its `ClusterIdentity` has NO_ID.
"""

from raft_threads.server.storage.durable_files import Directory
from raft_threads.server.storage.interface import SavedState
from raft_threads.server.storage.log_file import NEW_LOG

NO_ID = ""


def add_first_line(directory: Directory) -> int:
    """Convert the file `log`, unless a crash came after that. Return how many bytes were added."""
    with directory.read("log") as lines:
        first = lines.readline()
    if first.endswith(b" snapshot \n"):
        return 0
    directory.rewrite("log", [NEW_LOG])
    return len(NEW_LOG)


def cluster_id_in(saved: SavedState) -> str | None:
    """Return the cluster's id for a directory without an identity: None if it is new."""
    return NO_ID if saved.entries or saved.start else None

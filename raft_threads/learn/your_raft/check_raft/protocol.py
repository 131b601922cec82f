"""What Maelstrom demands of a server's messages. It stops at such a mistake, or waits in vain for the answer."""

import json
import re
from collections.abc import Sequence
from typing import Any

from raft_threads.learn.checks.histories import READ

SERVICES_OF_MAELSTROM = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
FROM_N0 = "If your program expects Maelstrom's names n0, n1, ..., add --from-n0."
# How programs fail if they index an array by a server's number.
BAD_INDEX = re.compile(r"index.*out.of.(range|bounds)|OutOfBounds|out_of_range|exit code -11\b", re.IGNORECASE)


def wrong_destination(dest: Any, names: Sequence[str]) -> str:
    """Return what is wrong with a `dest` that is neither a server nor a client."""
    if dest in SERVICES_OF_MAELSTROM:
        return f"asks Maelstrom's service {dest}; here, servers have only each other"
    return f"sends to {json.dumps(dest)[:40]}, which is neither a client nor one of the servers {' '.join(names)}"


def wrong_reply_to(body: dict[str, Any]) -> str:
    """Return what is wrong with the `in_reply_to` of an answer to a client; mostly nothing."""
    if body.get("in_reply_to") is None:
        return "answers a client without in_reply_to; copy the request's msg_id into it"
    if type(body["in_reply_to"]) is not int:
        return f"answers with in_reply_to {json.dumps(body['in_reply_to'])[:40]}; it must be a JSON integer"
    return ""


def wrong_answer(request: str, body: dict[str, Any]) -> str:
    """Return what is wrong with the answer to a request of this type; mostly nothing."""
    if body.get("type") not in (f"{request}_ok", "error"):
        return f"answers {request} with the type {json.dumps(body.get('type'))[:40]}; send {request}_ok or error"
    if body["type"] == f"{READ}_ok" and "value" not in body:
        return "answers read_ok without a value; 0 is a value, too, and an absent key gets error 20"
    return ""


def may_expect_n0(names: Sequence[str], complaints: str, at_the_start: str | None = None) -> bool:
    """Return whether the program may have failed because our servers' names start at n1.

    If it has served clients, a bad index only counts among the complaints `at_the_start`, before that.
    """
    has_bad_index = BAD_INDEX.search(complaints if at_the_start is None else at_the_start)
    return "n0" not in names and bool(has_bad_index or re.search(r"\bn0\b", complaints))

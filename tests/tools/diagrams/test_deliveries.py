"""The way of each message through a trace: which record of sending belongs to which of receiving (§5.1, §5.5)."""

import pytest
from traces import DONE, WRITE, Script

from raft_threads.server.events.deliveries import find_deliveries

# What happens, and where each delivery begins and ends: "0-1" is sent in record 0 and received in record 1, "2x3" is
# lost in record 3; "?" stands for what the trace does not hold.
STORIES = {
    "a request and its reply": ("exchange n1 n2 write done", "0-1 2-3"),
    "a request that is given up": ("send n1 n2 write; give_up n1 n2 write", "0x1"),
    "a reply that its asker has given up before": (
        "send n1 n2 write; receive n1 n2 write; give_up n1 n2 write; answer n1 n2 write done",
        "0-1 3x3",
    ),
    "a reply that its asker gives up": (
        "send n1 n2 write; receive n1 n2 write; answer n1 n2 write done; give_up n1 n2 write",
        "0-1 2x3",
    ),
    "of two equal requests, the awaited one arrives first": (
        "send n1 n2 heartbeat; give_up n1 n2 heartbeat; send n1 n2 heartbeat; receive n1 n2 heartbeat; "
        "receive n1 n2 heartbeat",
        "0-4 2-3",
    ),
    "equal replies: the first is lost, the second arrives": (
        "send n1 n2 heartbeat; receive n1 n2 heartbeat; give_up n1 n2 heartbeat; send n1 n2 heartbeat; "
        "answer n1 n2 heartbeat done; receive n1 n2 heartbeat; answer n1 n2 heartbeat done; hear n1 n2 heartbeat done",
        "0-1 3-5 4x4 6-7",
    ),
    "a message that arrives twice, and its second reply": (
        "exchange n1 n2 ask yes; receive n1 n2 ask; answer n1 n2 ask yes",
        "0-1 2-3 0-4 5x5",
    ),
    "messages that the network loses; it may say so twice": (
        "send n1 n2 write; receive n1 n2 write; answer n1 n2 write done; lose n2 n1 done; send n1 n3 ask; "
        "lose n1 n3 ask; lose n2 n1 done",
        "0-1 2x3 4x5",
    ),
    "messages from a server that crashes": ("send n1 n2 write; send n1 n3 ask; crash n1", "0x2 1x2"),
    "messages to a server that crashes": ("send n1 n2 write; send n3 n2 ask; crash n2", "0x2 1x2"),
    "a reply after its asker stopped: a thread that ends may still report it": (
        "send n1 n2 write; receive n1 n2 write; answer n1 n2 write done; stop n1; hear n1 n2 write done",
        "0-1 2-4",
    ),
    "messages under way at the end": (
        "send n1 n3 ask; send n1 n2 write; receive n1 n2 write; answer n1 n2 write refused",
        "0-? 1-2 3-?",
    ),
    "messages from before the beginning": ("receive n1 n2 write; hear n1 n3 write done", "?-0 ?-1"),
}


@pytest.mark.parametrize("story, ways", STORIES.values(), ids=STORIES)
def test_each_message_ends_where_it_arrives_or_is_lost(story: str, ways: str) -> None:
    found = [
        f"{'?' if each.sent is None else each.sent}"
        + (f"x{each.lost}" if each.lost is not None else f"-{'?' if each.received is None else each.received}")
        for each in find_deliveries(Script(story=story).records)
    ]
    assert sorted(found) == sorted(ways.split())


def test_a_delivery_names_its_ends_its_reply_and_why_it_was_lost() -> None:
    request, reply = find_deliveries(Script(story="exchange n1 n2 write done").records)
    assert (request.sender, request.receiver, request.message, request.reply) == ("n1", "n2", WRITE, None)
    assert (reply.sender, reply.receiver, reply.message, reply.reply) == ("n2", "n1", WRITE, DONE)
    first, _, second = find_deliveries(Script(story="exchange n1 n2 ask yes; receive n1 n2 ask").records)
    assert (first.again, second.again) == (False, True)
    lost = find_deliveries(Script(story="send n1 n2 write; crash n2; send n3 n1 ask; lose n3 n1 ask").records)
    assert [each.reason for each in lost] == ["n2 went down", "noise"]

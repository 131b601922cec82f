"""One entry as one line (§5.3): the same bytes on the wire and on disk. Any damage is noticed."""

import pytest

from raft_threads.entry_format import BadLine, add_checksum, check_and_strip, format_entry, parse_entry
from raft_threads.log import COMMAND, NO_OP, LogEntry

EVERY_BYTE = bytes(range(256)) + b"%0A %25 100%\r\n"
LINE = format_entry(12, 2, COMMAND, b"some command")
FLIPPED = [LINE[:at] + bytes([LINE[at] ^ 1 << bit]) + LINE[at + 1 :] for at in range(len(LINE)) for bit in range(8)]
CUT = [LINE[:length] for length in range(len(LINE))]

# Fig. 6: an entry has an index, a term and a command


@pytest.mark.parametrize(
    "index, kind, command, line",
    [
        (1, NO_OP, b"", b"3d10f2e3 1 1 noop \n"),
        (
            2,
            COMMAND,
            b'{"op":"put","key":"x","value":"1"}',
            b'7c02b622 2 1 command {"op":"put","key":"x","value":"1"}\n',
        ),
    ],
    ids=["no-op", "command"],
)
def test_a_line_reads_as_the_documentation_says(index, kind, command, line):
    """Fig. 6: A line has a checksum, the entry's index and term, its kind, and its command."""
    formatted = format_entry(index, 1, kind, command)

    assert formatted == line


def test_every_byte_survives_and_none_breaks_the_line():
    """§5.3: A command may have any bytes, even those that look escaped."""
    line = format_entry(7, 3, COMMAND, EVERY_BYTE)
    assert line.count(b"\n") == 1
    assert b"\r" not in line

    fields = parse_entry(line)
    assert fields == (7, 3, COMMAND, EVERY_BYTE)


@pytest.mark.parametrize("index, term", [(1, 1), (7, 3)])
def test_a_follower_stores_the_line_that_the_leader_made(index, term):
    """§5.3: Only the leader encodes an entry."""
    made = LogEntry(index, term, COMMAND, EVERY_BYTE)

    received = LogEntry.from_line(made.line)

    assert received == made
    assert received.line is made.line


# Not in the paper: a damaged line is refused


@pytest.mark.parametrize("lines", [FLIPPED, CUT], ids=["a flipped bit", "cut short"])
def test_any_flipped_bit_and_any_cut_are_noticed(lines):
    """Ours, not the paper's: CRC-32 finds all errors of one bit. An interrupted write cuts a line."""
    for line in lines:
        with pytest.raises(BadLine):
            parse_entry(line)


@pytest.mark.parametrize(
    "content",
    [b"", b"1 1 command", b"x 1 command y", b"1 x command y", b"-1 1 command y", b"1 1  y", b"1 1 c0mmand y"]
    + [b"9" * 5000 + b" 1 command y", b"1 " + b"9" * 100_000 + b" command y"],
)
def test_a_whole_line_whose_fields_make_no_sense_is_refused(content):
    """Ours, not the paper's: the checksum is right, and the fields are not."""
    line = add_checksum(content)

    with pytest.raises(BadLine):
        parse_entry(line)


@pytest.mark.parametrize("content", [b"0 1 command x", b"1 0 command x", b"1 1 gossip x"])
def test_a_line_that_cannot_be_a_log_entry_is_refused(content):
    """F2.State.3: The first index is 1, and term 0 has no leader."""
    line = add_checksum(content)

    with pytest.raises(BadLine):
        LogEntry.from_line(line)


def test_a_checksum_is_eight_digits_even_if_it_begins_with_zeros():
    """Ours, not the paper's: the content begins at the same place in every line."""
    line = b"0012d20a 62\n"

    content = check_and_strip(line)

    assert content == b"62"
    assert add_checksum(content) == line

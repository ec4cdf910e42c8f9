"""What a coordinator of a group has promised survives, or it does not begin."""

import copy

import pytest

from mrcore.cluster.raft.actions import Write
from mrcore.cluster.raft.entries import Entry, Group, Kind
from mrcore.cluster.raft.log import Snapshot
from mrcore.distributed.raft.raft_disk import RaftDisk
from mrcore.errors import CorruptionError
from mrcore.storage.journals.journal import open_journal
from mrcore.storage.journals.memory_disk import MemoryDisk

FIRST = Snapshot(0, 0, Group(("1", "2", "3")), b"")


def entry(term, data):
    return Entry(term, Kind.DATA, data)


WRITES = [
    Write(1, 1, "2"),
    Write(2, 1, "2", 1, (entry(1, b"a"), entry(1, b"b"))),
    Write(3, 2, ""),
    Write(4, 2, "", 2, (entry(2, b"c"), entry(2, b"d"))),
    Write(5, 2, "", snapshot=Snapshot(2, 2, FIRST.group, b"ac")),
    Write(6, 3, "1", 4, (entry(3, b"e"),)),
]


def states():
    """What a coordinator may find: all of some first writes."""
    disk = MemoryDisk()
    known = RaftDisk(disk, 1, lambda: FIRST)
    yield disk, known.state
    for write in WRITES:
        known.write([write])
        yield disk, known.state


def test_each_write_survives_a_restart():
    for disk, state in states():
        assert RaftDisk(copy.deepcopy(disk), 2, lambda: Snapshot(0, 0, Group(("9",)), b"")).state == state
    assert state.term == 3 and state.vote == "1" and state.snapshot.data == b"ac"
    assert [one.data for one in state.entries] == [b"d", b"e"]


@pytest.mark.parametrize("how", ["flipped", "cut"])
def test_damage_anywhere_is_an_error_or_costs_the_last_writes(how):
    """The journal cannot tell damage to its last batch from one that was never whole."""
    found = [state for _, state in states()]
    disk = MemoryDisk()
    RaftDisk(disk, 1, lambda: FIRST).write(WRITES[:1])
    known = RaftDisk(disk, 2, lambda: FIRST)
    for write in WRITES[1:4]:
        known.write([write])
    size = disk.open("journal").size()
    outcomes = set()
    for at in range(size):
        broken = copy.deepcopy(disk)
        file = broken.open("journal")
        if how == "cut":
            file.truncate(at)
        else:
            file.write(at, bytes([file.read(at, 1)[0] ^ 0x10]))
        try:
            state = RaftDisk(broken, 3, lambda: FIRST).state
        except CorruptionError as error:
            assert "journal, byte " in str(error)
            outcomes.add("refused")
        else:
            outcomes.add(found.index(state))
    assert "refused" in outcomes and outcomes <= {"refused", 0, 1, 2, 3, 4}
    assert how == "cut" or 0 not in outcomes, "the first write was said to be durable"


def test_a_record_of_another_version_is_refused():
    disk = MemoryDisk()
    RaftDisk(disk, 1, lambda: FIRST).close()
    journal, _ = open_journal(disk, 2)
    journal.append([b"\x93\xa5raft2\x01\x02"])
    journal.close()
    with pytest.raises(CorruptionError, match="open it with the mrcore that wrote it"):
        RaftDisk(disk, 3, lambda: FIRST)

"""What a coordinator has voted for survives, or it does not begin."""

import copy

import pytest

from mrcore.cluster.pbft.actions import Write
from mrcore.distributed.pbft import pbft_disk
from mrcore.distributed.pbft.pbft_disk import PbftDisk
from mrcore.errors import CorruptionError
from mrcore.storage.journals.journal import open_journal
from mrcore.storage.journals.memory_disk import MemoryDisk

WRITES = [
    Write(1, (("slot/1", b"voted"), ("batch/1/aa", b"requests")), ()),
    Write(2, (("slot/1", b"prepared"),), ()),
    Write(3, (("state/1", b"state"), ("low", b"\x01")), ("slot/1", "batch/1/aa")),
    Write(4, (("view", b"left"),), ()),
]
STATES = [
    {},
    {"slot/1": b"voted", "batch/1/aa": b"requests"},
    {"slot/1": b"prepared", "batch/1/aa": b"requests"},
    {"state/1": b"state", "low": b"\x01"},
    {"state/1": b"state", "low": b"\x01", "view": b"left"},
]


@pytest.mark.parametrize("compact_bytes", [0, pbft_disk.COMPACT_BYTES])
def test_each_write_survives_a_restart(monkeypatch, compact_bytes):
    monkeypatch.setattr(pbft_disk, "COMPACT_BYTES", compact_bytes)
    disk = MemoryDisk()
    known = PbftDisk(disk, 1)
    for write, state in zip(WRITES, STATES[1:], strict=True):
        known.write([write])
        assert PbftDisk(copy.deepcopy(disk), 2).kept == state


@pytest.mark.parametrize("how", ["flipped", "cut"])
def test_damage_anywhere_is_an_error_or_costs_the_last_writes(how):
    """The journal cannot tell damage to its last batch from one that was never whole."""
    disk = MemoryDisk()
    known = PbftDisk(disk, 1)
    for write in WRITES:
        known.write([write])
    outcomes = set()
    for at in range(disk.open("journal").size()):
        broken = copy.deepcopy(disk)
        file = broken.open("journal")
        if how == "cut":
            file.truncate(at)
        else:
            file.write(at, bytes([file.read(at, 1)[0] ^ 0x10]))
        try:
            kept = PbftDisk(broken, 2).kept
        except CorruptionError as error:
            assert "journal, byte " in str(error)
            outcomes.add("refused")
        else:
            outcomes.add(STATES.index(kept))
    assert "refused" in outcomes
    assert how == "cut" or outcomes <= {"refused", 3, 4}, "a flipped byte costs the last write at most"


def test_a_record_of_another_version_is_refused():
    disk = MemoryDisk()
    journal, _ = open_journal(disk, 1)
    journal.append([b"\x93\xa5pbft2\x90\x90"])
    journal.close()
    with pytest.raises(CorruptionError, match="open it with the mrcore that wrote it"):
        PbftDisk(disk, 2)

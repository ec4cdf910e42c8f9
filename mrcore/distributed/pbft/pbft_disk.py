"""Stores a PBFT replica's votes durably, as a key-value map in a journal.

Each record is a :class:`Changed`, and a snapshot holds the whole map. ``docs/reference/formats/journal.md`` describes
the file format.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.distributed.coordinator.state_folder import PBFT, ensure_state_subdirectory
from mrcore.errors import CorruptionError, UsageError, shown
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import open_journal
from mrcore.storage.journals.journal_file import CORRUPT
from mrcore.storage.journals.journal_generation import NAME

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.cluster.pbft.actions import Write
    from mrcore.storage.journals.disk import Disk

COMPACT_BYTES = 32 << 20
"""The journal is compacted once it exceeds both this size and three times its size after the last compaction."""


class Changed(msgspec.Struct, frozen=True, array_like=True, gc=False, tag="pbft1"):
    """A journal record: the keys to set, with their values, and the keys to delete."""

    keep: tuple[tuple[str, bytes], ...]
    drop: tuple[str, ...]


class Kept(msgspec.Struct, frozen=True, array_like=True, tag="pbft1"):
    """A snapshot of the whole key-value map."""

    values: dict[str, bytes]


_RECORD = msgspec.msgpack.Decoder(Changed)
_SNAPSHOT = msgspec.msgpack.Decoder(Kept)


class PbftDisk:
    """The durable key-value map in which a PBFT replica records its votes.

    Args:
        disk: the journal's directory. This object takes ownership of it.
        salt: any number below 2**64 that no journal on this disk had before.

    Attributes:
        kept: the current contents of the map.

    Raises:
        MrcoreError: the journal cannot be opened, or another version of mrcore has written it.
    """

    def __init__(self, disk: Disk, salt: int) -> None:
        self._journal, recovery = open_journal(disk, salt)
        self._size = 0  # the journal's size after the last compaction
        try:
            self.kept = {} if recovery.snapshot is None else _SNAPSHOT.decode(recovery.snapshot).values
            for record in recovery.records:
                change = _RECORD.decode(record)
                self._apply(change.keep, change.drop)
        except msgspec.DecodeError as error:
            self._journal.close()
            problem = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{problem}: open it with the mrcore that wrote it, or a newer one") from error

    def _apply(self, keep: Sequence[tuple[str, bytes]], drop: Sequence[str]) -> None:
        self.kept.update(keep)
        for name in drop:
            self.kept.pop(name, None)

    def write(self, writes: Sequence[Write]) -> None:
        """Applies the writes and blocks until they are durable. Any thread may call this, but not concurrently.

        Raises:
            MrcoreError: the disk has failed, and the replica must stop.
        """
        for write in writes:
            self._apply(write.keep, write.drop)
        self._journal.append([msgspec.msgpack.encode(Changed(write.keep, write.drop)) for write in writes])
        if self._journal.size > max(COMPACT_BYTES, 3 * self._size):
            self._journal.compact(msgspec.msgpack.encode(Kept(self.kept)))
            self._size = self._journal.size

    def close(self) -> None:
        """Closes the journal."""
        self._journal.close()


def open_disk(state: bytes, fingerprint: str, number: int) -> PbftDisk:
    """Opens the vote log in a state directory, and on first use records which coordinator owns it.

    Args:
        fingerprint: the cluster's fingerprint, which does not change when keys are replaced.
        number: the coordinator's zero-based number.

    Raises:
        UsageError: the directory belongs to another coordinator, or its log is missing.
        MrcoreError: see :class:`PbftDisk`.
    """
    path = os.path.join(state, b"seat")
    log_directory = os.path.join(state, PBFT)
    identity = f"coordinator {number + 1} of the cluster {fingerprint}".encode()
    stored_identity = read_sealed(path)
    # A replica that has lost its votes counts as Byzantine, so only an operator may decide to reset it.
    reset_advice = "start it with an empty --state, but only while all other coordinators are healthy"
    if stored_identity not in (None, identity):
        remedy = "start it with that coordinator's token file, or name another directory with --state"
        raise UsageError(f"the state directory belongs to {shown(stored_identity or b'')}: {shown(state)}: {remedy}")
    if stored_identity is not None and not os.path.exists(os.path.join(log_directory, NAME.encode())):
        raise UsageError(f"the log is missing: {shown(log_directory)}: {reset_advice}")
    try:
        disk = PbftDisk(RealDisk(ensure_state_subdirectory(state, PBFT)), int.from_bytes(os.urandom(8)))
    except CorruptionError as error:
        if not str(error).startswith(CORRUPT):
            raise
        raise CorruptionError(f"{error}: {reset_advice}") from error
    try:
        if stored_identity is None:
            write_sealed(path, identity)
    except BaseException:
        disk.close()
        raise
    return disk

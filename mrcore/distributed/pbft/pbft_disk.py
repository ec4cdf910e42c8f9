"""What a coordinator has voted for, on its disk: names and values, in a journal.

Each record is a :class:`Changed`, and a snapshot has all names with their values. ``docs/reference/formats/journal.md``
has the file around them.
"""

from __future__ import annotations

import os

import msgspec

from mrcore.distributed.coordinator.state_folder import PBFT, own_folder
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
"""A journal larger than this, and than twice what it has come to, is written anew."""


class Changed(msgspec.Struct, frozen=True, array_like=True, gc=False, tag="pbft1"):
    """Names with new values, and names that go."""

    keep: tuple[tuple[str, bytes], ...]
    drop: tuple[str, ...]


class Kept(msgspec.Struct, frozen=True, array_like=True, tag="pbft1"):
    """All names with their values."""

    values: dict[str, bytes]


_RECORD = msgspec.msgpack.Decoder(Changed)
_SNAPSHOT = msgspec.msgpack.Decoder(Kept)


class PbftDisk:
    """See the module.

    Args:
        disk: a directory, which belongs to this object from now on.
        salt: any number below 2**64 that no journal on this disk had before.

    Attributes:
        kept: names and values.

    Raises:
        MrcoreError: the journal cannot be opened, or another version of mrcore has written it.
    """

    def __init__(self, disk: Disk, salt: int) -> None:
        self._journal, found = open_journal(disk, salt)
        self._size = 0  # of all values
        try:
            self.kept = {} if found.snapshot is None else _SNAPSHOT.decode(found.snapshot).values
            for record in found.records:
                changed = _RECORD.decode(record)
                self._apply(changed.keep, changed.drop)
        except msgspec.DecodeError as error:
            self._journal.close()
            what = f"unknown log record: {shown(self._journal.path)}: {error}"
            raise CorruptionError(f"{what}: open it with the mrcore that wrote it, or a newer one") from error

    def _apply(self, keep: Sequence[tuple[str, bytes]], drop: Sequence[str]) -> None:
        self.kept.update(keep)
        for name in drop:
            self.kept.pop(name, None)

    def write(self, writes: Sequence[Write]) -> None:
        """Returns when all this is durable. Any thread may call this, one at a time.

        Raises:
            MrcoreError: the disk has failed. The replica must not go on.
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
    """Returns the votes in a state directory, and notes there whose they are.

    Args:
        fingerprint: of the cluster. It stays when keys are replaced.
        number: of the coordinator, from 0.

    Raises:
        UsageError: they are those of another coordinator, or they are gone.
        MrcoreError: see :class:`PbftDisk`.
    """
    path = os.path.join(state, b"seat")
    place = os.path.join(state, PBFT)
    mine = f"coordinator {number + 1} of the cluster {fingerprint}".encode()
    found = read_sealed(path)
    # Who has forgotten its votes counts as one that lies, so a person has to decide that.
    anew = "start it with an empty --state, but only while all other coordinators are healthy"
    if found not in (None, mine):
        how = "start it with that coordinator's token file, or name another directory with --state"
        raise UsageError(f"the state directory belongs to {shown(found or b'')}: {shown(state)}: {how}")
    if found is not None and not os.path.exists(os.path.join(place, NAME.encode())):
        raise UsageError(f"the log is missing: {shown(place)}: {anew}")
    try:
        disk = PbftDisk(RealDisk(own_folder(state, PBFT)), int.from_bytes(os.urandom(8)))
    except CorruptionError as error:
        if not str(error).startswith(CORRUPT):
            raise
        raise CorruptionError(f"{error}: {anew}") from error
    try:
        if found is None:
            write_sealed(path, mine)
    except BaseException:
        disk.close()
        raise
    return disk

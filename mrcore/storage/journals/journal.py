"""The write-ahead journal: an ordered log of records that survives crashes.

The coordinator appends records of its decisions, and acts on them once they are durable. A stream has to respond within
a millisecond, so it acts once its records are in the page cache, and syncs about once a second. After a crash, the
owner reopens the journal and rebuilds its state from the snapshot and the records after it. Records and snapshots are
opaque bytes here. :mod:`mrcore.storage.journals.journal_file` has the file format, and
:mod:`mrcore.storage.journals.journal_replay` distinguishes a torn tail from corruption.

1. **A synced append is durable** when it returns. An unsynced append survives any death of the process. A power failure
   may lose records written since the last completed sync, but always leaves a prefix of the journal.
2. **Opening a journal makes its content durable** before returning. The last batches may be only in the page cache,
   because their writer died before the sync, or because the sync failed and the kernel marked the pages clean anyway.
   The file's name may come from a rename without a directory sync. So the journal rewrites in place everything that is
   not known to be durable, and syncs the file and the directory. Durable bytes are only ever overwritten with identical
   bytes. It also appends an empty batch, so that batches lost in an earlier power failure cannot reappear: their
   checksums are chained to a different predecessor.
3. **A new generation** (the file after a compaction) is written under another name, synced, and renamed over the old
   one. A crash leaves one of the two, and each has everything that was durable.
4. **After any disk error**, the journal rejects all writes until it is reopened. It never retries a failed sync
   (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020).
5. **One process** holds a journal at a time. All its threads may use it: appends continue while another thread syncs or
   compacts.

Cost, measured once (AMD EPYC, 2 cores, ext4): a million records of 100 bytes in 1,000 batches take 0.6 s of CPU time,
3.9 s with the syncs, and 104 MB of disk. Reopening them takes 0.7 s and 150 MB of memory. A sync of one record takes
3.1 ms, nearly all of it for the disk. An unsynced append of 300 bytes takes 0.03 ms, and less than 0.1 ms at the 99th
percentile. A compaction with a snapshot of 100 kB takes 3 to 11 ms, during which appends continue.

Rejected alternatives:

- Stopping at the first bad record would lose everything after a flipped bit. A sync for each batch is too slow for
  streams, and a marker after each sync would double the writes.
- A separate snapshot file would add intermediate states, and numbered generations are ambiguous if the newest is
  corrupt. The price is that a compaction needs space for both files.
- Padding batches to blocks would cost 4 KiB for each sync. The journal assumes powersafe overwrite instead.
"""

from __future__ import annotations

import contextlib
import threading

from mrcore.base.tuples import NamedTuple
from mrcore.errors import BudgetError, MrcoreError, OutputExistsError, UsageError, shown
from mrcore.storage.filesystem.files import reading, write_error, writing
from mrcore.storage.journals.journal_file import LENGTH_SIZE, VERSION
from mrcore.storage.journals.journal_generation import NAME, NEW, Generation
from mrcore.storage.journals.journal_replay import Replay

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from types import TracebackType

    from mrcore.storage.journals.disk import Disk, DiskFile
    from mrcore.storage.journals.journal_file import Position

BATCH_BYTES_MAX = 1 << 30
"""The maximum size of a batch's records with their length prefixes. It also bounds one record or snapshot."""


class Recovery(NamedTuple):
    """The content recovered from a journal when it was opened."""

    generation: int  # 1 and up
    snapshot: bytes | None  # None: compact() was never called
    records: list[bytes]  # the records after the snapshot
    dropped_bytes: int  # the size of the torn tail that was truncated


def open_journal(disk: Disk, salt: int) -> tuple[Journal, Recovery]:
    """Opens or creates the journal in a directory, and returns it with its recovered content, which is durable.

    A journal of an older version is rewritten in the current version.

    Args:
        disk: the directory. The journal takes ownership and closes it, even if opening fails.
        salt: a u64 that no earlier journal on this disk used. It seeds the checksums of new generations.

    Raises:
        OutputExistsError: another process holds the journal, or a write failed.
        CorruptionError: durable bytes are corrupt. The message names the file and the byte offset.
        DiskFullError: no space is left.
        InputError: a read failed.
    """
    path = _path(disk)
    try:
        with writing(path):
            try:
                disk.lock()
            except BlockingIOError:
                raise OutputExistsError(f"locked by another process: {shown(path)}: wait until it exits") from None
            names = disk.names()
            if NEW in names:
                disk.unlink(NEW)
        if NAME in names:
            generation, recovery = _open_existing(disk, salt)
        else:
            generation = _install_generation(disk, salt)
            recovery = Recovery(1, None, [], 0)
        return Journal(disk, generation, salt), recovery
    except BaseException:
        disk.close()
        raise


class Journal:
    """An open journal, made by :func:`open_journal`; a context manager that closes it.

    When the disk fails, any call raises a DiskFullError if no space is left, and otherwise an OutputExistsError. From
    then on, every call but ``close`` raises an MrcoreError.
    """

    def __init__(self, disk: Disk, generation: Generation, salt: int) -> None:
        self.path = _path(disk)
        self._disk = disk
        self._generation = generation
        self._salt = salt
        self._syncing = threading.Lock()  # serializes syncs and compactions; acquire it before _writing
        self._writing = threading.Lock()  # guards appends
        self._usable = True

    @property
    def generation(self) -> int:
        """How often the journal was compacted, plus 1."""
        return self._generation.head.generation

    @property
    def size(self) -> int:
        """The size of the file in bytes."""
        return self._generation.position.offset

    @property
    def position(self) -> Position:
        """The current end of the journal, which can be passed to :meth:`compact`."""
        return self._generation.position

    def append(self, records: Sequence[bytes], *, sync: bool = True) -> int:
        """Atomically appends a batch of records. An empty batch writes nothing.

        Args:
            records: any bytes.
            sync: whether to wait until these and all earlier records are durable. Otherwise the records are only in the
                page cache: they survive the death of the process, but not a power failure before the next :meth:`sync`.

        Returns:
            The sequence number of the first record.

        Raises:
            BudgetError: the records exceed BATCH_BYTES_MAX. Nothing was appended.
        """
        self._check_size(sum(map(len, records)) + LENGTH_SIZE * len(records))
        with self._writing, self._guarded():
            first_sequence = self._generation.position.sequence
            if records:
                self._generation.write(records)
        if sync:
            self.sync()
        return first_sequence

    def sync(self) -> None:
        """Makes all records durable that were appended before this call. Does no I/O if they already are.

        Any thread may call this, and others may append meanwhile.
        """
        with self._syncing, self._guarded():
            self._generation.sync()

    def compact(self, snapshot: bytes, position: Position | None = None) -> None:
        """Starts a new journal file (a generation), in which ``snapshot`` replaces the records before a position.

        On return, all records appended before this call are durable. Any thread may call this. Other threads may append
        meanwhile, and wait only for a rename. Syncs wait until the compaction has ended. While it runs, the disk holds
        both generations.

        Args:
            snapshot: any bytes.
            position: the :attr:`position` of the journal when the snapshot was taken. Later records are kept. None
                means that the snapshot covers all records, and that no thread appends meanwhile.

        Raises:
            BudgetError: the snapshot is larger than BATCH_BYTES_MAX. The journal is unchanged.
            UsageError: ``position`` predates another compaction. The journal is unchanged.
        """
        self._check_size(LENGTH_SIZE + len(snapshot))
        with self._syncing:
            old = self._generation
            position = position or old.position
            if position.seed != old.head.seed:
                raise UsageError(f"journal was compacted in the meantime: {shown(self.path)}: get its position again")
            with self._guarded():
                number = old.head.generation + 1
                new = Generation.create(self._disk, number, self._salt, position.sequence, snapshot)
                try:
                    self._switch(new, position)
                finally:
                    (old if self._generation is new else new).close()

    def _switch(self, new: Generation, position: Position) -> None:
        """Copies the records after ``position`` into a new journal file, and renames it over the old one."""
        old = self._generation
        # Everything durable in the old generation must be durable in the new one before the rename.
        position = new.copy(old, position, self.path)
        new.sync()
        # Catch up with appends made during the sync, so that little is left to copy under the lock.
        position = new.copy(old, position, self.path)
        with self._writing:
            new.copy(old, position, self.path)
            self._disk.rename(NEW, NAME)
            self._generation = new
        self._disk.sync_directory()

    def close(self) -> None:
        """Syncs, marks a clean shutdown with an empty batch, and closes the directory. A second call does nothing."""
        try:
            if self._usable:
                self.sync()
                with self._writing, self._guarded():
                    if self._generation.needs_durability_marker:
                        self._generation.write([])
                self.sync()
        finally:
            self.abandon()

    def abandon(self) -> None:
        """Closes the journal without syncing. Unsynced records survive unless power fails."""
        with self._syncing, self._writing:  # keep other threads from using a closed, possibly reused descriptor
            self._usable = False
            try:
                self._generation.close()
            finally:
                self._disk.close()

    def __enter__(self) -> Journal:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        if kind is None:
            self.close()
        else:
            self.abandon()

    @contextlib.contextmanager
    def _guarded(self) -> Iterator[None]:
        """Marks the journal unusable if the body raises, even for a signal, as the file's state is then unknown."""
        if not self._usable:
            raise MrcoreError(f"journal failed or was closed: {shown(self.path)}: reopen it to recover it")
        try:
            yield
        except BaseException as error:
            self._usable = False
            if isinstance(error, OSError):
                raise write_error(self.path, error) from error
            raise

    def _check_size(self, size: int) -> None:
        if size > BATCH_BYTES_MAX:
            limit = f"{size} bytes, the limit is {BATCH_BYTES_MAX}"
            raise BudgetError(f"journal batch too large: {shown(self.path)}: {limit}")


def _path(disk: Disk) -> bytes:
    return disk.path + b"/" + NAME.encode()


def _open_existing(disk: Disk, salt: int) -> tuple[Generation, Recovery]:
    """Replays an existing journal, upgrades it if needed, and returns its open file and its durable content."""
    path = _path(disk)
    with reading(path):
        file = disk.open(NAME)
    try:
        with reading(path):
            replay = Replay(file, path)
        generation = Generation(file, replay.head, replay.position, replay.durable, replay.recorded)
        if replay.head.version == VERSION:
            _make_durable(disk, file, replay, generation)
        else:
            old = generation
            generation = _install_generation(disk, salt, replay, generation)
            old.close()
    except BaseException:
        file.close()
        raise
    return generation, Recovery(replay.head.generation, replay.snapshot, replay.records, replay.dropped_bytes)


def _make_durable(disk: Disk, file: DiskFile, replay: Replay, generation: Generation) -> None:
    """Truncates a torn tail, then rewrites and syncs all bytes that are not known to be durable."""
    path = _path(disk)
    end = replay.position.offset
    with reading(path):
        unsynced = file.read(replay.durable, end - replay.durable)
    with writing(path):
        if replay.dropped_bytes:
            file.truncate(end)
        if unsynced:
            file.write(replay.durable, unsynced)
        generation.write([])
        generation.sync()
        disk.sync_directory()


def _install_generation(
    disk: Disk, salt: int, replay: Replay | None = None, old: Generation | None = None
) -> Generation:
    """Durably creates a journal file and returns it: empty, or with the content of a replayed ``old`` generation."""
    number = 1
    sequence = 0
    snapshot = None
    if replay is not None:
        number = replay.head.generation
        sequence = replay.first.sequence
        snapshot = replay.snapshot
    path = _path(disk)
    with writing(path):
        new = Generation.create(disk, number, salt, sequence, snapshot)
        try:
            if replay is not None and old is not None:
                new.copy(old, replay.first, path)
            new.sync()
            disk.rename(NEW, NAME)
            disk.sync_directory()
        except BaseException:
            new.close()
            raise
    return new

"""The journal: records in their order, which survive a crash.

The coordinator appends the records of its decisions, and acts when they are durable. A stream, which has to answer
within a millisecond, acts when its records are in the page cache, and syncs about once a second. After a crash, the
owner opens the journal, takes the snapshot and the records after it, and has the same state as before. Records and
snapshots are opaque bytes here. :mod:`mrcore.storage.journals.journal_file` has the grammar, and
:mod:`mrcore.storage.journals.journal_replay` the rule that tells a torn tail from damage.

1. **What an append with a sync has written is durable** when it returns. What an append without a sync has written
   survives the end of the process, however it comes. A loss of power may take it, up to the last sync that has
   returned, and then it takes the last records first: what is left is what was there at some moment.
2. **Opening a journal makes durable what it found**, before it returns. The last batches may be only in the page cache,
   because their writer died before the sync, or because the sync failed and the kernel marked the pages clean all the
   same. The name may come from a rename that no sync of the directory followed. So the journal writes all that it does
   not know to be durable again in its place, and syncs file and directory. It replaces durable bytes only by the same
   bytes. Then an empty batch follows, so that batches which an earlier loss of power took cannot come back: they follow
   another batch.
3. **A new generation** is written under another name, synced, and renamed over the old one. A crash leaves one of the
   two, and each has all that was durable.
4. **After any error of the disk**, the journal takes nothing more until it is opened anew. It never tries a failed sync
   again (Rebello et al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020).
5. **One process** holds a journal at a time. Its threads may all use it: appends go on while another thread syncs or
   compacts.

Cost, measured once (AMD EPYC, 2 cores, ext4): a million records of 100 bytes in 1,000 batches take 0.6 s of processor
time, 3.9 s with the syncs, and 104 MB of disk. To open them again takes 0.7 s and 150 MB of memory. A sync of one
record takes 3.1 ms, nearly all of it for the disk. To append a record of 300 bytes without a sync takes 0.03 ms, and 99
of 100 take less than 0.1 ms. A compaction with a snapshot of 100 kB takes 3 to 11 ms, and appends go on meanwhile.

Rejected alternatives:

- Stopping at the first bad record would lose everything behind a flipped bit. A sync for each batch is too slow for
  streams, and a marker after each sync would double the writes.
- A separate snapshot file would add intermediate states, and numbered generations are ambiguous if the newest is
  damaged. The price is that a compaction needs space for both files.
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
"""The limit for the bytes of a batch's records with their lengths, and so for one record or snapshot."""


class Recovery(NamedTuple):
    """What a journal held when it was opened."""

    generation: int  # 1 and up
    snapshot: bytes | None  # None: compact() was never called
    records: list[bytes]  # those after the snapshot
    dropped_bytes: int  # a torn tail that was cut off


def open_journal(disk: Disk, salt: int) -> tuple[Journal, Recovery]:
    """Opens the journal of a directory, or begins one. Everything that it returns is durable.

    A journal of an older version is written anew in the present one.

    Args:
        disk: the directory. The journal owns it from now on and closes it, also if opening fails.
        salt: any u64 that no journal on this disk had before, for the generations that begin from now on.

    Raises:
        OutputExistsError: another process holds it, or the disk refused a write.
        CorruptionError: durable bytes did not read back as written. The error names file and byte.
        DiskFullError: no space is left.
        InputError: the disk refused a read.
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
            generation = _begin(disk, salt)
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
        self._syncing = threading.Lock()  # for one sync or compaction at a time; whoever needs both takes it first
        self._writing = threading.Lock()  # for the end of the file
        self._usable = True

    @property
    def generation(self) -> int:
        """How often the journal was compacted, plus 1."""
        return self._generation.head.generation

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self._generation.position.offset

    @property
    def position(self) -> Position:
        """The end of what was appended so far, for :meth:`compact`."""
        return self._generation.position

    def append(self, records: Sequence[bytes], *, sync: bool = True) -> int:
        """Appends a batch of records, which survive together or not at all. Without records, it writes nothing.

        Args:
            records: any bytes.
            sync: whether to return only when these records, and all before them, are durable. Otherwise the records are
                in the page cache when this method returns: they survive the end of the process, but not a loss of power
                before the next :meth:`sync`.

        Returns:
            The number of the first record.

        Raises:
            BudgetError: the records exceed BATCH_BYTES_MAX. None was taken.
        """
        self._check_size(sum(map(len, records)) + LENGTH_SIZE * len(records))
        with self._writing, self._guarded():
            number = self._generation.position.sequence
            if records:
                self._generation.write(records)
        if sync:
            self.sync()
        return number

    def sync(self) -> None:
        """Returns when all that was appended before this call is durable. It costs nothing if that is so already.

        Any thread may call this, and others may append meanwhile.
        """
        with self._syncing, self._guarded():
            self._generation.sync()

    def compact(self, snapshot: bytes, position: Position | None = None) -> None:
        """Begins a new generation, in which ``snapshot`` replaces the records before a position.

        When it returns, all that was appended before this call is durable. Any thread may call this. Others may append
        meanwhile, and wait only for a rename. Syncs wait until the compaction has ended. While it runs, the disk holds
        both generations.

        Args:
            snapshot: any bytes.
            position: the :attr:`position` of the journal when the snapshot was taken. Records behind it are kept. None:
                the snapshot covers all that was appended, and nobody appends meanwhile.

        Raises:
            BudgetError: the snapshot is larger than BATCH_BYTES_MAX; the journal stays as it is.
            UsageError: the journal was compacted after the position was asked for; it stays as it is.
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
        """Puts a new generation in the place of the old one, with the records behind a position."""
        old = self._generation
        position = new.copy(old, position, self.path)  # all that is durable in the old one has to be so in the new one
        new.sync()
        position = new.copy(old, position, self.path)  # what came during the sync, so that little is left to do
        with self._writing:
            new.copy(old, position, self.path)
            self._disk.rename(NEW, NAME)
            self._generation = new
        self._disk.sync_directory()

    def close(self) -> None:
        """Syncs, writes the empty batch of a clean end, and closes the directory; a second call does nothing."""
        try:
            if self._usable:
                self.sync()
                with self._writing, self._guarded():
                    if self._generation.is_exposed:
                        self._generation.write([])
                self.sync()
        finally:
            self.abandon()

    def abandon(self) -> None:
        """Closes the journal as it is. Records that were not synced survive unless power fails."""
        with self._syncing, self._writing:  # nobody may use a descriptor that belongs to another file by now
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
        """Ends the use of the journal if anything stops the body, even a signal: the file is in an unknown state."""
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
    path = _path(disk)
    with reading(path):
        file = disk.open(NAME)
    try:
        with reading(path):
            found = Replay(file, path)
        generation = Generation(file, found.head, found.position, found.durable, found.recorded)
        if found.head.version == VERSION:
            _make_durable(disk, file, found, generation)
        else:
            old = generation
            generation = _begin(disk, salt, found, generation)
            old.close()
    except BaseException:
        file.close()
        raise
    return generation, Recovery(found.head.generation, found.snapshot, found.records, found.dropped_bytes)


def _make_durable(disk: Disk, file: DiskFile, found: Replay, generation: Generation) -> None:
    """Cuts off a torn tail, and makes durable what is before it."""
    path = _path(disk)
    end = found.position.offset
    with reading(path):
        doubtful = file.read(found.durable, end - found.durable)
    with writing(path):
        if found.dropped_bytes:
            file.truncate(end)
        if doubtful:
            file.write(found.durable, doubtful)
        generation.write([])
        generation.sync()
        disk.sync_directory()


def _begin(disk: Disk, salt: int, found: Replay | None = None, old: Generation | None = None) -> Generation:
    """Begins a journal, or writes one that was found anew, and puts it in its place, durably."""
    number = 1
    sequence = 0
    snapshot = None
    if found is not None:
        number = found.head.generation
        sequence = found.first.sequence
        snapshot = found.snapshot
    path = _path(disk)
    with writing(path):
        new = Generation.create(disk, number, salt, sequence, snapshot)
        try:
            if found is not None and old is not None:
                new.copy(old, found.first, path)
            new.sync()
            disk.rename(NEW, NAME)
            disk.sync_directory()
        except BaseException:
            new.close()
            raise
    return new

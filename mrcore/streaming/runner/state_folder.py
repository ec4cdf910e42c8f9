"""The folder that a stream needs to go on after a restart: its journal, its program, and the state of open windows.

::

    STATE/journal          see mrcore/storage/epochs/epoch_records.py; one process holds it at a time
    STATE/program.json     what the stream computes, so that no other program goes on with it
    STATE/functions        see mrcore/streaming/runner/stored_functions.py
    STATE/first-look       of source 0, and first-look-N of the others; see mrcore/connectors/files/unseen_logs.py
    STATE/tables/*.table   see mrcore/streaming/state/table_files.py
    STATE/upgrade          the next program and journal, while both are replaced
    STATE/runs/*.run       sorted runs; the journal's snapshot names those that count
    STATE/live-N           of end N, if it is a view; see mrcore/streaming/sinks/live_part.py
    STATE/socket           while the stream runs; see mrcore/streaming/runner/control.py

For a state in an object store, the folder is a cache: see mrcore/streaming/failover/store_folder.py.
"""

from __future__ import annotations

import collections
import os
import secrets
import time
from typing import Protocol

import msgspec
from msgspec.structs import replace

from mrcore.base.urls import checked_url, is_url
from mrcore.connectors.files.unseen_logs import first_look
from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError, UsageError, shown
from mrcore.net.thread_pool import ThreadPool
from mrcore.storage.epochs.epoch_records import Epoch, Record, Snapshot, decode, encode
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.ownership import open_own_folder, others_may_write
from mrcore.storage.filesystem.removal import list_names
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.storage.journals.disk import RealDisk
from mrcore.storage.journals.journal import open_journal
from mrcore.streaming.planner.kept_schema import KeptSchema
from mrcore.streaming.program import Program
from mrcore.streaming.runner.stream_inputs import Input, inputs_of
from mrcore.windowing.times import CLOSE_DELAY, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future
    from types import TracebackType

    from mrcore.storage.journals.journal_file import Position

READABLE = (1, 2, 3, 4, 5, 6, 7, 8)
VERSION = 8
"""Of ``program.json`` and the journal's records; :mod:`mrcore.streaming.conversion` reads the earlier ones. A state
that goes on gets this version, so earlier releases refuse it."""
SYNC_S = 1.0
_CLOSE_DELAY_SINCE = 5  # the version
_NEW_DEFAULTS_SINCE = 8
PROGRAM = b"program.json"
_CHANGE = b"upgrade"
RUNS = b"runs"
_FIRST_LOOK = b"first-look"


class StateTakenError(OutputExistsError):
    """Another process of this machine has the state open."""


class StateChangedError(UsageError):
    """Another process has changed the state since this one looked at it."""


class Checkpoint(msgspec.Struct, frozen=True):
    """A snapshot. It was on the disk ``at`` these seconds since 1970, which is ``seconds`` after its epoch."""

    epoch: int
    at: float
    seconds: float


class SourceIdentity(msgspec.Struct, frozen=True):
    """The inputs of a source, and the schema with which they are read; see the methods of :class:`Identity`."""

    number: int
    places: tuple[Input, ...] = ()
    schema: KeptSchema | None = None


class Identity(msgspec.Struct, frozen=True):
    """What a stream does. :mod:`mrcore.streaming.runner.upgrade` says what may differ when it goes on.

    Attributes:
        id: of the stream, which its output has, too.
        inputs, output, steps: as text.
        program: of its first start or its last upgrade.
        began: the version with which it began; 0: it is ``version``.
        sources: those of the program.
        ends: their names, with the links in paths resolved.
        columns_since: the epochs up to this one have other columns than the later ones.
        dropped: ``drop_state`` of the last start. A restart with the same option does not drop that state again.
        upgraded: the version of its last start with ``upgrade=True``; 0: there was none since version 8.
    """

    id: str
    format: str
    version: int
    inputs: tuple[str, ...]
    output: str
    steps: str
    program: Program
    sources: tuple[SourceIdentity, ...]
    began: int = 0
    ends: tuple[str, ...] = ()
    columns_since: int = 0
    dropped: tuple[str, ...] = ()
    upgraded: int = 0

    @property
    def keeps_old_defaults(self) -> bool:
        """Whether mrcore 0.11.0 or an earlier release began the stream, and no later release has upgraded it.

        Options whose default has changed since then keep their old default for such a stream.
        """
        return (self.upgraded or self.began or self.version) < _NEW_DEFAULTS_SINCE

    @property
    def places(self) -> dict[int, tuple[Input, ...]]:
        """The inputs of each source by its number, for a state of any version."""
        return {source.number: source.places or inputs_of(self.inputs) for source in self.sources}

    @property
    def paths(self) -> dict[int, list[bytes]]:
        """Their paths."""
        return {number: [place.path for place in places] for number, places in self.places.items()}

    @property
    def close_delay(self) -> int:
        """That of its sessions; see :data:`mrcore.windowing.times.CLOSE_DELAY`."""
        is_old = (self.began or self.version) < _CLOSE_DELAY_SINCE
        return 0 if is_old and "window(Sessions(" in self.steps else CLOSE_DELAY

    def kept_schema(self, number: int) -> KeptSchema | None:
        """Returns the schema of a source's files, or as much of it as the program has; None: they are text."""
        schema = next(source.schema for source in self.sources if source.number == number)
        rows = next(source.rows for source in self.program.sources if source.number == number)
        if schema is not None or rows is None:
            return schema
        inner = tuple([column for column in rows.columns if len(column.path) > 1])
        return KeptSchema(rows.form, tuple([one for one in rows.columns if one not in inner]), inner)


class _Change(msgspec.Struct, frozen=True):
    """A change of both program and journal. It counts once it is in its file, and any start can complete it."""

    identity: bytes
    records: list[bytes]


def state_url(given: str | bytes) -> str:
    """Returns the URL of a state in a store, with a slash at its end, or raises UsageError."""
    return checked_url(given, "state").removesuffix("/") + "/"


def read_begun(state: bytes) -> Identity | None:
    """Returns what the state of a stream says of it; None if it has not begun, or :class:`StateFolder` refuses it.

    Args:
        state: a path or a URL. Another process may hold the state, and change it afterwards.
    """
    try:
        if is_url(state):
            from mrcore.streaming.failover.looking import read_contents

            return decode_identity(state, read_contents(state_url(state)).identity)
        change = _read_change(state)
        text = read_own_file(os.path.join(state, PROGRAM)) if change is None else change.identity
        return decode_identity(state, text)
    except MrcoreError:
        return None


class _Fields(msgspec.Struct):
    sources: msgspec.Raw = msgspec.Raw()


def decode_identity(path: bytes, text: bytes | None) -> Identity:
    """Returns what the ``program.json`` at a path says, or raises CorruptionError."""
    try:
        if not msgspec.json.decode(text or b"", type=_Fields).sources:
            from mrcore.streaming.conversion import converted_identity

            text = converted_identity(text or b"")
        return msgspec.json.decode(text or b"", type=Identity)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"invalid stream program: {shown(path)}: {error}") from error


def decode_records(state: bytes, encoded: Sequence[bytes], program: Program | None) -> list[Record]:
    """Returns the records of the journal of a state, or raises CorruptionError.

    Args:
        program: for which records of earlier versions are converted; None: there are none.
    """
    try:
        records = [decode(record) for record in encoded]
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"cannot parse a stream record: {shown(state)}: {error}") from error
    if program and records and isinstance(records[0], Snapshot) and not all(run.operator for run in records[0].runs):
        from mrcore.streaming.conversion import converted_record

        records[0] = converted_record(records[0], program, os.path.join(state, RUNS))
    return records


def _read_change(state: bytes) -> _Change | None:
    data = read_own_file(path := os.path.join(state, _CHANGE))
    try:
        return None if data is None else msgspec.msgpack.decode(data, type=_Change)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the stream's upgrade record is damaged: {shown(path)}: {error}") from error


class Spooled(Protocol):
    """What the stream reads, if nobody but the stream keeps it."""

    def sync(self) -> None:
        """Makes durable what was read."""

    def release(self, snapshot: Snapshot) -> None:
        """Takes note that nothing before a snapshot is read again."""


class StateFolder:
    """The open state of a stream; a context manager.

    Args:
        identity: what a new state is to say. Any other one must say it already.
        sync: what a power failure may take: with ``epoch`` nothing, with ``interval`` about a second; ``none``: more.

    Attributes:
        identity, id, program: what the state says of its stream.
        records: what the journal had.
        runs: the folder for runs.
        settled: the last epoch that is in a snapshot of the journal. None up to there is ever published again.
        settled_snapshot: that snapshot.
        spooled: is synced before the journal says that it was read; None: the input is others' business.

    Raises:
        OutputExistsError: another process runs the stream, or the folder is somebody else's.
        UsageError: it says something else.
        CorruptionError: it is damaged.
    """

    def __init__(self, path: bytes, identity: Identity, sync: str) -> None:
        self.path = path
        self.runs = os.path.join(path, RUNS)
        self._sync = sync
        with writing(path):
            os.makedirs(path, 0o700, exist_ok=True)
            fd = open_own_folder(path)
            try:
                if others_may_write(os.fstat(fd), fd):
                    raise OutputExistsError(f"writable by other users: {shown(path)}: chmod 700 it, or choose another")
            finally:
                os.close(fd)
            os.makedirs(self.runs, 0o700, exist_ok=True)
        self.spooled: Spooled | None = None
        try:
            self._journal, found = open_journal(RealDisk(path), secrets.randbits(64))
        except OutputExistsError as error:
            if isinstance(error.__context__, BlockingIOError):
                raise StateTakenError(*error.args) from None
            raise
        try:
            encoded = [*([] if found.snapshot is None else [found.snapshot]), *found.records]
            if (change := _read_change(path)) is not None:
                self._apply(change)
                encoded = change.records
            self._check(identity, has_records=bool(encoded))
            self.records = decode_records(path, encoded, identity.program)
            self.identity = identity
            self.id = identity.id
            self.program = identity.program
        except BaseException:
            self._journal.close()
            raise
        self._snapshot = self.snapshot  # the last one, which the journal may not have yet
        self.settled = self._snapshot.epoch
        self.settled_snapshot = self._snapshot
        self._kept: tuple[str, ...] = ()  # what the ends of the stream had at the last mark
        self._sweep(self._snapshot, 1 << 62)
        # What takes a sync happens beside the stream, one thing after the other.
        self._beside = ThreadPool(1, "mrcore-stream-state")
        self._left: collections.deque[Future[bool]] = collections.deque()
        self._compaction: Future[bool] | None = None  # the last one
        self._marked = self._journal.position  # where the records behind the next snapshot begin
        self._synced_s = time.monotonic()
        self._is_synced = True
        self._marked_s = time.monotonic()
        self.checkpoint: Checkpoint | None = None  # the last snapshot that is on the disk

    @property
    def snapshot(self) -> Snapshot:
        """With which the journal began; that of an empty state if it had none."""
        first = self.records[0] if self.records else None
        return first if isinstance(first, Snapshot) else Snapshot(0, (), 0, TIME_MIN, ())

    @property
    def is_first_start(self) -> bool:
        """Whether the stream has never ended an epoch."""
        return not self.records

    def check_held(self) -> None:
        """Raises if another process has taken over the state. Nobody can while this one has the lock of a local state.

        A sink calls it before it opens or reopens a connection that would fence the other process. Any thread may.
        """

    def check_recent(self) -> None:
        """Does what :meth:`check_held` does, but asks a store only if the lease may have expired."""

    def commit(self) -> None:
        """Says that the stream is about to run. A local state has all of its start already."""

    def finish(self) -> None:
        """Says that the stream was drained, and that its sinks have all rows."""

    def sync_refusal_log(self, path: bytes, offset: int) -> None:
        """Makes a log of :mod:`mrcore.streaming.sinks.refused_rows` durable, which it is up to an offset already."""
        with writing(path):
            sync_file(path)
            sync_file(self.path)

    def publish_refused(self, stem: str) -> None:
        """Says that the dead-letter file has got refused rows, whose object in a store is named ``stem``."""

    def remove_refusal_log(self, path: bytes) -> None:
        """Removes the log of a settled epoch."""
        with writing(path):
            os.unlink(path)

    def keep_first_look(self, source: int) -> bytes:
        """Returns which logs of a source were there when the stream began, and stores that if it begins now."""
        path = os.path.join(self.path, _FIRST_LOOK + (b"-%d" % source if source else b""))
        stored = read_own_file(path) or b""
        look = first_look(self.identity.paths[source], stored, has_read=bool(self.records))
        if look != stored:
            replace_file(path, look, sync=self._sync != "none")
        return look

    def append(self, record: Epoch) -> None:
        """Appends an epoch, so that the end of this process does not take it; with ``sync="epoch"``, nothing does."""
        if self.spooled is not None and self._sync == "epoch":
            self.spooled.sync()
        self._write_epoch(record)
        self._is_synced = self._sync != "interval"

    def _write_epoch(self, record: Epoch) -> None:
        self._journal.append([encode(record)], sync=self._sync == "epoch")

    def do_beside(self, work: Callable[[], None]) -> None:
        """Does something beside the stream, before the journal begins anew. If it fails, so does the stream."""

        def done() -> bool:
            work()
            return False

        self._left.append(self._beside.submit(done))

    def mark(self, kept: tuple[str, ...]) -> None:
        """Notes where the journal is, because the next snapshot has the state of this moment.

        Args:
            kept: files that the ends of the stream go on with. They stay, even if that snapshot is never complete.
        """
        if self._compaction is not None:  # the place must be one of the journal that the snapshot will end
            self._compaction.result()
        self._marked = self._journal.position
        self._kept = kept
        self._marked_s = time.monotonic()

    def compact(self, snapshot: Snapshot, sync_output: Callable[[], None]) -> None:
        """Begins the journal anew with a snapshot, and the records behind its mark; removes the runs that nothing needs
        any more. It does not wait for that.

        Args:
            sync_output: makes durable what was published: the journal will not have what makes it again.
        """
        self._snapshot = snapshot
        self._compaction = self._beside.submit(self._compact, snapshot, self._marked, sync_output)
        self._left.append(self._compaction)

    def go_back(self) -> None:
        """Removes the runs that were written since the last snapshot, because nobody goes on with them."""
        while self._left:  # the journal may not have that snapshot yet
            self._left.popleft().result()
        self._sweep(self._snapshot, 1 << 62)

    def look_after(self, sync_output: Callable[[], None]) -> bool:
        """Syncs the journal about once a second; to be called more often than that. It does not wait for that.

        Args:
            sync_output: makes durable what was published. If it had all of that to do when a snapshot is complete, the
                file system would hold up new epochs meanwhile.

        Returns:
            Whether the journal has begun anew since the last call.

        Raises:
            MrcoreError: what was done beside the stream has failed.
        """
        has_compacted = False
        while self._left and self._left[0].done():
            has_compacted |= self._left.popleft().result()
        if not self._is_synced and not self._left and time.monotonic() - self._synced_s >= SYNC_S:
            self._synced_s = time.monotonic()
            self._is_synced = True
            self._left.append(self._beside.submit(self._sync_journal, sync_output))
        return has_compacted

    def sync(self, sync_output: Callable[[], None]) -> None:
        """Waits until no power failure takes an epoch from the journal; the argument is that of :meth:`look_after`."""
        if self._sync != "none":
            self._beside.submit(self._sync_journal, sync_output).result()

    def _sync_journal(self, sync_output: Callable[[], None]) -> bool:
        if self.spooled is not None:
            self.spooled.sync()
        sync_output()  # before the journal, whose sync would wait for these bytes with the file system locked
        self._journal.sync()
        return False

    def _compact(self, snapshot: Snapshot, position: Position, sync_output: Callable[[], None]) -> bool:
        if self.spooled is not None:
            self.spooled.sync()
        self._write_snapshot(snapshot, position, sync_output)
        self.settled = snapshot.epoch
        self.settled_snapshot = snapshot
        self.checkpoint = Checkpoint(snapshot.epoch, time.time(), time.monotonic() - self._marked_s)
        self._sweep(snapshot, snapshot.epoch)
        if self.spooled is not None:
            self.spooled.release(snapshot)
        return True

    def _write_snapshot(self, snapshot: Snapshot, position: Position, sync_output: Callable[[], None]) -> None:
        if self._sync != "none":
            sync_output()
            for name in dict.fromkeys([*[run.file for run in snapshot.runs], *snapshot.kept]):
                with writing(self.runs):
                    sync_file(os.path.join(self.runs, name.encode()))
        self._journal.compact(encode(snapshot), position)

    def _sweep(self, snapshot: Snapshot, epoch: int) -> None:
        """Removes the runs up to an epoch that a snapshot does not name."""
        named = {*self._kept, *[run.file for run in snapshot.runs], *snapshot.kept}
        for name in list_names(os.fsdecode(self.runs)):
            if name not in named and int(name.partition("-")[0]) <= epoch:
                os.unlink(os.path.join(self.runs, name.encode()))

    def replace(self, identity: Identity, records: Sequence[Record]) -> None:
        """Replaces program and journal atomically. Nothing but leaving the context may follow."""
        text = msgspec.json.encode(identity)
        path = os.path.join(self.path, PROGRAM)
        if list(records) == self.records:
            replace_file(path, text)
            return
        if self.identity.version != identity.version:  # an earlier release would not see the file of the change
            began = self.identity.began or self.identity.version
            replace_file(path, msgspec.json.encode(replace(self.identity, version=identity.version, began=began)))
        change = _Change(text, [encode(record) for record in records])
        replace_file(os.path.join(self.path, _CHANGE), msgspec.msgpack.encode(change))
        self._apply(change)

    def _apply(self, change: _Change) -> None:
        self._journal.compact(change.records[0])
        for number, record in enumerate(change.records[1:], 2):
            self._journal.append([record], sync=number == len(change.records))
        replace_file(os.path.join(self.path, PROGRAM), change.identity)
        with writing(self.path):
            os.unlink(os.path.join(self.path, _CHANGE))
            sync_file(self.path)

    def _check(self, identity: Identity, *, has_records: bool) -> None:
        """Checks that the state is that of this stream, or notes whose it will be."""
        path = os.path.join(self.path, PROGRAM)
        text = read_own_file(path)
        if text is None and not has_records:
            replace_file(path, msgspec.json.encode(identity))
            return
        if msgspec.json.encode(decode_identity(path, text)) != msgspec.json.encode(identity):
            what = f"another process has just changed the state: {shown(self.path)}"
            raise StateChangedError(f"{what}: start the stream again")

    def __enter__(self) -> StateFolder:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            self._beside.shutdown()
            while self._left and kind is None:
                self._left.popleft().result()
        finally:
            self._journal.close()

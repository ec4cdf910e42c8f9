"""The state directory from which a stream restarts: its journal, its program and the state of open windows.

::

    STATE/journal          see mrcore/storage/epochs/epoch_records.py; one process holds it at a time
    STATE/program.json     what the stream computes, so that a different program cannot resume it
    STATE/functions        see mrcore/streaming/runner/stored_functions.py
    STATE/first-look       for source 0 (first-look-N for source N); see mrcore/connectors/files/unseen_logs.py
    STATE/tables/*.table   see mrcore/streaming/state/table_files.py
    STATE/upgrade          the next program and journal, while both are being replaced
    STATE/runs/*.run       sorted runs; the journal's checkpoint lists the valid ones
    STATE/live-N           for sink N, if it is a view; see mrcore/streaming/sinks/live_part.py
    STATE/socket           exists while the stream runs; see mrcore/streaming/runner/control.py

For a state in an object store, the directory is a cache: see mrcore/streaming/failover/store_folder.py.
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
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from concurrent.futures import Future
    from types import TracebackType

    from mrcore.storage.journals.journal_file import Position

READABLE = (1, 2, 3, 4, 5, 6, 7, 8, 9)
VERSION = 9
"""The format version of ``program.json`` and the journal's records.

:mod:`mrcore.streaming.conversion` reads earlier versions. A resumed state is converted to this version, after which
earlier releases refuse it.
"""
SYNC_S = 1.0
PROGRAM = b"program.json"
_CHANGE = b"upgrade"
RUNS = b"runs"
_FIRST_LOOK = b"first-look"


class StateTakenError(OutputExistsError):
    """Another process of this machine has the state open."""


class StateChangedError(UsageError):
    """Another process has changed the state since this process read it."""


class Checkpoint(msgspec.Struct, frozen=True):
    """The timing of a checkpoint: it was on disk at Unix time ``at``, ``seconds`` after its epoch ended."""

    epoch: int
    at: float
    seconds: float


class SourceIdentity(msgspec.Struct, frozen=True):
    """The inputs of a source, and the schema with which they are read; see the methods of :class:`Identity`."""

    number: int
    places: tuple[Input, ...] = ()
    schema: KeptSchema | None = None


class Identity(msgspec.Struct, frozen=True):
    """The stored description of a stream: the contents of ``program.json``.

    :mod:`mrcore.streaming.runner.upgrade` defines what may change on a restart.

    Attributes:
        id: the stream's ID, which is also stored in its output.
        inputs, output, steps: descriptions as text.
        program: the program of the first start or the last upgrade.
        began: the format version with which the state was created; 0 means ``version``.
        sources: the inputs and schema of each source of the program.
        ends: the names of the sinks, with symlinks in paths resolved.
        columns_since: the last epoch before the output columns changed.
        dropped: ``drop_state`` of the last start. A restart with the same option does not drop that state again.
        upgraded: the format version at the last start with ``upgrade=True``; 0 if there was none since version 8.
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
    def first_version(self) -> int:
        """The format version with which the stream began; see :mod:`mrcore.streaming.planner.legacy_behaviors`."""
        return self.began or self.version

    @property
    def places(self) -> dict[int, tuple[Input, ...]]:
        """The inputs of each source by its number, for a state of any version."""
        return {source.number: source.places or inputs_of(self.inputs) for source in self.sources}

    @property
    def paths(self) -> dict[int, list[bytes]]:
        """The input paths of each source, by source number."""
        return {number: [place.path for place in places] for number, places in self.places.items()}

    def kept_schema(self, number: int) -> KeptSchema | None:
        """Returns a source's stored schema, or else the columns that the program reads; None for plain text."""
        schema = next(source.schema for source in self.sources if source.number == number)
        rows = next(source.rows for source in self.program.sources if source.number == number)
        if schema is not None or rows is None:
            return schema
        nested_columns = tuple([column for column in rows.columns if len(column.path) > 1])
        return KeptSchema(
            rows.form, tuple([column for column in rows.columns if column not in nested_columns]), nested_columns
        )


class _Change(msgspec.Struct, frozen=True):
    """A pending replacement of both program and journal. Writing its file commits it; any start can complete it."""

    identity: bytes
    records: list[bytes]


def state_url(url: str | bytes) -> str:
    """Validates the URL of a state in an object store and returns it with a trailing slash, or raises UsageError."""
    return checked_url(url, "state").removesuffix("/") + "/"


def read_stored_identity(state: bytes) -> Identity | None:
    """Returns the identity stored in a state, or None if it has none or :class:`StateFolder` would refuse it.

    Args:
        state: a path or a URL. Another process may hold the state, and change it afterwards.
    """
    try:
        if is_url(state):
            from mrcore.streaming.failover.read_only import read_contents

            return decode_identity(state, read_contents(state_url(state)).identity)
        change = _read_change(state)
        text = read_own_file(os.path.join(state, PROGRAM)) if change is None else change.identity
        return decode_identity(state, text)
    except MrcoreError:
        return None


class _Fields(msgspec.Struct):
    """Decodes only ``sources`` of ``program.json``, to detect the old formats that lack this field."""

    sources: msgspec.Raw = msgspec.Raw()


def decode_identity(path: bytes, text: bytes | None) -> Identity:
    """Decodes the text of a ``program.json`` of any version, or raises CorruptionError naming ``path``."""
    try:
        if not msgspec.json.decode(text or b"", type=_Fields).sources:
            from mrcore.streaming.conversion import converted_identity

            text = converted_identity(text or b"")
        return msgspec.json.decode(text or b"", type=Identity)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"invalid stream program: {shown(path)}: {error}") from error


def decode_records(state: bytes, encoded: Sequence[bytes], program: Program | None) -> list[Record]:
    """Decodes the records of a state's journal, or raises CorruptionError.

    Args:
        program: used to convert records of earlier format versions; None if there are no such records.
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
    """Returns the pending change left by an interrupted upgrade, or None."""
    data = read_own_file(path := os.path.join(state, _CHANGE))
    try:
        return None if data is None else msgspec.msgpack.decode(data, type=_Change)
    except msgspec.MsgspecError as error:
        raise CorruptionError(f"the stream's upgrade record is damaged: {shown(path)}: {error}") from error


class Spooled(Protocol):
    """Input of which the stream holds the only copy, such as the spool of ``listen()``."""

    def sync(self) -> None:
        """Syncs the input read so far to disk."""

    def release(self, snapshot: Snapshot) -> None:
        """Releases the input before a checkpoint, which is never read again."""


class StateFolder:
    """The open state directory of a stream; a context manager.

    Args:
        identity: stored in a new state. An existing state must already have this identity.
        sync: how much a power failure may lose: nothing with ``epoch``, about a second with ``interval``, and more with
            ``none``.

    Attributes:
        identity, id, program: the stored description of the stream.
        records: the journal's records when it was opened.
        runs: the directory of sorted runs.
        settled: the epoch of the last checkpoint in the journal. Epochs up to it are never published again.
        settled_snapshot: that checkpoint.
        spooled: input to sync before the journal records it as read; None if the stream does not own its input.

    Raises:
        OutputExistsError: another process runs the stream, or the directory belongs to another user.
        UsageError: the stored identity differs.
        CorruptionError: the state is corrupt.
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
                    raise OutputExistsError(
                        f"the state directory is writable by other users: {shown(path)}: chmod 700 it, or choose "
                        "another"
                    )
            finally:
                os.close(fd)
            os.makedirs(self.runs, 0o700, exist_ok=True)
        self.spooled: Spooled | None = None
        try:
            self._journal, contents = open_journal(RealDisk(path), secrets.randbits(64))
        except OutputExistsError as error:
            if isinstance(error.__context__, BlockingIOError):
                raise StateTakenError(*error.args) from None
            raise
        try:
            encoded = [*([] if contents.snapshot is None else [contents.snapshot]), *contents.records]
            if (change := _read_change(path)) is not None:
                self._apply(change)
                encoded = change.records
            self._check_or_store_identity(identity, has_records=bool(encoded))
            self.records = decode_records(path, encoded, identity.program)
            self.identity = identity
            self.id = identity.id
            self.program = identity.program
        except BaseException:
            self._journal.close()
            raise
        self._snapshot = self.snapshot  # the last checkpoint, which may not be in the journal yet
        self.settled = self._snapshot.epoch
        self.settled_snapshot = self._snapshot
        self._sink_files: tuple[str, ...] = ()  # the files that the sinks needed at the last mark()
        self._sweep(self._snapshot, 1 << 62)
        # Work that needs an fsync runs in order on one background thread. Each job returns whether it compacted the
        # journal.
        self._background = ThreadPool(1, "mrcore-stream-state")
        self._pending_jobs: collections.deque[Future[bool]] = collections.deque()
        self._compaction: Future[bool] | None = None  # the most recent compaction
        self._marked = self._journal.position  # where the records after the next checkpoint begin
        self._synced_s = time.monotonic()
        self._is_synced = True
        self._marked_s = time.monotonic()
        self.checkpoint: Checkpoint | None = None  # the last checkpoint that is on disk

    @property
    def snapshot(self) -> Snapshot:
        """The checkpoint at the start of ``records``, or an empty checkpoint if there is none."""
        first = self.records[0] if self.records else None
        return first if isinstance(first, Snapshot) else Snapshot(0, (), 0, TIME_MIN, ())

    @property
    def is_first_start(self) -> bool:
        """Whether the stream has never ended an epoch."""
        return not self.records

    def check_held(self) -> None:
        """Raises if another process has taken over the state, which cannot happen to a locked local state.

        A sink calls this before it opens or reopens a connection that would fence the other process. Any thread may
        call it.
        """

    def check_recent(self) -> None:
        """Raises if another process has taken over the state, but checks only if the lease may have expired.

        Does nothing for a local state, which is locked.
        """

    def commit(self) -> None:
        """Commits the start-up changes just before the stream runs. A local state has already written them."""

    def finish(self) -> None:
        """Records that the stream was drained and its sinks have all rows. A local state needs no such record."""

    def sync_refusal_log(self, path: bytes, offset: int) -> None:
        """Syncs a log of the rows that a sink rejected. The log is already durable up to ``offset``."""
        with writing(path):
            sync_file(path)
            sync_file(self.path)

    def publish_refused(self, stem: str) -> None:
        """Uploads new dead letters for refused rows as the object ``stem``. Does nothing for a local state."""

    def remove_refusal_log(self, path: bytes) -> None:
        """Removes the refusal log of an epoch whose dead letters were published."""
        with writing(path):
            os.unlink(path)

    def keep_first_look(self, source: int) -> bytes:
        """Returns the encoded list of a source's logs at the stream's first start, storing it if that is now."""
        path = os.path.join(self.path, _FIRST_LOOK + (b"-%d" % source if source else b""))
        stored = read_own_file(path) or b""
        listing = first_look(self.identity.paths[source], stored, has_read=bool(self.records))
        if listing != stored:
            replace_file(path, listing, sync=self._sync != "none")
        return listing

    def append(self, record: Epoch) -> None:
        """Journals an epoch so that it survives a crash, and with ``sync="epoch"`` also a power failure."""
        if self.spooled is not None and self._sync == "epoch":
            self.spooled.sync()
        self._write_epoch(record)
        self._is_synced = self._sync != "interval"

    def _write_epoch(self, record: Epoch) -> None:
        self._journal.append([encode(record)], sync=self._sync == "epoch")

    def run_in_background(self, work: Callable[[], None]) -> None:
        """Runs ``work`` in the background, before the next journal compaction. If it fails, the stream fails."""

        def job() -> bool:
            work()
            return False

        self._pending_jobs.append(self._background.submit(job))

    def mark(self, kept: tuple[str, ...]) -> None:
        """Records the current journal position as the point that the next checkpoint captures.

        Args:
            kept: files that the sinks still need. They are retained even if that checkpoint never completes.
        """
        if self._compaction is not None:  # the position must refer to the journal after the previous compaction
            self._compaction.result()
        self._marked = self._journal.position
        self._sink_files = kept
        self._marked_s = time.monotonic()

    def compact(self, snapshot: Snapshot, sync_output: Callable[[], None]) -> None:
        """Starts to compact the journal in the background, and returns at once.

        The new journal holds the checkpoint and the records after the last :meth:`mark`. Runs that are no longer needed
        are removed.

        Args:
            sync_output: syncs the published output, which cannot be recomputed once the journal is compacted.
        """
        self._snapshot = snapshot
        self._compaction = self._background.submit(self._compact, snapshot, self._marked, sync_output)
        self._pending_jobs.append(self._compaction)

    def roll_back(self) -> None:
        """Removes the runs written since the last checkpoint, before workers restart from that checkpoint."""
        while self._pending_jobs:  # that checkpoint may not be in the journal yet
            self._pending_jobs.popleft().result()
        self._sweep(self._snapshot, 1 << 62)

    def poll_background_work(self, sync_output: Callable[[], None]) -> bool:
        """Collects finished background jobs, and starts a journal sync about once a second.

        It does not block. Call it more often than once a second.

        Args:
            sync_output: syncs the published output. If all output were synced only at a checkpoint, the file system
                would stall new epochs in the meantime.

        Returns:
            Whether the journal was compacted since the last call.

        Raises:
            MrcoreError: a background job failed.
        """
        has_compacted = False
        while self._pending_jobs and self._pending_jobs[0].done():
            has_compacted |= self._pending_jobs.popleft().result()
        if not self._is_synced and not self._pending_jobs and time.monotonic() - self._synced_s >= SYNC_S:
            self._synced_s = time.monotonic()
            self._is_synced = True
            self._pending_jobs.append(self._background.submit(self._sync_journal, sync_output))
        return has_compacted

    def sync(self, sync_output: Callable[[], None]) -> None:
        """Calls ``sync_output``, syncs the journal and waits for both, unless the sync mode is ``none``."""
        if self._sync != "none":
            self._background.submit(self._sync_journal, sync_output).result()

    def _sync_journal(self, sync_output: Callable[[], None]) -> bool:
        """Syncs the spooled input, the output and the journal. Returns False, meaning no compaction."""
        if self.spooled is not None:
            self.spooled.sync()
        sync_output()  # before the journal, whose sync would wait for these bytes with the file system locked
        self._journal.sync()
        return False

    def _compact(self, snapshot: Snapshot, position: Position, sync_output: Callable[[], None]) -> bool:
        """Writes a checkpoint and removes the data that it supersedes. Returns True, meaning a compaction."""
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
        """Syncs the output and a checkpoint's files, then replaces the journal up to ``position`` with it."""
        if self._sync != "none":
            sync_output()
            for name in dict.fromkeys([*[run.file for run in snapshot.runs], *snapshot.kept]):
                with writing(self.runs):
                    sync_file(os.path.join(self.runs, name.encode()))
        self._journal.compact(encode(snapshot), position)

    def _sweep(self, snapshot: Snapshot, epoch: int) -> None:
        """Removes the run files of epochs up to ``epoch`` that neither the checkpoint nor a sink refers to."""
        referenced = {*self._sink_files, *[run.file for run in snapshot.runs], *snapshot.kept}
        for name in list_names(os.fsdecode(self.runs)):
            if name not in referenced and int(name.partition("-")[0]) <= epoch:
                os.unlink(os.path.join(self.runs, name.encode()))

    def replace(self, identity: Identity, records: Sequence[Record]) -> None:
        """Replaces the program and the journal atomically. The caller must then exit the context."""
        text = msgspec.json.encode(identity)
        path = os.path.join(self.path, PROGRAM)
        if list(records) == self.records:
            replace_file(path, text)
            return
        # Bump the version first: an earlier release would ignore the upgrade file.
        if self.identity.version != identity.version:
            began = self.identity.first_version
            replace_file(path, msgspec.json.encode(replace(self.identity, version=identity.version, began=began)))
        change = _Change(text, [encode(record) for record in records])
        replace_file(os.path.join(self.path, _CHANGE), msgspec.msgpack.encode(change))
        self._apply(change)

    def _apply(self, change: _Change) -> None:
        """Rewrites the journal and ``program.json`` from a committed change, then removes the upgrade file."""
        self._journal.compact(change.records[0])
        for number, record in enumerate(change.records[1:], 2):
            self._journal.append([record], sync=number == len(change.records))
        replace_file(os.path.join(self.path, PROGRAM), change.identity)
        with writing(self.path):
            os.unlink(os.path.join(self.path, _CHANGE))
            sync_file(self.path)

    def _check_or_store_identity(self, identity: Identity, *, has_records: bool) -> None:
        """Checks that the stored identity equals ``identity``, or stores it if the state is new."""
        path = os.path.join(self.path, PROGRAM)
        text = read_own_file(path)
        if text is None and not has_records:
            replace_file(path, msgspec.json.encode(identity))
            return
        if msgspec.json.encode(decode_identity(path, text)) != msgspec.json.encode(identity):
            problem = f"another process has just changed the state: {shown(self.path)}"
            raise StateChangedError(f"{problem}: start the stream again")

    def __enter__(self) -> StateFolder:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            self._background.shutdown()
            while self._pending_jobs and kind is None:
                self._pending_jobs.popleft().result()
        finally:
            self._journal.close()

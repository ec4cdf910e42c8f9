"""Publishes epochs to a :class:`mrcore.StreamSink`: checks its cursor against the journal, and retries on outages.

::

    STATE/runs/EPOCH-cursor-0    sink 0's cursor and destination ID at that epoch's checkpoint, as JSON
    STATE/destination-0          the destination ID, written at the first start
    STATE/done-0                 see mrcore/streaming/sinks/noted_epoch.py; used only if there is no cursor
    STATE/resume-0               written by the user after the cursor has expired: the last epoch that the sink has
    STATE/finished-0             empty; the stream was drained, and the sink has all rows

A cursor's checksum starts with the checksum of the epoch's files in the journal, which ties the cursor to this state.
If the sink received different rows from a replay, their checksum is appended. The cursor thus identifies the version of
a partly committed epoch after any number of replays, and the journal never has to change.
"""

from __future__ import annotations

import contextlib
import functools
import math
import os
import threading
import time
from typing import NamedTuple

import msgspec
import xxhash

from mrcore.base.notes import note
from mrcore.connectors.epoch_rows import EpochRows, StagedFile
from mrcore.connectors.outages import FIRST_CONTACT_S, Outages
from mrcore.connectors.sink_connection import SinkConnection
from mrcore.connectors.sinks import SinkContext, SinkCursor
from mrcore.errors import CorruptionError, Unavailable, UsageError, shown
from mrcore.storage.filesystem.small_files import read_own_file, replace_file
from mrcore.streaming.sinks.end_traits import EndTraits
from mrcore.streaming.sinks.noted_epoch import AtLeastOnceSink
from mrcore.streaming.sinks.part_merge import merge_lazily
from mrcore.streaming.sinks.unfinished_epoch import UnfinishedEpoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.sinks import StreamSink
    from mrcore.formats.row_form import Column
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext

EMPTY_CURSOR = SinkCursor(0, "")
REFRESH_RETRY_S = 10.0
PREPARED_ROWS_MAX = 2 << 20
"""The largest epoch whose row order is computed in advance, which takes one byte of memory per row."""
_CHECKSUM_DIGITS = 16  # the length of a result of checksum_of()
_START_OVER_REMEDY = "use a new state, which writes all rows again"


class _Kept(msgspec.Struct, frozen=True):
    """The state of a sink that is stored in a checkpoint."""

    cursor: SinkCursor = EMPTY_CURSOR
    destination_id: str = ""


class ExternalEnd(NamedTuple):
    """Describes a :class:`mrcore.StreamSink` as a :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        is_updating: see :class:`mrcore.SinkContext`.
        columns: the columns of the rows, for staged JSON lines, which have no schema.
        is_external: false for the function of a ``ForEachEpoch``, which promises that the stream pauses.
    """

    sink: StreamSink
    is_updating: bool = False
    columns: tuple[Column, ...] = ()
    is_external: bool = True

    @property
    def name(self) -> str:
        return self.sink.name

    @property
    def paths(self) -> tuple[str, ...]:
        return ()

    @property
    def traits(self) -> EndTraits:
        return EndTraits(
            is_ordered=not self.sink.ignores_order,
            is_external=self.is_external,
            pauses_stream=not self.is_external,
            commit_group=self.sink.commit_group,
        )

    def open(self, place: EpochSinkContext) -> ExternalSink:
        return ExternalSink(self, place)


def checksum_of(outputs: Sequence[Output]) -> str:
    """Returns the checksum of an epoch's files for one sink."""
    return xxhash.xxh3_64_hexdigest(
        " ".join([f"{output.rows}:{output.size}:{output.check}" for output in outputs]).encode()
    )


class ExternalSink(AtLeastOnceSink):
    """Commits to an external sink each epoch that it does not have yet, according to its cursor.

    Raises:
        UsageError: the sink's cursor is inconsistent with the state.
        Unavailable: the sink is unreachable at the first start, or while the stream is stopping.
    """

    def __init__(self, end: ExternalEnd, place: EpochSinkContext) -> None:
        self._sink = end.sink
        self._context = place
        self._kind = end.sink.cursor_kind
        self._unfinished = UnfinishedEpoch(place)
        self._unfinished.save()
        super().__init__(place, self._commit, is_synced=self._kind == "expiring")
        self._finished_path = os.path.join(place.state, b"finished-%d" % place.number)
        self.is_finished = os.path.exists(self._finished_path) if end.is_external else None
        outages = place.outages or Outages()
        self._outages = outages
        checkpoint = self._read_checkpoint()
        self._checkpointed = checkpoint.cursor
        self._destination_id = checkpoint.destination_id
        # The checksums of the non-empty epochs after the checkpoint, in epoch order
        self._checksums = {epoch: checksum_of(outputs) for epoch, outputs in place.journalled}
        self._prepared: dict[tuple[Output, ...], list[StagedFile]] = {}
        self._cursor = EMPTY_CURSOR  # as of the sink's last reply
        self._stored_s = -math.inf  # renew at once: an existing cursor may be about to expire
        self._lock = threading.Lock()
        self._is_closed = threading.Event()
        self._refresher: threading.Thread | None = None
        self._refresh_error: BaseException | None = None
        self._columns = place.files.columns or end.columns
        context = SinkContext(self._columns, end.is_updating, False, place.check_held, lambda: outages.has_given_up)
        self._connection = SinkConnection(end.sink, f"{place.stream}-{place.number}", context)
        # The last epoch that this run has started to commit; None until the sink is open.
        self._attempted: int | None = None
        try:
            outages.retry(end.name, self._open, FIRST_CONTACT_S if place.is_first_start else math.inf)
        except BaseException:
            self._connection.abandon()
            super().close()
            raise
        self._attempted = 0
        assert place.refusals is not None
        self._refusals = place.refusals
        self._refusals.register(place.number, end.name, self._is_due)
        if self._kind == "expiring":
            self._refresher = threading.Thread(target=self._refresh, name="mrcore-sink-cursor", daemon=True)
            self._refresher.start()

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Merges the sort keys of the next epoch while another thread publishes the previous epoch."""
        if sum([output.rows for output in outputs]) <= PREPARED_ROWS_MAX:
            files = merge_lazily(self.staged, outputs, self._context.files, merges_keys=True)
            self._prepared = {tuple(outputs): files}

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Commits the rows unless the sink has them, and writes dead letters for the rows that it refused."""
        self._refusals.count_rows(self._context.number, epoch, sum([output.rows for output in outputs]))
        super().publish(epoch, outputs, watermark)
        self._refusals.settle(self._context.number)

    def _is_due(self, epoch: int) -> bool:
        """Returns whether the sink lacks some or all rows of an epoch."""
        return epoch > self._cursor.epoch or (epoch == self._cursor.epoch and self._cursor.rows is not None)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the files to publish for a replayed epoch, or None if the sink has all of it.

        A partly committed epoch is completed from its original files, if possible.
        """
        self._refusals.count_rows(self._context.number, epoch, sum([output.rows for output in journalled]))
        with self._lock:
            if not self._is_due(epoch):
                return None
            self._checksums[epoch] = checksum_of(journalled)
            if self._cursor.epoch == epoch and self._cursor.checksum != self._cursor_checksum(epoch, outputs):
                return self._unfinished.restore(self._cursor.checksum, journalled) or outputs
        return outputs

    def _cursor_checksum(self, epoch: int, outputs: Sequence[Output]) -> str:
        """Returns the journal's checksum of an epoch, followed by the checksum of ``outputs`` if that differs."""
        checksum = checksum_of(outputs)
        journalled = self._checksums.setdefault(epoch, checksum)
        return checksum if checksum == journalled else journalled + checksum

    def _first_row(self, epoch: int, checksum: str) -> int:
        """Returns how many leading rows of an epoch to skip because the sink already has them.

        If the replay differs from the partly committed version, ``on_partial`` decides.
        """
        stored = self._cursor
        if stored.epoch != epoch or not stored.rows:
            return 0
        if stored.checksum == checksum:
            return stored.rows
        problem = (
            f"{shown(self._sink.name)} has only the first {stored.rows:,} rows of epoch {epoch}, and replaying that "
            "epoch produced different rows"
        )
        resend = (
            f"sends the whole replayed epoch, which loses nothing but repeats the input of up to {stored.rows:,} rows"
        )
        resume = (
            f"skips the first {stored.rows:,} rows of the replayed epoch, which is exact if only values differ, but "
            "loses or repeats rows if the number or order of the rows differs"
        )
        choice = self._context.on_partial
        if choice == "fail":
            raise UsageError(f"{problem}: to continue, on_partial='resend' {resend}; on_partial='resume' {resume}")
        note(f"{problem}: the stream {resend if choice == 'resend' else resume}")
        return 0 if choice == "resend" else stored.rows

    def _commit(self, epoch: int, outputs: Sequence[Output]) -> None:
        """Commits an epoch's staged files to the sink, retrying while its server is unavailable."""
        checksum = self._cursor_checksum(epoch, outputs)
        files = self._prepared.pop(tuple(outputs), None) or merge_lazily(self.staged, outputs, self._context.files)
        with self._lock:
            self._raise_refresh_error()
            if self._kind != "none":
                self._unfinished.begin(checksum, outputs)
            self._outages.retry(self._sink.name, functools.partial(self._try_commit, epoch, checksum, files))

    def _try_commit(self, epoch: int, checksum: str, files: Sequence[StagedFile]) -> None:
        """Makes one attempt to commit an epoch, reconnecting first if necessary."""
        if not self._connection.is_open:
            self._open()
        stored = self._cursor
        start = self._first_row(epoch, checksum)
        if start and stored.checksum != checksum and start >= sum([file.rows for file in files]):
            return  # no replayed row is left, so the next epoch moves the cursor
        staged = self._context.files
        form = staged.form if staged.table is None else staged.table.form
        rows = EpochRows(files, form, self._columns, checksum, start)
        if self._is_due(epoch):
            self._attempted = epoch
            with self._refusals.log(self._context.number, epoch).attempt(rows):
                self._connection.call(f"epoch {epoch}", lambda: self._sink.commit(epoch, stored.epoch, rows))
            self._stored_s = time.monotonic()
        self._cursor = SinkCursor(epoch, rows.checksum)

    def _open(self) -> None:
        """Connects to the sink, and validates and adopts its cursor: its record of the last committed epoch."""
        cursor = self._connection.open()
        self._check_destination()
        if self._kind == "none":
            self._cursor = SinkCursor(max(self._last_delivered, self._cursor.epoch), "")
            return
        if cursor is None and self._kind == "expiring":
            cursor = self._replace_expired()
        self._check_cursor(cursor or EMPTY_CURSOR)
        self._cursor = cursor or EMPTY_CURSOR

    def _check_destination(self) -> None:
        """Raises UsageError if the destination was recreated: it has the same name but a different ID."""
        current_id = self._sink.destination_id
        if not current_id or current_id == self._destination_id:
            return
        path = os.path.join(self._context.state, b"destination-%d" % self._context.number)
        stored_id = (read_own_file(path) or b"").decode(errors="replace").strip() or self._destination_id
        if stored_id and stored_id != current_id:
            raise UsageError(
                f"the destination was deleted and created again: {shown(self._sink.name)} has the ID "
                f"{shown(current_id)}, but the stream has written to {shown(stored_id)}: {_START_OVER_REMEDY}; or, "
                f"to continue without the earlier rows, write the new ID into {shown(path)}"
            )
        if not stored_id:
            replace_file(path, current_id.encode())
        self._destination_id = current_id

    def _check_cursor(self, cursor: SinkCursor) -> None:
        """Raises UsageError if the sink's cursor is ahead of the state, too old, or has another checksum."""
        checkpointed = self._checkpointed
        checksums = {checkpointed.epoch: checkpointed.checksum} | self._checksums
        sink_has = f"{shown(self._sink.name)} has " + (f"epoch {cursor.epoch}" if cursor.epoch else "no epoch")
        state = f"the state {shown(self._context.state)}"
        if cursor.epoch > max(checksums):
            sent = f"epochs up to {max(checksums)}" if max(checksums) else "no epochs"
            raise UsageError(
                f"the sink is ahead of the state: {sink_has}, but {state} has sent it {sent}: this is an old copy "
                f"of the state, or a copy runs elsewhere: use the latest copy, or {_START_OVER_REMEDY}"
            )
        if cursor.epoch < checkpointed.epoch or (
            cursor.epoch == checkpointed.epoch and cursor.rows not in (None, checkpointed.rows)
        ):
            raise UsageError(
                f"the sink has lost rows: {sink_has}, but {state} can only repeat the epochs after "
                f"{checkpointed.epoch}: restore a later backup of the destination; or {_START_OVER_REMEDY}; or "
                f"accept the gap, and set the cursor of {self._connection.stream_id} to epoch {checkpointed.epoch} "
                f"and checksum {checkpointed.checksum}"
            )
        if (
            cursor.epoch not in checksums
            or checksums[cursor.epoch][:_CHECKSUM_DIGITS] != cursor.checksum[:_CHECKSUM_DIGITS]
        ):
            expected = f"checksum {checksums[cursor.epoch]}" if cursor.epoch in checksums else "no rows in that epoch"
            raise UsageError(
                f"the sink's rows do not match the stream's state: {sink_has} with checksum "
                f"{shown(cursor.checksum)}, but {state} has {expected}: a stream with a copy of this state has "
                f"written to the sink: use that copy, or {_START_OVER_REMEDY}"
            )
        if cursor.epoch < self._cursor.epoch:
            raise UsageError(
                f"the sink has lost rows: {sink_has}, but had committed epoch {self._cursor.epoch} of {state}: start "
                "the stream again, which repeats the missing epochs"
            )

    def _replace_expired(self) -> SinkCursor:
        """Rebuilds the sink's expired cursor (its last committed epoch) from the state, then stores and returns it.

        Raises:
            UsageError: the sink may have later epochs, and the user has not chosen where to resume.
        """
        checksums = {self._checkpointed.epoch: self._checkpointed.checksum} | self._checksums
        if self._attempted is None:
            last_epoch = max(
                [epoch for epoch in checksums if epoch <= self._last_delivered], default=self._checkpointed.epoch
            )
            in_doubt = [epoch for epoch in checksums if epoch > last_epoch]
        else:
            last_epoch = self._cursor.epoch
            in_doubt = [self._attempted] if self._is_due(self._attempted) else []
        path = os.path.join(self._context.state, b"resume-%d" % self._context.number)
        answer = (read_own_file(path) or b"").strip()
        if in_doubt and answer.isdigit() and int(answer) in (last_epoch, *in_doubt):
            last_epoch = int(answer)
        elif in_doubt:
            raise UsageError(
                f"the sink's cursor has expired, so it is unknown whether {shown(self._sink.name)} received the "
                f"epochs after {last_epoch}, up to {in_doubt[-1]}. To resend them, which may repeat rows, write "
                f"{last_epoch} into {shown(path)}. To skip them, which may lose rows, write {in_doubt[-1]} into that "
                "file"
            )
        cursor = SinkCursor(last_epoch, checksums[last_epoch])
        self._store(cursor)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        return cursor

    def _store(self, cursor: SinkCursor) -> None:
        self._connection.call("store_cursor()", lambda: self._sink.store_cursor(cursor))
        self._stored_s = time.monotonic()

    def _refresh(self) -> None:
        """Periodically rewrites the sink's commit marker (its cursor), so that it survives while the stream is idle.

        The marker records the last committed epoch in the destination, which may delete old data after a retention
        period. Runs in its own thread until the sink is closed.
        """
        every_s = self._sink.refresh_seconds
        pause_s = 0.0
        while not self._is_closed.wait(pause_s):
            with self._lock:
                try:
                    if time.monotonic() - self._stored_s >= every_s and not self._is_closed.is_set():
                        if not self._connection.is_open:
                            self._open()
                        self._store(self._cursor)
                    pause_s = self._stored_s + every_s - time.monotonic()
                except Unavailable:
                    pause_s = min(every_s, REFRESH_RETRY_S)
                except BaseException as error:  # re-raised later in the stream's thread
                    self._refresh_error = error
                    return

    def _raise_refresh_error(self) -> None:
        if self._refresh_error is not None:
            raise self._refresh_error

    def retract(self, epoch: int) -> None:
        """Forgets the epochs after ``epoch``, which the journal lost in a power failure.

        A stored cursor needs no change: the journal is then synced at each epoch, so the cursor is never ahead.
        """
        super().retract(epoch)
        if self._kind == "none":
            self._cursor = SinkCursor(self._last_delivered, "")

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Writes the cursor to a file for the checkpoint of ``epoch``, and returns the names of the files written."""
        self._refusals.save_checkpoint(self._context.number)
        self._raise_refresh_error()
        with self._lock:
            self._checkpointed = self._cursor
            self._checksums = {}
        self._unfinished.discard()
        if self._kind == "none" and not self._destination_id:
            return ()
        name = f"{epoch:012}{self._suffix}"
        text = msgspec.json.encode(_Kept(self._checkpointed, self._destination_id))
        replace_file(os.path.join(self._context.runs, name.encode()), text, sync=False)
        return (name,)

    @property
    def _suffix(self) -> str:
        return f"-cursor-{self._context.number}"

    def _read_checkpoint(self) -> _Kept:
        """Returns the cursor and destination ID from the last checkpoint, or empty ones."""
        for name in self._context.kept:
            if name.endswith(self._suffix):
                path = os.path.join(self._context.runs, name.encode())
                try:
                    return msgspec.json.decode(read_own_file(path) or b"", type=_Kept)
                except msgspec.MsgspecError as error:
                    raise CorruptionError(
                        f"invalid sink cursor: {shown(path)}: restore it, or {_START_OVER_REMEDY}"
                    ) from error
        return _Kept()

    def finish(self) -> None:
        """Records that the stream was drained, so that a restart is refused instead of appearing to succeed."""
        self._refusals.settle(self._context.number)
        self._unfinished.discard()
        if self.is_finished is not None:
            replace_file(self._finished_path, b"")

    def close(self) -> None:
        """Closes the sink, and removes unpublished files."""
        self._is_closed.set()
        if self._refresher is not None:
            self._refresher.join()
        self._connection.abandon()
        self._unfinished.save()
        super().close()

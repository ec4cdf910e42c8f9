"""Makes a :class:`mrcore.StreamSink` an end of a stream: compares its cursor with the journal, and waits out outages.

::

    STATE/runs/EPOCH-cursor-0    the cursor of end 0 at the checkpoint of that epoch, and its destination's ID, as JSON
    STATE/destination-0          that ID, from the first start on
    STATE/done-0                 see mrcore/streaming/sinks/noted_epoch.py; it counts only without a cursor
    STATE/resume-0               written by the user: the last epoch that a sink has whose cursor has expired
    STATE/finished-0             empty; the stream was drained, and the sink has all rows

The checksum in a cursor begins with that of the epoch's files in the journal, which ties the cursor to this state. If
the sink got other rows from a replay, their checksum follows. It thus identifies the rows of which a sink has a part,
after any number of replays, and the journal never has to change.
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
from mrcore.streaming.sinks.noted_epoch import NotedSink
from mrcore.streaming.sinks.part_merge import merge_lazily
from mrcore.streaming.sinks.unfinished_epoch import UnfinishedEpoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.connectors.sinks import StreamSink
    from mrcore.formats.row_form import Column
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

NOTHING = SinkCursor(0, "")
REFRESH_RETRY_S = 10.0
PREPARED_ROWS_MAX = 2 << 20
"""The order of a prepared epoch takes a byte of memory for each row."""
_CHECKSUM_DIGITS = 16  # of checksum_of()
_ANEW = "use a new state, which writes all rows again"


class _Kept(msgspec.Struct, frozen=True):
    """What a checkpoint keeps of a sink."""

    cursor: SinkCursor = NOTHING
    destination_id: str = ""


class ExternalEnd(NamedTuple):
    """See :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        is_updating: as of :class:`mrcore.SinkContext`.
        columns: of the rows, for files of JSON lines that do not state any.
        is_external: whether the stream syncs each epoch, and makes them longer.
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
    def is_ordered(self) -> bool:
        """Whether the order of rows can be seen. In an append to a table, it cannot."""
        return not getattr(self.sink, "ignores_order", False)

    def open(self, place: SinkPlace) -> ExternalSink:
        return ExternalSink(self, place)


def checksum_of(outputs: Sequence[Output]) -> str:
    """Returns the checksum of an epoch's rows for one end."""
    return xxhash.xxh3_64_hexdigest(" ".join([f"{one.rows}:{one.size}:{one.check}" for one in outputs]).encode())


class ExternalSink(NotedSink):
    """Commits each epoch that the sink does not have.

    Raises:
        UsageError: the sink's cursor does not fit the state.
        Unavailable: the sink cannot be reached at the first start, or when the stream is to stop.
    """

    def __init__(self, end: ExternalEnd, place: SinkPlace) -> None:
        self._sink = end.sink
        self._place = place
        self._kind = end.sink.cursor_kind
        self._unfinished = UnfinishedEpoch(place)
        self._unfinished.save()
        super().__init__(place, self._commit, is_synced=self._kind == "expiring")
        self._finished_path = os.path.join(place.state, b"finished-%d" % place.number)
        self.is_finished = os.path.exists(self._finished_path) if end.is_external else None
        outages = place.outages or Outages()
        self._outages = outages
        kept = self._read_kept()
        self._checkpointed = kept.cursor
        self._destination_id = kept.destination_id
        # The epochs with rows behind the checkpoint, in their order
        self._checksums = {epoch: checksum_of(outputs) for epoch, outputs in place.journalled}
        self._prepared: dict[tuple[Output, ...], list[StagedFile]] = {}
        self._cursor = NOTHING  # as the sink had it when it last answered
        self._stored_s = -math.inf  # an expiring cursor that is found may be about to expire
        self._lock = threading.Lock()
        self._has_left = threading.Event()
        self._refresher: threading.Thread | None = None
        self._refresh_error: BaseException | None = None
        self._columns = place.files.columns or end.columns
        context = SinkContext(self._columns, end.is_updating, False, place.check_held, lambda: outages.has_given_up)
        self._connection = SinkConnection(end.sink, f"{place.stream}-{place.number}", context)
        self._attempted: int | None = None  # the last epoch that this run has begun to commit; None: not open yet
        try:
            outages.retry(end.name, self._open, FIRST_CONTACT_S if place.is_first_start else math.inf)
        except BaseException:
            self._connection.abandon()
            super().leave()
            raise
        self._attempted = 0
        assert place.refusals is not None
        self._refusals = place.refusals
        self._refusals.register(place.number, end.name, self._is_due)
        if self._kind == "expiring":
            self._refresher = threading.Thread(target=self._refresh, name="mrcore-sink-cursor", daemon=True)
            self._refresher.start()

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Merges the sort keys of the next epoch, while another thread publishes the one before."""
        if sum([output.rows for output in outputs]) <= PREPARED_ROWS_MAX:
            files = merge_lazily(self.staged, outputs, self._place.files, merges_keys=True)
            self._prepared = {tuple(outputs): files}

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Commits the rows unless the sink has them, and makes dead letters of those that it has refused."""
        self._refusals.count_rows(self._place.number, epoch, sum([output.rows for output in outputs]))
        super().publish(epoch, outputs, watermark)
        self._refusals.settle(self._place.number)

    def _is_due(self, epoch: int) -> bool:
        return epoch > self._cursor.epoch or (epoch == self._cursor.epoch and self._cursor.rows is not None)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """See :meth:`NotedSink.reconcile`. A partly committed epoch is completed from its own files, if possible."""
        self._refusals.count_rows(self._place.number, epoch, sum([output.rows for output in journalled]))
        with self._lock:
            if not self._is_due(epoch):
                return None
            self._checksums[epoch] = checksum_of(journalled)
            if self._cursor.epoch == epoch and self._cursor.checksum != self._cursor_checksum(epoch, outputs):
                return self._unfinished.restore(self._cursor.checksum, journalled) or outputs
        return outputs

    def _cursor_checksum(self, epoch: int, outputs: Sequence[Output]) -> str:
        checksum = checksum_of(outputs)
        journalled = self._checksums.setdefault(epoch, checksum)
        return checksum if checksum == journalled else journalled + checksum

    def _first_row(self, epoch: int, checksum: str) -> int:
        """Returns how many rows of an epoch to leave out, because the sink has them."""
        stored = self._cursor
        if stored.epoch != epoch or not stored.rows:
            return 0
        if stored.checksum == checksum:
            return stored.rows
        what = (
            f"{shown(self._sink.name)} has only the first {stored.rows:,} rows of epoch {epoch}, whose replay differs"
        )
        resend = (
            f"sends the whole replayed epoch, which loses nothing but repeats the input of up to {stored.rows:,} rows"
        )
        resume = (
            f"leaves out its first {stored.rows:,} rows, which is exact if only values differ, but loses or repeats "
            "rows if their number or order does"
        )
        choice = self._place.on_partial
        if choice == "fail":
            raise UsageError(f"{what}: to continue, on_partial='resend' {resend}; on_partial='resume' {resume}")
        note(f"{what}: the stream {resend if choice == 'resend' else resume}")
        return 0 if choice == "resend" else stored.rows

    def _commit(self, epoch: int, outputs: Sequence[Output]) -> None:
        checksum = self._cursor_checksum(epoch, outputs)
        files = self._prepared.pop(tuple(outputs), None) or merge_lazily(self.staged, outputs, self._place.files)
        with self._lock:
            self._raise_refresh_error()
            if self._kind != "none":
                self._unfinished.begin(checksum, outputs)
            self._outages.retry(self._sink.name, functools.partial(self._try_commit, epoch, checksum, files))

    def _try_commit(self, epoch: int, checksum: str, files: Sequence[StagedFile]) -> None:
        if not self._connection.is_open:
            self._open()
        stored = self._cursor
        start = self._first_row(epoch, checksum)
        if start and stored.checksum != checksum and start >= sum([file.rows for file in files]):
            return  # no replayed row is left, so the next epoch moves the cursor
        staged = self._place.files
        form = staged.form if staged.table is None else staged.table.form
        rows = EpochRows(files, form, self._columns, checksum, start)
        if self._is_due(epoch):
            self._attempted = epoch
            with self._refusals.log(self._place.number, epoch).attempt(rows):
                self._connection.call(f"epoch {epoch}", lambda: self._sink.commit(epoch, stored.epoch, rows))
            self._stored_s = time.monotonic()
        self._cursor = SinkCursor(epoch, rows.checksum)

    def _open(self) -> None:
        """Opens the sink, and takes its cursor if that fits."""
        found = self._connection.open()
        self._check_destination()
        if self._kind == "none":
            self._cursor = SinkCursor(max(self._last_delivered, self._cursor.epoch), "")
            return
        if found is None and self._kind == "expiring":
            found = self._replace_expired()
        self._check(found or NOTHING)
        self._cursor = found or NOTHING

    def _check_destination(self) -> None:
        """Refuses a destination that has the name of the earlier one, but another ID."""
        found = self._sink.destination_id
        if not found or found == self._destination_id:
            return
        path = os.path.join(self._place.state, b"destination-%d" % self._place.number)
        noted = (read_own_file(path) or b"").decode(errors="replace").strip() or self._destination_id
        if noted and noted != found:
            raise UsageError(
                f"the destination was deleted and created again: {shown(self._sink.name)} has the ID {shown(found)}, "
                f"but the stream has written to {shown(noted)}: {_ANEW}; or, to go on without the earlier rows, write "
                f"the new ID into {shown(path)}"
            )
        if not noted:
            replace_file(path, found.encode())
        self._destination_id = found

    def _check(self, found: SinkCursor) -> None:
        """Refuses a cursor behind which the stream cannot go on."""
        kept = self._checkpointed
        known = {kept.epoch: kept.checksum} | self._checksums
        has = f"{shown(self._sink.name)} has " + (f"epoch {found.epoch}" if found.epoch else "no epoch")
        state = f"the state {shown(self._place.state)}"
        if found.epoch > max(known):
            raise UsageError(
                f"the sink is ahead of the state: {has}, but {state} has given it "
                f"{f'epochs up to {max(known)}' if max(known) else 'none'}: this is an old copy of the state, or a "
                f"copy runs elsewhere: use the latest copy, or {_ANEW}"
            )
        if found.epoch < kept.epoch or (found.epoch == kept.epoch and found.rows not in (None, kept.rows)):
            raise UsageError(
                f"the sink has lost rows: {has}, but {state} can only repeat the epochs after {kept.epoch}: restore a "
                f"later backup of the destination; or {_ANEW}; or accept the gap, and set the cursor of "
                f"{self._connection.stream_id} to epoch {kept.epoch} and checksum {kept.checksum}"
            )
        if found.epoch not in known or known[found.epoch][:_CHECKSUM_DIGITS] != found.checksum[:_CHECKSUM_DIGITS]:
            own = f"checksum {known[found.epoch]}" if found.epoch in known else "no rows in that epoch"
            raise UsageError(
                f"the sink has other rows than the state: {has} with checksum {shown(found.checksum)}, but {state} has "
                f"{own}: a copy of the state has written to it: use that copy, or {_ANEW}"
            )
        if found.epoch < self._cursor.epoch:
            raise UsageError(
                f"the sink has lost rows: {has}, but had committed epoch {self._cursor.epoch} of {state}: start the "
                "stream again, which repeats the missing epochs"
            )

    def _replace_expired(self) -> SinkCursor:
        """Stores the cursor that the state has noted, and returns it.

        Raises:
            UsageError: the sink may have later epochs.
        """
        known = {self._checkpointed.epoch: self._checkpointed.checksum} | self._checksums
        if self._attempted is None:
            last = max([epoch for epoch in known if epoch <= self._last_delivered], default=self._checkpointed.epoch)
            doubted = [epoch for epoch in known if epoch > last]
        else:
            last = self._cursor.epoch
            doubted = [self._attempted] if self._is_due(self._attempted) else []
        path = os.path.join(self._place.state, b"resume-%d" % self._place.number)
        answer = (read_own_file(path) or b"").strip()
        if doubted and answer.isdigit() and int(answer) in (last, *doubted):
            last = int(answer)
        elif doubted:
            raise UsageError(
                f"the sink's cursor has expired: {shown(self._sink.name)} has the epochs up to {last}, and may have "
                f"those up to {doubted[-1]}: write {last} into {shown(path)} to send these again, which may repeat "
                f"rows, or {doubted[-1]} to skip them, which may lose rows"
            )
        cursor = SinkCursor(last, known[last])
        self._store(cursor)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        return cursor

    def _store(self, cursor: SinkCursor) -> None:
        self._connection.call("store_cursor()", lambda: self._sink.store_cursor(cursor))
        self._stored_s = time.monotonic()

    def _refresh(self) -> None:
        """Renews an expiring cursor while no epoch has rows; the body of a thread."""
        every_s = self._sink.refresh_seconds
        pause_s = 0.0
        while not self._has_left.wait(pause_s):
            with self._lock:
                try:
                    if time.monotonic() - self._stored_s >= every_s and not self._has_left.is_set():
                        if not self._connection.is_open:
                            self._open()
                        self._store(self._cursor)
                    pause_s = self._stored_s + every_s - time.monotonic()
                except Unavailable:
                    pause_s = min(every_s, REFRESH_RETRY_S)
                except BaseException as error:  # the stream's own thread raises it
                    self._refresh_error = error
                    return

    def _raise_refresh_error(self) -> None:
        if self._refresh_error is not None:
            raise self._refresh_error

    def retract(self, epoch: int) -> None:
        """See :meth:`NotedSink.retract`. A cursor is never ahead of the journal, which is synced at each epoch."""
        super().retract(epoch)
        if self._kind == "none":
            self._cursor = SinkCursor(self._last_delivered, "")

    def keep(self, epoch: int) -> tuple[str, ...]:
        """Writes the cursor for the checkpoint of an epoch."""
        self._refusals.keep(self._place.number)
        self._raise_refresh_error()
        with self._lock:
            self._checkpointed = self._cursor
            self._checksums = {}
        self._unfinished.discard()
        if self._kind == "none" and not self._destination_id:
            return ()
        name = f"{epoch:012}{self._suffix}"
        text = msgspec.json.encode(_Kept(self._checkpointed, self._destination_id))
        replace_file(os.path.join(self._place.runs, name.encode()), text, sync=False)
        return (name,)

    @property
    def _suffix(self) -> str:
        return f"-cursor-{self._place.number}"

    def _read_kept(self) -> _Kept:
        for name in self._place.kept:
            if name.endswith(self._suffix):
                path = os.path.join(self._place.runs, name.encode())
                try:
                    return msgspec.json.decode(read_own_file(path) or b"", type=_Kept)
                except msgspec.MsgspecError as error:
                    raise CorruptionError(f"invalid sink cursor: {shown(path)}: restore it, or {_ANEW}") from error
        return _Kept()

    def finish(self) -> None:
        """Notes that a later start has nothing to write, so that it is refused instead of seeming to succeed."""
        self._refusals.settle(self._place.number)
        self._unfinished.discard()
        if self.is_finished is not None:
            replace_file(self._finished_path, b"")

    def leave(self) -> None:
        """Closes the sink, and removes what was not published."""
        self._has_left.set()
        if self._refresher is not None:
            self._refresher.join()
        self._connection.abandon()
        self._unfinished.save()
        super().leave()

"""Publishes the epochs of a stream as the live part of a view (:mod:`mrcore.views.generations`).

The files belong to the state of the stream: a snapshot names them, and they stay until a later one is durable. Each
start goes on from those of the last snapshot, and gets the epochs behind it once more. Readers keep the files of the
last run until all of these have come. So their answers never go back, and a power failure is mended on the way.
"""

from __future__ import annotations

import contextlib
import functools
import os

import msgspec

from mrcore.distributed.builds import own_build
from mrcore.errors import CorruptionError, MrcoreError, OutputExistsError, UsageError, shown
from mrcore.storage.filesystem.files import sync_file, writing
from mrcore.storage.filesystem.folder_lock import lock_folder, taking_turn
from mrcore.storage.filesystem.small_files import replace_file
from mrcore.storage.outputs.key_file import records_of_part
from mrcore.streaming.planner.view_forms import added_form, newest_form, refusal_of, steps_of
from mrcore.streaming.program import ADDED
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.streaming.view.view_records import pairs_of_epoch, records_of_pairs, records_of_rows
from mrcore.views.documents import STREAM, Live, StreamNotes, let_readers_look, read_document, write_document
from mrcore.views.generations import Generations
from mrcore.views.kinds import merge
from mrcore.views.sorting import Sorter
from mrcore.views.switch import is_replaced, place_for, read_current, sweep, take_over
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from typing_extensions import Buffer

    from mrcore.streaming.sinks.epoch_sinks import SinkPlace
    from mrcore.streaming.sinks.served_end import ServedEnd


def open_live_part(end: ServedEnd, place: SinkPlace, own: bytes, cut: int | None) -> LivePart | None:
    """Returns the live part of a view, which is new unless an earlier run has begun it.

    Args:
        own: a path in the state: of the live part, or of the mark that it was begun in the folder of the view.
        cut: the epoch behind which one in the state begins; None: it has begun before.

    Returns:
        None: the stream counts words, and began before streams wrote what their epochs add.

    Raises:
        OutputExistsError: the folder has another view, or cannot be written.
        UsageError: a later stream has replaced this one.
    """
    if end.at:
        return _open_in_view(end, place, own)
    if cut is not None:
        if place.files.form == "tsv" and place.added is None:
            return None
        _begin(own, _notes_of(end, place, 0, cut))
    _renew_digest(own, end)
    return LivePart(own, place, None, cut)


def _open_in_view(end: ServedEnd, place: SinkPlace, mark: bytes) -> LivePart:
    where = shown(end.at)
    with writing(end.at):
        os.makedirs(end.at, exist_ok=True)
    with contextlib.ExitStack() as opened:
        with taking_turn(end.at):
            current = read_current(end.at)
            (folder, rank) = place_for(end.at, place.stream)
            if current is not None and current.name != end.rows.view:
                raise OutputExistsError(f"the view {current.name!r} exists: {where}: use its name, or another folder")
            notes = read_document(os.path.join(folder, STREAM), StreamNotes)
            if os.path.exists(mark) and (notes is None or (current is not None and is_replaced(notes, current))):
                raise UsageError(f"the view has advanced without this stream: {where}: start one with a new state")
            if notes is None:
                _begin(folder, _notes_of(end, place, rank, 0))
            replace_file(mark, b"")
            lock = lock_folder(folder)
        if lock is None:
            raise OutputExistsError(f"two views share one folder: {where}: give each its own folder")
        opened.callback(os.close, lock)
        _renew_digest(folder, end)
        part = LivePart(folder, place, lock, None)
        if current is None:  # nothing is better than a view that is behind
            part.take_over()
        opened.pop_all()
    return part


def _notes_of(end: ServedEnd, place: SinkPlace, rank: int, since: int) -> StreamNotes:
    added = None if place.added is None else added_form(place.added, place.number, end.rows.key)
    form = added or newest_form(end.plan, end.rows.key)
    refusal = "" if added else refusal_of(end.plan, end.rows.key)
    state = os.fsdecode(place.state)
    view = os.fsdecode(end.at)
    steps = steps_of(end.plan)
    return StreamNotes(place.stream, state, end.rows.view, form, steps, refusal, rank, view, since, build=own_build())


def _renew_digest(folder: bytes, end: ServedEnd) -> None:
    """Computes the digest of the steps again after an upgrade, because batch jobs compare it with their own."""
    path = os.path.join(folder, STREAM)
    with taking_turn(folder):
        notes = read_document(path, StreamNotes)
        if notes is not None and (notes.steps, notes.build) != (steps := steps_of(end.plan), own_build()):
            write_document(path, msgspec.structs.replace(notes, steps=steps, build=own_build()))


def _begin(folder: bytes, notes: StreamNotes) -> None:
    with writing(folder):
        os.makedirs(folder, exist_ok=True)
        sync_file(os.path.dirname(folder))
    write_document(os.path.join(folder, STREAM), notes)


class LivePart:
    """A live part that is open; :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink` explains most methods.

    Args:
        lock: a descriptor, which :meth:`leave` closes.
        cut: the epoch that has just ended, if the live part is new; None: the stream starts.

    Attributes:
        is_behind: the folder of the view has an older version, which it is to replace when it has read all there is.
    """

    def __init__(self, folder: bytes, place: SinkPlace, lock: int | None, cut: int | None) -> None:
        self._place = place
        self._lock = lock
        self._mark = f"-live{place.number}-"
        begun = Live(place.stream, 0, 0, TIME_MIN)
        for name in [name for name in place.kept if self._mark in name]:
            begun = self._restore(os.path.join(place.runs, name.encode()))
        self._files = Generations(folder, begun)
        self._pins = {place.epoch: begun.parts}  # by the epochs of snapshots
        self._epoch = place.epoch if cut is None else cut  # the last one that it has got
        self._whole_epoch = max(place.epoch, place.published)
        notes = self._files.notes
        current = self._files.current
        self._form = notes.form
        self.is_behind = notes.rank > (current.rank if current else 0) and not notes.since  # else it lacks the past
        self._show(self._epoch, TIME_MIN)

    @staticmethod
    def _restore(path: bytes) -> Live:
        try:
            return msgspec.msgpack.decode(read_state(path), type=Live)
        except msgspec.MsgspecError as error:
            raise CorruptionError(f"invalid view files: {shown(path)}: start with a new state") from error

    def publish(self, epoch: int, paths: Sequence[bytes], watermark: int) -> None:
        """Takes the files that an end has got for an epoch."""
        if epoch > self._epoch:
            if is_wanted := bool(paths) and self._files.wants(epoch):
                self._files.add(epoch, self._records(paths))
            self._epoch = epoch
            if is_wanted or epoch == self._whole_epoch:
                self._show(epoch, watermark)

    def _records(self, paths: Sequence[bytes]) -> Iterable[Buffer]:
        form = self._form
        if form.is_added:
            added = [path for path in paths if path.endswith(ADDED.encode())]
            return merge(form, [records_of_part(path, is_sum=form.kind == "counts") for path in added])
        sorter = Sorter(form, os.path.dirname(paths[0]))
        more = [(column.name, column.type) for column in self._place.files.columns[len(form.columns) :]]
        for path in paths:
            is_rows = form.kind == "rows"
            sorter.add(records_of_rows(path, form, more) if is_rows else records_of_pairs(pairs_of_epoch(path), form))
        return sorter.records()

    def _show(self, epoch: int, watermark: int) -> None:
        """Notes how far the stream is, and tells readers unless they have seen more of an earlier run."""
        files = self._files
        files.move_on(epoch, watermark)
        if self._epoch >= self._whole_epoch:
            notes = files.notes
            settled = self._place.settled()
            files.move_on(max(notes.cuts, default=notes.since), notes.watermark)  # epochs without rows come only once
            self._pins = {at: parts for at, parts in self._pins.items() if at >= settled}
            files.show([part.name for parts in self._pins.values() for part in parts])

    def cut(self, epoch: int, watermark: int) -> bytes:
        """Begins a generation behind an epoch, which the journal has for good. Returns the folder of the files."""
        self._files.cut(epoch, watermark)
        self._show(epoch, watermark)
        let_readers_look()
        return self._files.folder

    def take_over(self) -> None:
        """Makes the live part the current version of the view, unless it was that before."""
        if self.is_behind:
            take_over(self._files.folder, self._files.notes)
            self.is_behind = False

    def keep(self, epoch: int) -> tuple[str, ...]:
        live = self._files.live
        name = f"{epoch:012}{self._mark}0"
        self._pins[epoch] = (*self._pins.get(epoch, ()), *live.parts)
        self._place.do_beside(functools.partial(self._write, name, live))
        return (name,)

    def _write(self, name: str, live: Live) -> None:
        if self._place.sync != "none":
            self._files.sync(live.parts)
        write_state(os.path.join(self._place.runs, name.encode()), msgspec.msgpack.encode(live))

    def finish(self) -> None:
        self._show(self._epoch, TIME_MAX)
        self.take_over()

    def leave(self) -> None:
        """Lets go of the files, and removes them if a later stream has replaced this one."""
        let_readers_look()
        if self._lock is not None:
            lock = self._lock
            self._lock = None
            view = os.path.dirname(self._files.folder)
            self._place.do_beside(functools.partial(_let_go, lock, view))  # a snapshot may still be syncing the files


def _let_go(lock: int, view: bytes) -> None:
    os.close(lock)
    with contextlib.suppress(MrcoreError), taking_turn(view):  # the next switch tries again
        if (current := read_current(view)) is not None:
            sweep(view, current)

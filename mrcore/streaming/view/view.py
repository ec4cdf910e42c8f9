"""A view: the newest rows of a stream in memory, for whoever asks for a key.

A view belongs to the state of its stream. Snapshots have what has changed since the last one, and after a crash the
epochs behind the last snapshot come once more. Until then nobody gets an answer, so that no answer is older than one
before the crash.
"""

from __future__ import annotations

import functools
import os
import threading
from typing import NamedTuple, TypeVar

import msgspec

from mrcore.errors import MrcoreError, UsageError
from mrcore.storage.epochs.epoch_records import Output
from mrcore.storage.outputs.partfile import pieces_of_part
from mrcore.streaming.sinks.staged_folder import make_staged, remove_epoch
from mrcore.streaming.state.state_file import read_state, write_state
from mrcore.streaming.view.view_blocks import Block
from mrcore.streaming.view.view_on_disk import BlockStore
from mrcore.streaming.view.view_packing import merge_files
from mrcore.streaming.view.view_rows import Change, ViewForm, row_text
from mrcore.streaming.view.view_table import ViewTable
from mrcore.windowing.times import TIME_MAX, TIME_MIN, add

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

V = TypeVar("V")
PIECE_ROWS = 1 << 13
PIECE_BYTES = 8 << 20
"""Most single rows in a file of a snapshot, and about how much text of blocks. Nobody gets an answer while a file
is put together."""
FILES_MAX = 4096
"""Most files of a view. If a snapshot would have more, it gets all rows anew."""


class ViewRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """What somebody wants of a view.

    Attributes:
        key: the row of this one; None: those from ``start`` on, up to ``stop`` without it.
        limit: most rows.
    """

    key: bytes | None = None
    start: bytes | None = None
    stop: bytes | None = None
    limit: int = 0


class ViewAnswer(msgspec.Struct, frozen=True):
    """Rows of a view, all as of one epoch.

    Attributes:
        size: how many rows the view has.
        form: what they are like.
        rows: keys and the text of rows.
    """

    epoch: int
    size: int
    form: ViewForm
    rows: list[tuple[bytes, bytes]]


class _Kept(msgspec.Struct, array_like=True):
    """A file of a snapshot.

    Attributes:
        forgotten: rows of windows that ended before this time are no longer wanted, if earlier files have them.
        text: the rows of blocks.
        changes: those of single rows.
    """

    forgotten: int
    text: bytes = b""
    changes: list[Change] = []


class _File(NamedTuple):
    """What is known of such a file.

    Attributes:
        end: nobody wants it when all windows that ended up to this time are forgotten.
    """

    rows: int
    end: int


class ViewEnd(NamedTuple):
    """The rows of a :class:`mrcore.streaming.sinks.served_end.ServedEnd`, which can be asked for by key.

    Attributes:
        view: its name.
        key: the columns that name a row; empty for pairs of a word and its number.
        keep_us: for how long behind their windows' ends rows are kept; None: for ever.
    """

    view: str
    key: tuple[str, ...] = ()
    keep_us: int | None = None

    @property
    def name(self) -> str:
        columns = f", key={self.key!r}" if self.key else ""
        return f"View({self.view!r}{columns})"

    def open(self, place: SinkPlace) -> ViewSink:
        return ViewSink(self, place)


def view_of(views: Mapping[str, V], name: str) -> V:
    """Returns the view of a name; without a name, the only one.

    Raises:
        UsageError: there is none, or several.
    """
    if name in views or (not name and len(views) == 1):
        return views[name or next(iter(views))]
    there = ", ".join(map(repr, views))
    what = f"no view {name!r}" if name else "several views" if views else "no view"
    raise UsageError(f"{what}: choose one of {there}" if views else f"{what}: the stream has no mr.View('name') sink")


class ViewSink:
    """The part in memory of a :class:`mrcore.streaming.sinks.served_end.ServedSink`, which takes the rows of epochs."""

    def __init__(self, end: ViewEnd, place: SinkPlace) -> None:
        self.view = end.view
        self._keep_us = end.keep_us
        self._runs = place.runs
        self._do_beside = place.do_beside
        self.staged = make_staged(place)
        self._form = ViewForm(place.files.columns, end.key, place.files.form == "pairs")
        self._text = row_text(self._form)
        self._table = ViewTable(place.memory, BlockStore(place.state, row_text(self._form)))
        self._mark = f"-view{place.number}-"  # in the names of its files
        self._forgotten = TIME_MIN  # as of the last file
        self._files = {name: self._restore(name) for name in place.kept if self._mark in name}
        self._table.take_changes()
        self._table.take_blocks()
        self._epoch = place.epoch
        self._whole_epoch = max(place.epoch, place.published)
        self._lock = threading.Lock()
        self._is_whole = threading.Event()
        self._note_epoch(place.epoch)

    def _restore(self, name: str) -> _File:
        """Takes back a file of the last snapshot."""
        kept = msgspec.msgpack.decode(read_state(os.path.join(self._runs, name.encode())), type=_Kept)
        blocks = self._text.blocks(kept.text, has_head=False) if kept.text else []
        assert blocks is not None, "rows that were in blocks are so again"
        self._table.restore(kept.changes, blocks, kept.forgotten)
        self._forgotten = kept.forgotten
        return _about(blocks, kept.changes, kept.forgotten)

    def _note_epoch(self, epoch: int) -> None:
        self._epoch = epoch
        if epoch >= self._whole_epoch:
            self._is_whole.set()

    @property
    def is_whole(self) -> bool:
        """Whether it has all rows that it had before the stream was started."""
        return self._epoch >= self._whole_epoch

    def ask(self, request: ViewRequest) -> ViewAnswer:
        """Answers as of the last epoch. It waits for what comes once more after a crash.

        Raises:
            MrcoreError: the stream has ended before that had come.
        """
        self._is_whole.wait()
        if not self.is_whole:
            raise MrcoreError(f"the stream ended before its view was restored: {self.view}: see what wait() raises")
        with self._lock:
            if request.key is None:
                rows = self._table.scan(request.start, request.stop, request.limit) if request.limit else []
            else:
                row = self._table.get(request.key)
                rows = [] if row is None else [(request.key, row)]
            return ViewAnswer(self._epoch, len(self._table), self._form, rows)

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        if epoch > self._epoch:
            paths = [os.path.join(self.staged, one.name.encode()) for one in outputs]
            single = list[bytes]()
            files = list[list[Block]]()
            for path in paths:
                blocks = self._text.blocks(b"".join(pieces_of_part(path)), has_head=True)
                if blocks is None:
                    single.append(path)
                else:
                    files.append(blocks)
            merged = merge_files(files, self._text)
            with self._lock:
                for path in single:
                    self._table.apply(self._text.changes(path))
                for blocks in files if merged is None else [merged]:
                    self._table.add(blocks)
                if self._keep_us is not None and watermark != TIME_MAX:
                    self._table.forget(add(watermark, -self._keep_us))
                self._note_epoch(epoch)
        remove_epoch(self.staged, outputs)

    def keep(self, epoch: int) -> tuple[str, ...]:
        changes = self._table.take_changes()
        (blocks, forgotten) = self._table.take_blocks()
        self._files = {name: file for name, file in self._files.items() if file.end >= forgotten}
        rows = sum([file.rows for file in self._files.values()]) + len(changes) + sum(map(len, blocks))
        if rows > 2 * len(self._table) + PIECE_ROWS or len(self._files) >= FILES_MAX:
            changes = self._table.all_rows()
            (blocks, forgotten) = self._table.take_blocks(all_of_them=True)
            self._files = {}
        pieces: list[tuple[list[Block], list[Change]]] = [(group, []) for group in _groups_of(blocks)]
        pieces += [([], changes[at : at + PIECE_ROWS]) for at in range(0, len(changes), PIECE_ROWS)]
        if not pieces and self._files and forgotten > self._forgotten:
            pieces = [([], [])]
        for number, (group, some) in enumerate(pieces):
            name = f"{epoch:012}{self._mark}{number}"
            self._files[name] = _about(group, some, forgotten)
            self._forgotten = forgotten
            self._do_beside(functools.partial(self._write, name, group, some, forgotten))
        return tuple(self._files)

    def _write(self, name: str, blocks: list[Block], changes: list[Change], forgotten: int) -> None:
        """Writes a file of a snapshot. What has been forgotten meanwhile is so after a restart, too."""
        with self._lock:  # a block on disk may be read for somebody who asks
            text = b"".join([block.text for block in blocks])
        write_state(os.path.join(self._runs, name.encode()), msgspec.msgpack.encode(_Kept(forgotten, text, changes)))

    def leave(self) -> None:
        self._is_whole.set()


def _about(blocks: Sequence[Block], changes: Sequence[Change], forgotten: int) -> _File:
    end = max([block.end for block in blocks], default=forgotten)
    return _File(sum(map(len, blocks)) + len(changes), TIME_MAX if changes else end)


def _groups_of(blocks: Iterable[Block]) -> list[list[Block]]:
    """Returns blocks in groups, whose text has about ``PIECE_BYTES``."""
    groups: list[list[Block]] = []
    size = PIECE_BYTES
    for block in blocks:
        if size >= PIECE_BYTES:
            groups.append([])
            size = 0
        groups[-1].append(block)
        size += block.size
    return groups

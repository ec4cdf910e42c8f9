"""An in-memory view: the latest rows of a stream, for lookup by key.

A view is part of its stream's state. Each checkpoint stores the changes since the previous one, and after a crash the
epochs after the last checkpoint are replayed. Queries block until the replay is complete, so that no answer is older
than one given before the crash.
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

    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext

V = TypeVar("V")
PIECE_ROWS = 1 << 13
PIECE_BYTES = 8 << 20
"""The limits of one checkpoint file: the number of single rows, and the approximate bytes of block text.

Queries block while a file is being assembled.
"""
FILES_MAX = 4096
"""The maximum number of a view's checkpoint files. A checkpoint that would have more rewrites all rows."""


class ViewRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """A query of a view: a point lookup or a range scan.

    Attributes:
        key: the key to look up; None scans the range ``[start, stop)``.
        limit: the maximum number of rows of a scan.
    """

    key: bytes | None = None
    start: bytes | None = None
    stop: bytes | None = None
    limit: int = 0


class ViewAnswer(msgspec.Struct, frozen=True):
    """Rows of a view, all as of one epoch.

    Attributes:
        size: the total number of rows in the view.
        form: the view's schema.
        rows: (encoded key, row text) pairs.
    """

    epoch: int
    size: int
    form: ViewForm
    rows: list[tuple[bytes, bytes]]


class _Kept(msgspec.Struct, array_like=True):
    """The contents of one checkpoint file of a view.

    Attributes:
        forgotten: rows in earlier files have expired if their window ended before this time.
        text: the rows of blocks.
        changes: the changes to single rows.
    """

    forgotten: int
    text: bytes = b""
    changes: list[Change] = []


class _File(NamedTuple):
    """A summary of one checkpoint file of a view.

    Attributes:
        end: the file is obsolete once all windows that end up to this time have expired.
    """

    rows: int
    end: int


class ViewEnd(NamedTuple):
    """The name, key and retention of the view in a :class:`mrcore.streaming.sinks.served_sink.ServedEnd`.

    Attributes:
        view: the view's name.
        key: the key columns; empty for (word, count) pairs.
        keep_us: how long rows are retained after their window's end; None means forever.
    """

    view: str
    key: tuple[str, ...] = ()
    keep_us: int | None = None

    @property
    def name(self) -> str:
        columns = f", key={self.key!r}" if self.key else ""
        return f"View({self.view!r}{columns})"

    def open(self, place: EpochSinkContext) -> ViewSink:
        return ViewSink(self, place)


def view_of(views: Mapping[str, V], name: str) -> V:
    """Returns the view with the given name, or the only view if the name is empty.

    Raises:
        UsageError: there is no such view, or the name is empty and there are several.
    """
    if name in views or (not name and len(views) == 1):
        return views[name or next(iter(views))]
    problem = f"no view {name!r}" if name else "no view"
    if not views:
        raise UsageError(f"{problem}: the stream has no mr.View('name') sink")
    if not name:
        problem = "the stream has several views"
    raise UsageError(f"{problem}: choose one of {', '.join(map(repr, views))}")


class ViewSink:
    """The in-memory part of a :class:`mrcore.streaming.sinks.served_sink.ServedSink`; it also answers queries."""

    def __init__(self, end: ViewEnd, place: EpochSinkContext) -> None:
        self.view = end.view
        self._keep_us = end.keep_us
        self._runs = place.runs
        self._run_in_background = place.do_beside
        self.staged = make_staged(place)
        self._form = ViewForm(place.files.columns, end.key, place.files.form == "pairs")
        self._text = row_text(self._form)
        self._table = ViewTable(place.memory, BlockStore(place.state, row_text(self._form)))
        self._mark = f"-view{place.number}-"  # identifies this view's checkpoint files by name
        self._expired_before = TIME_MIN  # the expiry time in the last checkpoint file
        self._files = {name: self._restore(name) for name in place.kept if self._mark in name}
        self._table.take_changes()
        self._table.take_blocks()
        self._epoch = place.epoch
        self._replay_end_epoch = max(place.epoch, place.published)
        self._lock = threading.Lock()
        self._restored = threading.Event()
        self._note_epoch(place.epoch)

    def _restore(self, name: str) -> _File:
        """Loads a file of the last checkpoint into the table, and returns its summary."""
        contents = msgspec.msgpack.decode(read_state(os.path.join(self._runs, name.encode())), type=_Kept)
        blocks = self._text.blocks(contents.text, has_head=False) if contents.text else []
        assert blocks is not None, "expected the checkpointed block text to be in key order"
        self._table.restore(contents.changes, blocks, contents.forgotten)
        self._expired_before = contents.forgotten
        return _summarize_file(blocks, contents.changes, contents.forgotten)

    def _note_epoch(self, epoch: int) -> None:
        """Records the last applied epoch, and unblocks queries once the replay is complete."""
        self._epoch = epoch
        if epoch >= self._replay_end_epoch:
            self._restored.set()

    @property
    def is_restored(self) -> bool:
        """Whether the view again has all rows that it had before the restart."""
        return self._epoch >= self._replay_end_epoch

    def ask(self, request: ViewRequest) -> ViewAnswer:
        """Answers a query as of the last epoch, waiting first for the replay after a crash.

        Raises:
            MrcoreError: the stream ended before the replay was complete.
        """
        self._restored.wait()
        if not self.is_restored:
            raise MrcoreError(f"the stream ended before its view was restored: {self.view}: see what wait() raises")
        with self._lock:
            if request.key is None:
                rows = self._table.scan(request.start, request.stop, request.limit) if request.limit else []
            else:
                row = self._table.get(request.key)
                rows = [] if row is None else [(request.key, row)]
            return ViewAnswer(self._epoch, len(self._table), self._form, rows)

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Applies an epoch's staged files to the view unless it has them, and removes the files."""
        if epoch > self._epoch:
            paths = [os.path.join(self.staged, output.name.encode()) for output in outputs]
            unordered_paths = list[bytes]()
            files = list[list[Block]]()
            for path in paths:
                blocks = self._text.blocks(b"".join(pieces_of_part(path)), has_head=True)
                if blocks is None:
                    unordered_paths.append(path)
                else:
                    files.append(blocks)
            merged = merge_files(files, self._text)
            with self._lock:
                for path in unordered_paths:
                    self._table.apply(self._text.changes(path))
                for blocks in files if merged is None else [merged]:
                    self._table.add(blocks)
                if self._keep_us is not None and watermark != TIME_MAX:
                    self._table.forget(add(watermark, -self._keep_us))
                self._note_epoch(epoch)
        remove_epoch(self.staged, outputs)

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        """Writes the changes since the last checkpoint in the background, and returns all current file names."""
        changes = self._table.take_changes()
        (blocks, expired_before) = self._table.take_blocks()
        self._files = {name: file for name, file in self._files.items() if file.end >= expired_before}
        rows = sum([file.rows for file in self._files.values()]) + len(changes) + sum(map(len, blocks))
        # Rewrite everything if most stored rows are obsolete, or there are too many files.
        if rows > 2 * len(self._table) + PIECE_ROWS or len(self._files) >= FILES_MAX:
            changes = self._table.all_rows()
            (blocks, expired_before) = self._table.take_blocks(all_of_them=True)
            self._files = {}
        pieces: list[tuple[list[Block], list[Change]]] = [(group, []) for group in _groups_of(blocks)]
        pieces += [([], changes[start : start + PIECE_ROWS]) for start in range(0, len(changes), PIECE_ROWS)]
        if not pieces and self._files and expired_before > self._expired_before:
            # An empty file records the new expiry time.
            pieces = [([], [])]
        for number, (group, piece_changes) in enumerate(pieces):
            name = f"{epoch:012}{self._mark}{number}"
            self._files[name] = _summarize_file(group, piece_changes, expired_before)
            self._expired_before = expired_before
            self._run_in_background(functools.partial(self._write, name, group, piece_changes, expired_before))
        return tuple(self._files)

    def _write(self, name: str, blocks: list[Block], changes: list[Change], expired_before: int) -> None:
        """Writes one checkpoint file. Rows that have expired in the meantime stay expired after a restart."""
        with self._lock:  # a query may be loading a block from disk
            text = b"".join([block.text for block in blocks])
        write_state(
            os.path.join(self._runs, name.encode()), msgspec.msgpack.encode(_Kept(expired_before, text, changes))
        )

    def close(self) -> None:
        """Unblocks the queries that are waiting for the replay."""
        self._restored.set()


def _summarize_file(blocks: Sequence[Block], changes: Sequence[Change], expired_before: int) -> _File:
    """Returns the row count and the latest window end of a checkpoint file with these contents."""
    end = max([block.end for block in blocks], default=expired_before)
    return _File(sum(map(len, blocks)) + len(changes), TIME_MAX if changes else end)


def _groups_of(blocks: Iterable[Block]) -> list[list[Block]]:
    """Splits blocks into groups with about ``PIECE_BYTES`` of text each."""
    groups: list[list[Block]] = []
    size = PIECE_BYTES
    for block in blocks:
        if size >= PIECE_BYTES:
            groups.append([])
            size = 0
        groups[-1].append(block)
        size += block.size
    return groups

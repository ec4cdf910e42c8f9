"""Publishes a new version of a view atomically, by renaming ``CURRENT``.

::

    a batch job    claim the stream ─▶ run ─▶ write the key file, durably ─▶ rename CURRENT ─▶ remove what was replaced
    a new stream   make a live part ─▶ read the input from its start ─────▶ rename CURRENT ─▶ remove what was replaced

``CURRENT`` names both the batch part and the cut after which the live part applies. So if a writer crashes at any step,
readers see either the old pair or the new pair, and each contains every row exactly once. A crash leaves only files
that no manifest lists, and the next writer removes them.

Locks are taken in this order: the ``lock`` file in the view's directory, for a whole batch job; the short-lived update
lock (``directory_mutex``) of a live part; the update lock of the view's directory. If a live part is inside the view's
directory, its stream holds the live part's ``lock`` file, so that no other process removes it.
"""

from __future__ import annotations

import contextlib
import os
import re
import secrets
from typing import NamedTuple

from msgspec.structs import replace

from mrcore.errors import OutputExistsError, UsageError, shown
from mrcore.storage.filesystem.files import is_file_locked, publish, sync_file, writing
from mrcore.storage.filesystem.folder_lock import directory_mutex, lock_folder
from mrcore.storage.filesystem.permissions import permissions_of, set_permissions
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.outputs.key_file import write_key_file
from mrcore.storage.outputs.output_guard import check_output, claim_output
from mrcore.views.documents import (
    CURRENT,
    STREAM,
    Current,
    Link,
    Part,
    StreamNotes,
    now_us,
    read_document,
    wait_for_reader_caches,
    write_document,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Buffer, Iterable

    from mrcore.views.documents import CutNote
    from mrcore.views.form import Form

_WORK = b"_building"
_BATCH = re.compile(r"batch-[0-9]+-[0-9a-f]{8}\.keys")
_LIVE = re.compile(r"live-([0-9]{6,18})-([0-9a-f]{16})")


class Joined(NamedTuple):
    """The stream whose live part continues a batch part.

    Attributes:
        folder: the directory of the stream's live part.
        notes: the content of the live part's ``STREAM`` file when the job started.
    """

    folder: bytes
    notes: StreamNotes
    cut: CutNote


class NewVersion:
    """A context manager in which a batch job writes a new version of a view. Only one job may do so at a time.

    Args:
        folder: the view's directory, as an absolute path without symbolic links.
        stream: the stream that continues the batch part, or None if the version has only a batch part.
        overwrite: whether to replace a version that has a different name or stream.

    Attributes:
        work: an empty scratch directory for the job, which is removed on exit.

    Raises:
        OutputExistsError: another job is writing the view, or this version may not replace the current version.
        UsageError: the stream no longer has a generation of live files that starts at the cut.
    """

    def __init__(self, folder: bytes, name: str, stream: Joined | None, *, overwrite: bool) -> None:
        self._folder = folder
        self._name = name
        self._stream = stream
        self._overwrite = overwrite
        self.work = os.path.join(folder, _WORK)

    def __enter__(self) -> NewVersion:
        check_output(self._folder, "view")
        with writing(self._folder):
            os.makedirs(self._folder, exist_ok=True)
        lock = lock_folder(self._folder)
        if lock is None:
            raise OutputExistsError(f"another job is writing this view: {shown(self._folder)}: wait for it, or stop it")
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(os.close, lock)
            claim_output(self._folder)
            cleanup.callback(remove_tree, self.work, ignore_errors=True)
            with self._acquire_update_locks():
                self._check()
                self._claim()
            remove_tree(self.work, ignore_errors=True)
            with writing(self.work):
                os.mkdir(self.work, 0o700)  # the version that it replaces may be private
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._cleanup.close()

    def write(self, form: Form, records: Iterable[Buffer]) -> int:
        """Writes the batch part from its sorted records, and returns the number of records."""
        self._form = form
        self._path = os.path.join(self.work, b"batch")
        self._written = write_key_file(self._path, records, is_sum=form.kind == "counts", sync=True)
        return self._written.records

    def switch(self) -> Current:
        """Publishes the written batch part as the current version, and returns its manifest.

        Every query that starts after this call sees the new version.
        """
        with self._acquire_update_locks():
            previous = self._check()
            stream = self._stream
            number, rank = (1, 0) if previous is None else (previous.number + 1, previous.rank)
            batch = Part(f"batch-{number:06}-{secrets.token_hex(4)}.keys", *self._written)
            if previous is not None and previous.batch is not None:
                with writing(self._path):
                    set_permissions(
                        self._path, permissions_of(os.path.join(self._folder, previous.batch.name.encode()))
                    )
            publish(self._path, os.path.join(self._folder, batch.name.encode()))
            with writing(self._folder):
                sync_file(self._folder)
            current = Current(self._name, number, now_us(), self._form, batch, rank=rank)
            if stream is not None:
                link = _link_to(stream.folder, stream.notes)
                current = replace(current, cut=stream.cut, stream=link, rank=max(rank, stream.notes.rank))
            _make_current(self._folder, current)
        return current

    def _acquire_update_locks(self) -> contextlib.ExitStack:
        """Locks the stream's view files, if any, then the view's directory. Returns a context that releases both."""
        with contextlib.ExitStack() as locks:
            if self._stream is not None:
                locks.enter_context(directory_mutex(self._stream.folder))
            locks.enter_context(directory_mutex(self._folder))
            return locks.pop_all()

    def _check(self) -> Current | None:
        """Checks that this version may replace the current version. Returns the current version, or None."""
        current = read_current(self._folder)
        where = shown(self._folder)
        notes = self._stream and notes_of(self._stream.folder, self._stream.notes.id)
        if self._stream is not None and notes is not None:
            if notes.rank and current is not None and is_replaced(notes, current):
                raise UsageError(
                    f"the stream whose cut() this job reads was replaced by a newer one: {where}: call cut() on the "
                    "newer stream"
                )
            is_same_stream = current is not None and current.stream is not None and current.stream.id == notes.id
            served_epoch = (
                current.cut.epoch if is_same_stream and current is not None and current.cut is not None else 0
            )
            if self._stream.cut.epoch not in notes.cuts or self._stream.cut.epoch < served_epoch:
                raise UsageError(
                    f"the cut() that this job reads is superseded by a later one: {where}: call cut() on the stream "
                    "again"
                )
            if is_same_stream or notes.rank:
                return current
        if current is not None and not self._overwrite:
            if current.stream is not None:
                problem = (
                    f"{'a' if notes is None else 'another'} stream writes to this view, and this job would discard "
                    f"its rows: {where}"
                )
                raise OutputExistsError(
                    f"{problem}: read the input with upto(stream.cut()) of that stream, or pass overwrite=True"
                )
            if current.name != self._name:
                raise OutputExistsError(f"the view {current.name!r} already exists: {where}: pass overwrite=True")
        return current

    def _claim(self) -> None:
        """Records the view's directory in the stream's ``STREAM`` file.

        The stream reads ``CURRENT`` in that directory to determine which of its live files are still needed.
        """
        if self._stream is None:
            return
        notes = notes_of(self._stream.folder, self._stream.notes.id)
        if (other_view := os.fsencode(notes.view)) == self._folder:
            return
        other_version = read_current(other_view) if other_view else None
        if notes.rank or (
            other_version is not None and other_version.stream is not None and other_version.stream.id == notes.id
        ):
            raise UsageError(f"the stream serves a view in another folder: {shown(other_view)}: write the view there")
        write_document(os.path.join(self._stream.folder, STREAM), replace(notes, view=os.fsdecode(self._folder)))


def read_current(folder: bytes) -> Current | None:
    """Returns the current version of a view, or None if there is none."""
    return read_document(os.path.join(folder, CURRENT), Current)


def notes_of(folder: bytes, stream: str) -> StreamNotes:
    """Returns the ``STREAM`` metadata of a live part (a stream's view files), after checking the stream's ID.

    Raises:
        UsageError: the live part no longer exists, or belongs to another stream.
    """
    notes = read_document(os.path.join(folder, STREAM), StreamNotes)
    if notes is None or notes.id != stream:
        raise UsageError(
            f"the stream whose cut() this job reads no longer exists: {shown(folder)}: call cut() on a running stream"
        )
    return notes


def is_replaced(notes: StreamNotes, current: Current) -> bool:
    """Whether the view's current version supersedes a stream that writes into the view's directory."""
    return current.rank >= notes.rank and (current.stream is None or current.stream.id != notes.id)


def place_for(view: bytes, stream: str) -> tuple[bytes, int]:
    """Returns the subdirectory of a view to which a stream writes, and the stream's rank.

    Ranks number the streams in the order in which they started. The caller must hold the view's update lock.
    """
    current = read_current(view)
    with writing(view):
        matches = [match for match in map(_LIVE.fullmatch, os.listdir(os.fsdecode(view))) if match]
    ranks = [int(match[1]) for match in matches if match[2] == stream]
    rank = ranks[0] if ranks else 1 + max([current.rank if current else 0, *[int(match[1]) for match in matches]])
    return os.path.join(view, f"live-{rank:06}-{stream}".encode()), rank


def take_over(folder: bytes, notes: StreamNotes) -> None:
    """Publishes a version with only this stream's files, unless the view already has this or a later stream."""
    view = os.fsencode(notes.view)
    with directory_mutex(view):
        previous = read_current(view)
        if previous is None or previous.rank < notes.rank:
            number = 1 + (previous.number if previous else 0)
            link = _link_to(folder, notes)
            _make_current(view, Current(notes.name, number, now_us(), notes.form, stream=link, rank=notes.rank))


def sweep(view: bytes, current: Current) -> None:
    """Removes the batch files and stream directories that the view's current version has made obsolete.

    The caller must hold the view's update lock. Readers that have already mapped the files can continue.
    """
    with writing(view):
        for name in os.listdir(os.fsdecode(view)):
            path = os.path.join(view, name.encode("utf-8", "surrogateescape"))
            live = _LIVE.fullmatch(name)
            is_old = live and int(live[1]) <= current.rank and name != (current.stream and current.stream.folder)
            if _BATCH.fullmatch(name) and name != (current.batch and current.batch.name):
                os.unlink(path)
            elif is_old and not is_file_locked(os.path.join(path, b"lock")):
                remove_tree(path)


def _make_current(view: bytes, current: Current) -> None:
    """Writes ``CURRENT``, removes obsolete files, and waits until the readers' caches have expired."""
    write_document(os.path.join(view, CURRENT), current)
    sweep(view, current)
    wait_for_reader_caches()


def _link_to(folder: bytes, notes: StreamNotes) -> Link:
    """Returns the reference to a stream for ``CURRENT``. The path is relative if ``folder`` is inside the view."""
    return Link(notes.id, os.fsdecode(os.path.basename(folder) if notes.rank else folder), notes.state)

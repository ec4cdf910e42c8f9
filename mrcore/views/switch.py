"""Makes a new version of a view the current one, by one rename of ``CURRENT``.

::

    a batch job    claim the stream ─▶ run ─▶ write the key file, durably ─▶ rename CURRENT ─▶ remove what was replaced
    a new stream   make a live part ─▶ read the input from its start ─────▶ rename CURRENT ─▶ remove what was replaced

``CURRENT`` names the batch part together with the cut behind which the live part counts. So whoever dies at whatever
step, readers have the old pair or the new one, and each of them has every row once. What a death leaves is garbage that
no document names, and the next writer removes it.

Locks are taken in this order: ``lock`` in the view's folder for a whole batch job; the turn of a live part; the turn of
the view's folder. The stream of a live part in the folder holds ``lock`` there, so that nobody removes it.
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
from mrcore.storage.filesystem.folder_lock import lock_folder, taking_turn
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
    let_readers_look,
    now_us,
    read_document,
    write_document,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from typing_extensions import Buffer

    from mrcore.views.documents import CutNote
    from mrcore.views.form import Form

_WORK = b"_building"
_BATCH = re.compile(r"batch-[0-9]+-[0-9a-f]{8}\.keys")
_LIVE = re.compile(r"live-([0-9]{6,18})-([0-9a-f]{16})")


class Joined(NamedTuple):
    """The stream that a batch part is for.

    Attributes:
        folder: of its live part.
        notes: what that said when the job began.
    """

    folder: bytes
    notes: StreamNotes
    cut: CutNote


class NewVersion:
    """A version that a batch job writes; a context manager. One job may do so at a time.

    Args:
        folder: of the view, as an absolute path without links.
        stream: None: the version has only the batch part.
        overwrite: it may replace a version of another name, or of another stream.

    Attributes:
        work: an empty folder for the job, which is removed in the end.

    Raises:
        OutputExistsError: another job is at work, or the version may not replace the current one.
        UsageError: the stream has no generation behind the cut any more.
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
        with contextlib.ExitStack() as opened:
            opened.callback(os.close, lock)
            claim_output(self._folder)
            opened.callback(remove_tree, self.work, ignore_errors=True)
            with self._turns():
                self._check()
                self._claim()
            remove_tree(self.work, ignore_errors=True)
            with writing(self.work):
                os.mkdir(self.work)
            self._opened = opened.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._opened.close()

    def write(self, form: Form, records: Iterable[Buffer]) -> int:
        """Writes the batch part, given its sorted records. Returns how many they are."""
        self._form = form
        self._path = os.path.join(self.work, b"batch")
        self._written = write_key_file(self._path, records, is_sum=form.kind == "counts", sync=True)
        return self._written.records

    def switch(self) -> Current:
        """Makes what was written the current version. Every question that is asked from now on gets it."""
        with self._turns():
            before = self._check()
            stream = self._stream
            number, rank = (1, 0) if before is None else (before.number + 1, before.rank)
            batch = Part(f"batch-{number:06}-{secrets.token_hex(4)}.keys", *self._written)
            publish(self._path, os.path.join(self._folder, batch.name.encode()))
            with writing(self._folder):
                sync_file(self._folder)
            current = Current(self._name, number, now_us(), self._form, batch, rank=rank)
            if stream is not None:
                link = _link_to(stream.folder, stream.notes)
                current = replace(current, cut=stream.cut, stream=link, rank=max(rank, stream.notes.rank))
            _make_current(self._folder, current)
        return current

    def _turns(self) -> contextlib.ExitStack:
        with contextlib.ExitStack() as turns:
            if self._stream is not None:
                turns.enter_context(taking_turn(self._stream.folder))
            turns.enter_context(taking_turn(self._folder))
            return turns.pop_all()

    def _check(self) -> Current | None:
        """Checks that the version may follow the current one, which it returns."""
        before = read_current(self._folder)
        where = shown(self._folder)
        notes = self._stream and notes_of(self._stream.folder, self._stream.notes.id)
        if self._stream is not None and notes is not None:
            if notes.rank and before is not None and is_replaced(notes, before):
                raise UsageError(f"the cut's stream was replaced by a newer one: {where}: take a cut of that stream")
            is_own = before is not None and before.stream is not None and before.stream.id == notes.id
            served = before.cut.epoch if is_own and before is not None and before.cut is not None else 0
            if self._stream.cut.epoch not in notes.cuts or self._stream.cut.epoch < served:
                raise UsageError(f"the cut is superseded by later ones: {where}: take a new cut")
            if is_own or notes.rank:
                return before
        if before is not None and not self._overwrite:
            if before.stream is not None:
                what = f"the view has {'a' if notes is None else 'another'} stream, whose rows it would lose: {where}"
                raise OutputExistsError(f"{what}: read upto() a cut of that stream, or pass overwrite=True")
            if before.name != self._name:
                raise OutputExistsError(f"the view {before.name!r} already exists: {where}: pass overwrite=True")
        return before

    def _claim(self) -> None:
        """Tells the stream in which folder it sees which of its generations are needed."""
        if self._stream is None:
            return
        notes = notes_of(self._stream.folder, self._stream.notes.id)
        if (other := os.fsencode(notes.view)) == self._folder:
            return
        there = read_current(other) if other else None
        if notes.rank or (there is not None and there.stream is not None and there.stream.id == notes.id):
            raise UsageError(f"the stream serves a view in another folder: {shown(other)}: write the view there")
        write_document(os.path.join(self._stream.folder, STREAM), replace(notes, view=os.fsdecode(self._folder)))


def read_current(folder: bytes) -> Current | None:
    """Returns the current version of a view; None: there is none."""
    return read_document(os.path.join(folder, CURRENT), Current)


def notes_of(folder: bytes, stream: str) -> StreamNotes:
    """Returns what the live part of a stream says, given its id.

    Raises:
        UsageError: it is not there any more.
    """
    notes = read_document(os.path.join(folder, STREAM), StreamNotes)
    if notes is None or notes.id != stream:
        raise UsageError(f"the cut's stream no longer exists: {shown(folder)}: take a cut of a running stream")
    return notes


def is_replaced(notes: StreamNotes, current: Current) -> bool:
    """Whether a stream whose live part is in the folder of the view has had its time."""
    return current.rank >= notes.rank and (current.stream is None or current.stream.id != notes.id)


def place_for(view: bytes, stream: str) -> tuple[bytes, int]:
    """Returns the folder that a stream has or gets in that of a view, and its rank; in the turn of the view."""
    current = read_current(view)
    with writing(view):
        found = [one for one in map(_LIVE.fullmatch, os.listdir(os.fsdecode(view))) if one]
    ranks = [int(one[1]) for one in found if one[2] == stream]
    rank = ranks[0] if ranks else 1 + max([current.rank if current else 0, *[int(one[1]) for one in found]])
    return os.path.join(view, f"live-{rank:06}-{stream}".encode()), rank


def take_over(folder: bytes, notes: StreamNotes) -> None:
    """Makes a version of a stream's live part alone, unless the view has that stream or a later one."""
    view = os.fsencode(notes.view)
    with taking_turn(view):
        before = read_current(view)
        if before is None or before.rank < notes.rank:
            number = 1 + (before.number if before else 0)
            link = _link_to(folder, notes)
            _make_current(view, Current(notes.name, number, now_us(), notes.form, stream=link, rank=notes.rank))


def sweep(view: bytes, current: Current) -> None:
    """Removes what no reader needs any more, in the turn of the view. Readers that have mapped it go on."""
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
    write_document(os.path.join(view, CURRENT), current)
    sweep(view, current)
    let_readers_look()


def _link_to(folder: bytes, notes: StreamNotes) -> Link:
    return Link(notes.id, os.fsdecode(os.path.basename(folder) if notes.rank else folder), notes.state)

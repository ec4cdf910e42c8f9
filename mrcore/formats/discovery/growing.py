"""Lets a batch job read files that another process appends to. It reads the lines that were complete at planning.

Planning takes a :class:`Snapshot` of each file: its state, and a checksum of its bytes. Tasks read no further than the
planned size, and accept a file that has become longer. Before the job commits, :meth:`Snapshots.check` compares the
checksum of each such file, which distinguishes appending from rewriting.

A last line without a newline is a record, unless the file is *growing*: a writer has it open, or it has become longer.
This is decided once for all tasks and stages. If growth is noticed only after planning, the job must run again without
that line (:class:`IncompleteLineError`), so the result does not depend on which tasks had already run.
"""

from __future__ import annotations

import contextlib
import os
import re
import time
from typing import Any

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import InputError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, packing_of
from mrcore.formats.discovery.inputs import check_unchanged
from mrcore.formats.row_form import Csv
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.writers import being_written
from mrcore.storage.inputs.mapped import GROWS, FileState, open_input, prefix_checksum
from mrcore.storage.inputs.remote_files import count_byte, is_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.formats.discovery.inputs import Input

FILES_MAX = 1024
"""Only this many of a source's most recently modified files may grow. Opening all would slow down large directories."""
CHECKED_BYTES = 16 << 20
"""The total bytes of a source that are checksummed, which takes about 4 ms. Larger files are sampled."""
_RECENT_NS = 3600 * 10**9  # an older compressed file is assumed to have no writer
_BLOCK = 64 << 10


class IncompleteLineError(InputError):
    """A file grew after its incomplete last line had been planned as a record."""


class Snapshot(NamedTuple):
    """The state of a file at planning. It is stored in the job's identity, for ``--resume``."""

    path: bytes
    state: FileState
    checked_bytes: int  # the limit of :func:`mrcore.storage.inputs.mapped.prefix_checksum`
    checksum: int
    is_growing: bool = False


class Snapshots:
    """The snapshots of one job's inputs. Each file has a single snapshot, however many stages read it.

    Args:
        earlier: the snapshots of the interrupted run that is being resumed. They stay valid for files that only grew.
        is_for_job: if False, :meth:`check` will not be called, and no notes are printed.

    Attributes:
        messages: the job's :class:`mrcore.connectors.messages.job_ranges.JobRanges`, or None if it reads only files.
    """

    def __init__(self, earlier: Iterable[Snapshot] = (), *, is_for_job: bool = True) -> None:
        self.messages: Any = None
        self._is_for_job = is_for_job
        self._earlier = {snapshot.path: snapshot for snapshot in earlier}
        self._taken: dict[tuple[int, int], Snapshot] = {}  # by device and inode
        self._forms: dict[tuple[int, int], object] = {}  # the row format of each file
        self._told: set[bytes] = set()

    def __iter__(self) -> Iterator[Snapshot]:
        return iter(self._taken.values())

    def pin(self, inputs: Sequence[Input], form: object = None, *, keeps_last: bool = False) -> list[Input]:
        """Returns line-based inputs limited to the size that each file had when this job first saw it.

        That size is kept in the file's snapshot, which is taken now if there is none yet.

        Args:
            form: the row format of the files, or None for plain text.
            keeps_last: the last line is a record even if its writer has not finished it.

        Raises:
            InputError: a file cannot be read, or has changed in another way than by growing.
        """
        newest = _newest(inputs)
        checked_bytes = CHECKED_BYTES // max(1, len(newest)) if self._is_for_job else 0
        possibly_growing = {}
        for source, state in newest:
            self._forms[state[:2]] = form
            if state[:2] in self._taken:
                continue
            with open_input(source.path, state) as fd, reading(source.path):
                if (snapshot := self._resumed(fd, source, state, form)) is None:
                    snapshot = Snapshot(
                        source.path, state, checked_bytes, prefix_checksum(fd, state.size, checked_bytes)
                    )
                    if keeps_last or os.fstat(fd).st_size > state.size:
                        snapshot = snapshot._replace(is_growing=True)
                    elif _may_end_in_a_line(fd, source, state, form):
                        possibly_growing[source.path] = snapshot
            self._taken[state[:2]] = snapshot
        for path in being_written(possibly_growing):
            self._taken[possibly_growing[path].state[:2]] = possibly_growing[path]._replace(is_growing=True)
        return [self._pinned(source, form, keeps_last=keeps_last) for source in inputs]

    def _resumed(self, fd: int, source: Input, state: FileState, form: object) -> Snapshot | None:
        """Returns the earlier run's snapshot of a file if that run's plan is still valid for it, otherwise None."""
        old = self._earlier.get(source.path)
        if old is None or old.state.inode != state.inode:
            return None
        old = old._replace(state=old.state._replace(device=state.device))
        if old.state == state:
            return old
        if not _has_only_grown(fd, old) or not (old.is_growing or _is_complete(fd, old, form)):
            return None
        note(f"{shown(source.path)} has grown: the job reads only its original {old.state.size:,} bytes")
        return old

    def _pinned(self, source: Input, form: object, *, keeps_last: bool) -> Input:
        """Returns an input limited to its size at planning and, if it is growing, to its last complete row."""
        snapshot = None if source.state is None else self._taken.get(source.state[:2])
        if snapshot is None or (snapshot.state == source.state and not snapshot.is_growing):
            return source
        size = snapshot.state.size
        source = source._replace(size=size, state=snapshot.state)
        if keeps_last or not snapshot.is_growing:
            return source
        with open_input(source.path, snapshot.state) as fd, reading(source.path):
            if packing := source.packing or ("" if source.raw else _packing(fd, source.path)):
                return source._replace(packing=packing, is_growing=True)
            end = _end_of_rows(fd, source.path, size, form)
        if end < size and self._is_for_job and source.path not in self._told:
            self._told.add(source.path)
            note(f"{shown(source.path)} is being written: its incomplete last line is skipped ({size - end:,} bytes)")
        return source._replace(size=end)

    def check(self, inputs: Sequence[Input]) -> None:
        """Checks that files were only appended to since planning. Files without a snapshot must be unchanged.

        Raises:
            IncompleteLineError: the job has to be planned again, with these snapshots.
            InputError: a file is gone, or was truncated, replaced or rewritten.
        """
        with contextlib.suppress(InputError):
            check_unchanged(inputs)
            return
        unfinished = []
        for source in inputs:
            try:
                check_unchanged([source])
            except InputError:
                snapshot = None if source.state is None else self._taken.get(source.state[:2])
                if snapshot is None:
                    raise
                with open_input(source.path) as fd, reading(source.path):
                    if not _has_only_grown(fd, snapshot):
                        raise
                    if not snapshot.is_growing and not _is_complete(fd, snapshot, self._forms[snapshot.state[:2]]):
                        unfinished.append(snapshot)
        for snapshot in unfinished:
            self._taken[snapshot.state[:2]] = snapshot._replace(is_growing=True)
        if unfinished:
            problem = f"input grew while it was read, and its last line was not complete: {shown(unfinished[0].path)}"
            raise IncompleteLineError(f"{problem}: run the job again, with an output file or directory")


def without_incomplete_lines(inputs: Sequence[Input]) -> list[Input]:
    """Returns the inputs without last lines that are still being written, which must not affect type inference."""
    return Snapshots(is_for_job=False).pin(inputs)


def _newest(inputs: Iterable[Input]) -> list[tuple[Input, FileState]]:
    """Returns the most recently modified local text files, which are allowed to grow, each with its state.

    Remote files are left to the machine that stores them.
    """
    files = [
        (source, source.state)
        for source in inputs
        if source.state is not None
        and source.state.mtime_ns != GROWS
        and not source.content
        and not is_remote(source.path)
    ]
    return files if len(files) <= FILES_MAX else sorted(files, key=lambda file: -file[1].mtime_ns)[:FILES_MAX]


def _has_only_grown(fd: int, snapshot: Snapshot) -> bool:
    """Whether a file was at most appended to: it is the same file, and the snapshot's checksum still matches."""
    state = snapshot.state
    return (
        state.is_unchanged_or_longer(os.fstat(fd))
        and prefix_checksum(fd, state.size, snapshot.checked_bytes) == snapshot.checksum
    )


def _packing(fd: int, path: bytes) -> str:
    """Detects the compression or UTF-16/32 encoding of an open file. Returns an empty string for plain text."""
    return packing_of(path, os.pread(fd, HEAD_BYTES, 0))


def _may_end_in_a_line(fd: int, source: Input, state: FileState, form: object) -> bool:
    """Whether a file may end in the middle of a row, so that it is worth checking for an active writer."""
    if source.packing:
        return time.time_ns() - state.mtime_ns < _RECENT_NS
    if not state.size or os.pread(fd, 1, state.size - 1) != b"\n":
        return state.size > 0
    quote = _counted_quote(form)
    return bool(quote) and quote in os.pread(fd, _BLOCK, max(0, state.size - _BLOCK))


def _is_complete(fd: int, snapshot: Snapshot, form: object) -> bool:
    """Whether the planned bytes are known to end at a row boundary. False for compressed or transcoded text."""
    path = snapshot.path
    size = snapshot.state.size
    encoding: str = getattr(form, "encoding", "")
    if size and (encoding or _packing(fd, path)):
        return False
    return _end_of_rows(fd, path, size, form) == size


def _counted_quote(form: object) -> bytes:
    """Returns the CSV quote byte if counting quotes reveals which newlines are inside values, otherwise empty."""
    return form.quote.encode() if isinstance(form, Csv) and not form.is_irregular else b""


def _end_of_rows(fd: int, path: bytes, size: int, form: object) -> int:
    """Returns the offset after the last complete row in the first ``size`` bytes of a file."""
    # Search backward, block by block, for the last newline.
    end = size
    while end and not (newline_end := os.pread(fd, min(end, _BLOCK), max(0, end - _BLOCK)).rfind(b"\n") + 1):
        end = max(0, end - _BLOCK)
    end = max(0, end - _BLOCK) + newline_end if end else 0
    if not isinstance(form, Csv) or not (quote := _counted_quote(form)):
        return end
    from mrcore.formats.csv.csv_header import read_header

    start = min(end, read_header(fd, path, form, may_grow=True).end)
    block_start = max(start, end - _BLOCK)
    text = os.pread(fd, end - block_start, block_start)
    if quote not in text:
        return end
    # That newline may be inside a quoted field. A quote followed by text is not a closing quote, so counting can start
    # there. Only if the last block has no such quote are all quotes of the file counted.
    opening_quote = re.search(b"%b[^%b\r\n]" % (re.escape(quote), re.escape(quote + form.delimiter.encode())), text)
    if (1 + text.count(quote, opening_quote.end()) if opening_quote else count_byte(fd, quote, start, end)) % 2 == 0:
        return end
    # Step back line by line to the start of the unfinished row.
    offset = len(text)
    is_quoted = True
    while offset and is_quoted:
        line_start = text.rfind(b"\n", 0, offset - 1) + 1
        is_quoted ^= text.count(quote, line_start, offset) % 2 == 1
        offset = line_start
    # If the row's start is not found, assume a stray quote, which the reader will report.
    return end if is_quoted or (not offset and block_start > start) else block_start + offset

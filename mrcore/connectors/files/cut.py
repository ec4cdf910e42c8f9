"""The source offsets of a stream at the end of an epoch (a *cut*), with which a batch job reads the same rows."""

from __future__ import annotations

import math
import os

import msgspec

from mrcore.connectors.files.copies import Match
from mrcore.connectors.files.identity import FileStatus, Position
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.remount import remounted
from mrcore.connectors.files.renamed_logs import log_of
from mrcore.connectors.files.rotation import is_compressed
from mrcore.errors import CorruptionError, InputError, UsageError, shown
from mrcore.formats.discovery.message_ranges import SourceRanges
from mrcore.formats.discovery.paths import messages_of
from mrcore.storage.epochs.epoch_records import FutureRows
from mrcore.storage.inputs.mapped import GROWS, FileState
from mrcore.windowing.times import TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class Cut(msgspec.Struct, frozen=True, array_like=True):
    """How far a stream had read its input when an epoch ended; pass it to :meth:`mrcore.Dataset.upto`.

    Attributes:
        epoch: the number of the epoch. The rows of this and all earlier epochs come from the input up to the cut.
        files: how far each file was read.
        watermark: the time up to which windows had closed, in microseconds since 1970.
        stream: the ID of the stream, if it has a :class:`mrcore.View` sink.
        views: the directories in which those sinks have started a new generation of files.
        time: the wall-clock time in microseconds since 1970, or None if the stream did not compare event times with the
            clock.
        future: the rows of these files that the stream treated as future-dated.
        skipped: how many bad rows the stream had skipped.
        close_delay: the close delay of the stream's sessions; see :data:`mrcore.windowing.times.CLOSE_DELAY`. Cuts
            encoded by releases up to 0.10.0 lack it.
        sources: for a stream with several sources, the absolute paths of each source and its number of entries in
            ``files``.
        messages: the offsets read from each source of messages. Releases up to 0.10.0 lack it too.
    """

    epoch: int
    files: tuple[Position, ...]
    watermark: int = TIME_MIN
    stream: str = ""
    views: tuple[bytes, ...] = ()
    time: int | None = None
    future: tuple[FutureRows, ...] = ()
    skipped: int = 0
    close_delay: int = 0
    sources: tuple[tuple[tuple[bytes, ...], int], ...] = ()
    messages: tuple[SourceRanges, ...] = ()

    def of_source(self, paths: Iterable[str | bytes]) -> Cut:
        """Returns this cut (a stream's source offsets) restricted to the source that follows these paths.

        Raises:
            UsageError: the stream has no such source.
        """
        if messages_of(paths) is not None:
            return self._of_messages(tuple(map(os.fsdecode, paths)))
        real_paths = [os.path.realpath(os.fsencode(path)) for path in paths]
        start = 0
        for source_paths, count in self.sources:
            if set(real_paths) <= set(map(os.path.realpath, source_paths)):
                return msgspec.structs.replace(self, files=self.files[start : start + count], sources=(), messages=())
            start += count
        if self.sources or self.messages:
            raise UsageError(
                f"upto(): the stream that returned this cut() does not follow {shown(real_paths[0])}: call upto() on "
                "the dataset that the stream reads"
            )
        return self

    def _of_messages(self, inputs: tuple[str, ...]) -> Cut:
        """Returns the offsets of the message source with these URLs, or raises UsageError if the stream has none."""
        matching = tuple([ranges for ranges in self.messages if sorted(ranges.inputs) == sorted(inputs)])
        if not matching:
            urls = ", ".join([url for ranges in self.messages for url in ranges.inputs]) or "only files"
            raise UsageError(
                f"upto(): the stream that returned this cut() does not follow {shown(', '.join(inputs))}; it follows "
                f"{shown(urls)}: call upto() on the dataset that the stream reads"
            )
        return msgspec.structs.replace(self, files=(), sources=(), messages=matching[:1])

    def encode(self) -> bytes:
        """Returns the cut as bytes for storage, about 100 bytes per file."""
        return msgspec.msgpack.encode(self)

    @staticmethod
    def decode(data: bytes) -> Cut:
        """Returns the cut that :meth:`encode` serialized.

        Raises:
            CorruptionError: the data is not an encoded cut.
        """
        try:
            return msgspec.msgpack.decode(data, type=Cut)
        except msgspec.MsgspecError as error:
            raise CorruptionError(f"cannot parse the saved result of a stream's cut(): {error}") from error

    def check(self) -> None:
        """Checks that a batch job can read exactly the rows that the stream had read.

        Raises:
            InputError: only a part of a compressed file or of a table was read.
        """
        for position in self.files:
            if position.inner >= 0 and not position.is_complete:
                raise InputError(
                    f"the stream has only partly read a compressed or columnar file: {shown(position.path)}: call "
                    "cut() again once the file is fully read"
                )

    def find_files(self) -> dict[bytes, FileState]:
        """Returns the files that hold the rows, by their current paths, with the offset up to which each was read.

        Raises:
            InputError: a file no longer exists.
        """
        return dict(sorted(_find(position) for position in self.files if position.offset))


def find_logs(cut: Cut) -> list[dict[bytes, FileState]]:
    """Returns the files that a stream had read, with the offset reached in each: one dict per log, in read order."""
    ordered = sorted([position for position in cut.files if position.offset], key=_order)
    located_files = [_find(position) for position in ordered]
    logs = list[dict[bytes, FileState]]()
    last = None
    states = dict(sorted(located_files))
    for position, (path, _) in zip(ordered, located_files, strict=True):
        if path in states:  # a copy may be listed in addition to its original
            if last is None or not _follows(position, last):
                logs.append({})
            logs[-1][path] = states.pop(path)
            last = position
    return sorted(logs, key=lambda files: next(iter(files)))


def _order(position: Position) -> tuple[bool, str, float, int]:
    """Returns a sort key that groups positions by log, and orders the files of a log from oldest to newest."""
    return not position.log, position.log, position.written_ns or math.inf, position.number


def _follows(position: Position, last: Position) -> bool:
    """Whether the file of ``position`` succeeds the file of ``last`` in one log, so that the watermark carried over.

    In a directory, a partition ends when its writer closes the file. The next partition with that name numbers its
    files from 0 again.
    """
    is_later = position.number > last.number or position.number == last.number == 0
    return bool(position.log) and position.log == last.log and is_later


def with_log(position: Position, partition: str, earlier: Position | None) -> Position:
    """Returns a position with its ``log`` field set to the log that its file belongs to.

    Rows appended to a renamed file are read concurrently with the newer files. Such a file is assigned to no log,
    because those rows must not make the rows of the newer files late.

    Args:
        partition: the name of the partition that has read up to the position.
        earlier: the previous end position of the file.
    """
    if log_of(partition.encode()) is not None:
        partition = earlier.log if earlier is not None and earlier.start == position.start else ""
    return msgspec.structs.replace(position, log=partition)


def cut_of(
    epoch: int, complete: Iterable[Position], positions: Iterable[tuple[str, bytes]], future: Iterable[FutureRows] = ()
) -> Cut:
    """Returns the source offsets of a file source at the end of an epoch.

    Args:
        complete: the end positions of the finished files.
        positions: the name and encoded position of each :class:`mrcore.storage.epochs.epoch_records.PartitionCut` that
            has not ended.
        future: the future-dated rows of all files that the stream has read.
    """
    files = {end.file.key: end for end in complete}
    for name, data in positions:
        if data and (position := msgspec.msgpack.decode(data, type=Position | None)) is not None:
            position = msgspec.structs.replace(remounted(position), began=None, passed=None, previous=None)
            files[position.file.key] = with_log(position, name, files.get(position.file.key))
    file_ids = {(end.file.inode, end.file.born_ns) for end in files.values()}
    ordered = tuple(sorted(files.values(), key=lambda end: (end.path, end.file.key)))
    return Cut(epoch, ordered, future=tuple([rows for rows in future if rows.file in file_ids]))


def path_now(position: Position) -> bytes | None:
    """Returns the current path of the file that a position refers to, or None if it no longer exists."""
    path_and_status = _file_now(position)
    return None if path_and_status is None else path_and_status[0]


def _file_now(position: Position) -> tuple[bytes, FileStatus] | None:
    """Returns the current path and status of a position's file or of a usable copy, or None if there is neither."""
    finder = LineageFinder(position.path, lambda status: True)
    position = remounted(position)
    file = finder.find(position)
    if file is None and (copy := finder.find_copy(position)) is not None:
        file = copy[0]
        if copy[1] is not Match.EQUAL and is_compressed(file.path):  # a job would read all of it
            file.close()
            return None
    if file is None:
        return None
    try:
        return file.path, file.status()
    finally:
        file.close()


def _find(position: Position) -> tuple[bytes, FileState]:
    """Returns the current path of a position's file, and a state that limits a batch job to the bytes read."""
    path_and_status = _file_now(position)
    if path_and_status is None:
        raise InputError(
            f"file is missing: {shown(position.path)}: the stream had read {position.offset:,} bytes of it when "
            "cut() was called: restore the file, or call cut() again"
        )
    path, status = path_and_status
    return path, FileState(status.device, status.inode, position.offset, GROWS)


def joined_cuts(epoch: int, cuts: Sequence[tuple[Sequence[bytes], Cut]]) -> Cut:
    """Combines the source offsets of all sources of a stream, given the paths and the cut of each source."""
    files = tuple([position for _, cut in cuts for position in cut.files])
    sources = [(tuple(paths), len(cut.files)) for paths, cut in cuts]
    future_rows = tuple([rows for _, cut in cuts for rows in cut.future])
    messages = tuple([ranges for _, cut in cuts for ranges in cut.messages])
    return Cut(epoch, files, future=future_rows, sources=tuple(sources) if len(sources) > 1 else (), messages=messages)

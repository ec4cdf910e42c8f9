"""What a stream had read when an epoch ended, so that a batch job can read the same rows."""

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
    """The end of an epoch of a stream; :meth:`mrcore.Dataset.upto` takes it.

    Attributes:
        epoch: its number. The rows of this epoch and of those before it come from the input up to the cut.
        files: how far each file was read.
        watermark: the windows up to this time had closed, in microseconds since 1970.
        stream: its id, if it has an end :class:`mrcore.View`.
        views: the folders in which these ends have begun a generation.
        time: by the wall clock, in microseconds since 1970; None: the stream did not compare times of rows with it.
        future: the rows of these files that the stream has taken as future-dated.
        skipped: how many bad rows the stream had skipped.
        close_delay: that of the stream's sessions; see :data:`mrcore.windowing.times.CLOSE_DELAY`. The encoded cuts of
            releases up to 0.10.0 lack it.
        sources: if the stream has several: the absolute paths of each, and how many of the files are its.
        messages: the offsets that were read of each source of messages. Releases up to 0.10.0 lack it too.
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
        """Returns the cut of the source that follows these paths.

        Raises:
            UsageError: the stream has none.
        """
        if messages_of(paths) is not None:
            return self._of_messages(tuple(map(os.fsdecode, paths)))
        wanted = [os.path.realpath(os.fsencode(path)) for path in paths]
        start = 0
        for followed, count in self.sources:
            if set(wanted) <= set(map(os.path.realpath, followed)):
                return msgspec.structs.replace(self, files=self.files[start : start + count], sources=(), messages=())
            start += count
        if self.sources or self.messages:
            raise UsageError(f"upto(): the stream of this cut does not follow {shown(wanted[0])}: use its own dataset")
        return self

    def _of_messages(self, inputs: tuple[str, ...]) -> Cut:
        own = tuple([one for one in self.messages if sorted(one.inputs) == sorted(inputs)])
        if not own:
            read = ", ".join([url for one in self.messages for url in one.inputs]) or "only files"
            raise UsageError(
                f"upto(): the stream of this cut does not follow {shown(', '.join(inputs))}, but {shown(read)}: use "
                "its own dataset"
            )
        return msgspec.structs.replace(self, files=(), sources=(), messages=own[:1])

    def encode(self) -> bytes:
        """Returns the cut as bytes, to be kept. They are as many as about 100 for each file."""
        return msgspec.msgpack.encode(self)

    @staticmethod
    def decode(data: bytes) -> Cut:
        """Returns what :meth:`encode` encoded.

        Raises:
            CorruptionError: it did not encode this.
        """
        try:
            return msgspec.msgpack.decode(data, type=Cut)
        except msgspec.MsgspecError as error:
            raise CorruptionError(f"invalid stream cut: {error}") from error

    def check(self) -> None:
        """Checks that a batch job can read just what the stream had read.

        Raises:
            InputError: only a part of a compressed file or of a table was read.
        """
        for position in self.files:
            if position.inner >= 0 and not position.is_complete:
                raise InputError(f"only partly read: {shown(position.path)}: take a cut once it is fully read")

    def find_files(self) -> dict[bytes, FileState]:
        """Returns the files that hold the rows, by the names that they have now, and up to where each counts.

        Raises:
            InputError: one of them is gone.
        """
        return dict(sorted(_find(position) for position in self.files if position.offset))


def find_logs(cut: Cut) -> list[dict[bytes, FileState]]:
    """Returns :meth:`Cut.find_files` for each log, in the order in which the stream has read them."""
    ordered = sorted([one for one in cut.files if one.offset], key=_order)
    found = [_find(position) for position in ordered]
    logs = list[dict[bytes, FileState]]()
    last = None
    states = dict(sorted(found))
    for position, (path, _) in zip(ordered, found, strict=True):
        if path in states:  # a copy may be listed beside the file that it was made of
            if last is None or not _follows(position, last):
                logs.append({})
            logs[-1][path] = states.pop(path)
            last = position
    return sorted(logs, key=lambda files: next(iter(files)))


def _order(position: Position) -> tuple[bool, str, float, int]:
    return not position.log, position.log, position.written_ns or math.inf, position.number


def _follows(position: Position, last: Position) -> bool:
    """Whether the watermark went on from a file to one that was written later.

    In a folder, a partition ends when its writer closes the file. The next one of its name counts from 0 again.
    """
    is_later = position.number > last.number or position.number == last.number == 0
    return bool(position.log) and position.log == last.log and is_later


def with_log(position: Position, partition: str, earlier: Position | None) -> Position:
    """Returns a position that names its log.

    What a writer adds to a renamed file is read beside the newer files. Such a file names none, because those rows must
    not make the rows of the newer files late.

    Args:
        partition: the name of the one that has read up to the position.
        earlier: where the file had ended before.
    """
    if log_of(partition.encode()) is not None:
        partition = earlier.log if earlier is not None and earlier.start == position.start else ""
    return msgspec.structs.replace(position, log=partition)


def cut_of(
    epoch: int, complete: Iterable[Position], positions: Iterable[tuple[str, bytes]], future: Iterable[FutureRows] = ()
) -> Cut:
    """Returns a cut.

    Args:
        complete: where files ended.
        positions: name and position of each :class:`mrcore.storage.epochs.epoch_records.PartitionCut` that has not
            ended.
        future: of all files that the stream has read.
    """
    files = {one.file.key: one for one in complete}
    for name, data in positions:
        if data and (position := msgspec.msgpack.decode(data, type=Position | None)) is not None:
            position = msgspec.structs.replace(remounted(position), began=None, passed=None, previous=None)
            files[position.file.key] = with_log(position, name, files.get(position.file.key))
    known = {(one.file.inode, one.file.born_ns) for one in files.values()}
    ordered = tuple(sorted(files.values(), key=lambda one: (one.path, one.file.key)))
    return Cut(epoch, ordered, future=tuple([one for one in future if one.file in known]))


def path_now(position: Position) -> bytes | None:
    """Returns the path that the file of a position has now; None: it is gone."""
    found = _file_now(position)
    return None if found is None else found[0]


def _file_now(position: Position) -> tuple[bytes, FileStatus] | None:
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
    found = _file_now(position)
    if found is None:
        raise InputError(
            f"file is missing: {shown(position.path)}: the cut includes {position.offset:,} bytes of it: restore it, "
            "or take a new cut"
        )
    path, status = found
    return path, FileState(status.device, status.inode, position.offset, GROWS)


def joined_cuts(epoch: int, cuts: Sequence[tuple[Sequence[bytes], Cut]]) -> Cut:
    """Returns the cut of a stream, given the paths and the cut of each of its sources."""
    files = tuple([position for _, cut in cuts for position in cut.files])
    sources = [(tuple(paths), len(cut.files)) for paths, cut in cuts]
    dated = tuple([rows for _, cut in cuts for rows in cut.future])
    messages = tuple([one for _, cut in cuts for one in cut.messages])
    return Cut(epoch, files, future=dated, sources=tuple(sources) if len(sources) > 1 else (), messages=messages)

"""The records of a stream's journal: the source offsets and output files of each epoch, and checkpoints.

The state of a stream is a function of these records and of its input. A restarted stream therefore replays its input up
to the same offsets and produces byte-identical rows.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from mrcore.windowing.times import TIME_MIN

Times = tuple[int, int, int]
"""A partition's event-time progress: the first items of :attr:`mrcore.kernels.streaming.windows.Clock.state`."""


class FutureRows(msgspec.Struct, frozen=True, array_like=True):
    """Rows of a file that were dated too far ahead of the wall clock to move its watermark.

    Attributes:
        file: the inode and birth time of the file.
        rows: the number of such rows.
        least: their earliest event time.
        horizon: an upper bound on the event times of the other rows that were read with them.
    """

    file: tuple[int, int]
    rows: int
    least: int
    horizon: int


class Skips(msgspec.Struct, frozen=True, array_like=True):
    """The bad rows of a partition; see :mod:`mrcore.streaming.worker.bad_rows`.

    Attributes:
        unreadable: the total number of rows that could not be parsed. ``PartitionCut.rows`` does not include them.
        recent: the counts for the bad-row rate: the number of the block of rows with the last bad row, and the numbers
            of bad rows in that block and in the previous one.
        failed: the numbers of the records on which user functions failed since the previous epoch. A number is inverted
            (``~``) if part of the record's output was kept.
        jumps: the lines skipped since the previous epoch because of a memory limit or the clock, each as its position
            and the offset after it.
        failed_offsets: the offsets of the messages in ``failed``, because compaction can change their numbers. Since
            version 8.
    """

    unreadable: int
    recent: tuple[int, int, int]
    failed: tuple[int, ...] = ()
    jumps: tuple[tuple[bytes, int], ...] = ()
    failed_offsets: tuple[int, ...] = ()


class PartitionCut(msgspec.Struct, frozen=True, array_like=True):
    """The source offset and event-time progress of one partition at the end of an epoch.

    Attributes:
        name: the name of the partition, which is stable across restarts.
        number: the index of the partition in order of discovery.
        position: the position after the last row read. Only the partition's source can interpret it.
        times: the event-time progress.
        rows: the total number of rows read, or of bytes for text.
        state: ``waiting``, ``active``, ``idle`` or ``finished``; see :mod:`mrcore.windowing.watermarks`.
        watermark: the event time up to which no more rows are expected.
        lines: the total number of lines read, or None if the partition is not read as text.
        filtered: the watermark of the rows that a filter dropped before they reached the event-time clock.
        future: the future-dated rows since the previous epoch, in input order.
        skips: the bad rows, or None if no row was ever skipped.
    """

    name: str
    number: int
    position: bytes
    times: Times
    rows: int
    state: str
    watermark: int
    lines: int | None = None
    filtered: int = TIME_MIN
    future: tuple[FutureRows, ...] = ()
    skips: Skips | None = None

    @property
    def rows_read(self) -> int:
        """The total number of rows or lines read."""
        return self.rows if self.lines is None else self.lines


class Output(msgspec.Struct, frozen=True, array_like=True):
    """An unpublished file with output rows of an epoch.

    Attributes:
        end: the number of the sink that receives the rows.
    """

    name: str
    rows: int
    size: int
    check: str
    end: int = 0


class Epoch(msgspec.Struct, frozen=True, array_like=True, tag="epoch"):
    """A committed epoch. Its rows may be published, because this record has everything needed to replay it.

    Attributes:
        partitions: the partitions that are new, were read or changed state since the previous epoch.
        watermark: the watermark across all partitions. Windows that had ended by then were closed.
        is_early: whether open windows emitted rows too.
        is_last: whether the stream was drained, so that no epoch follows.
        counters: totals since the stream began.
        parts: the number of files that the rows were divided into; see :class:`mrcore.streaming.epochs.events.Close`.
        tables: for each table of a join, the version with which the epoch's rows were joined.
        latest: pairs of a source's number and the greatest event time that it has read. Set only if timers need it.
        is_ordered: its rows reach sinks in one order for any number of parts. False for the epochs of releases up to
            0.11.0, which keep their old order in a replay, because a sink's cursor may count rows in that order.
    """

    epoch: int
    partitions: tuple[PartitionCut, ...]
    watermark: int
    outputs: tuple[Output, ...]
    is_early: bool = False
    is_last: bool = False
    counters: tuple[tuple[str, int], ...] = ()
    parts: int = 1
    tables: tuple[int, ...] = ()
    latest: tuple[tuple[int, int], ...] = ()
    is_ordered: bool = False


class StateRun(msgspec.Struct, frozen=True, array_like=True):
    """A sorted run with a part of the state.

    Attributes:
        worker: the worker that wrote the run.
        operator: the name of the operator that owns the state. Empty up to version 5 of the state.
        watermark: the operator's watermark, which may trail the sources' watermark.
    """

    file: str
    segment: int
    worker: int = 0
    operator: str = ""
    watermark: int = TIME_MIN


class Layout(msgspec.Struct, frozen=True, array_like=True):
    """Assigns keys to workers: each key belongs to a part, and worker ``P % workers`` emits the rows of part P."""

    parts: int = 1
    workers: int = 1


class Snapshot(msgspec.Struct, frozen=True, array_like=True, tag="snapshot"):
    """A checkpoint: the state after an epoch, which makes all earlier records unnecessary.

    Attributes:
        partitions: all partitions, except finished ones whose watermark no longer matters.
        next_number: the number for the next partition that is discovered.
        runs: the sorted runs with the state, in the order in which each worker wrote them.
        found: the discovery state of source 0: its record of finished files, which only the source can interpret.
        kept: the files from which the stream's sinks resume.
        layout: the layout of the workers that wrote the runs.
        future: the future-dated rows of all epochs, for batch jobs that read up to given source offsets.
        tables, latest: as in the :class:`Epoch` of this checkpoint.
        others_found: pairs of source number and discovery state, for the sources other than 0.
    """

    epoch: int
    partitions: tuple[PartitionCut, ...]
    next_number: int
    watermark: int
    runs: tuple[StateRun, ...]
    counters: tuple[tuple[str, int], ...] = ()
    found: bytes = b""
    kept: tuple[str, ...] = ()
    layout: Layout = Layout()
    future: tuple[FutureRows, ...] = ()
    tables: tuple[int, ...] = ()
    latest: tuple[tuple[int, int], ...] = ()
    others_found: tuple[tuple[int, bytes], ...] = ()

    def found_of(self, source: int) -> bytes:
        """Returns the discovery state of a source, which is its opaque record of the files that it has finished."""
        return dict(self.others_found).get(source, b"") if source else self.found

    def with_found(self, states: Mapping[int, bytes]) -> Snapshot:
        """Returns a copy in which some sources, given by number, have a new record of the files they have finished."""
        others = dict(self.others_found) | {number: state for number, state in states.items() if number}
        nonempty_states = tuple(sorted([(number, state) for number, state in others.items() if state]))
        return replace(self, found=states.get(0, self.found), others_found=nonempty_states)


Record = Epoch | Snapshot
RecordT = TypeVar("RecordT", bound=Record)
_DECODER = msgspec.msgpack.Decoder(Record)


def partition_name(source: int, name: str) -> str:
    """Returns the journal's name for a partition, which has the source's number as a prefix unless that is 0.

    This is unambiguous, because no source gives its partitions names that begin with a digit.
    """
    return f"{source}:{name}" if source else name


def split_partition_name(name: str) -> tuple[int, str]:
    """Returns the source number and the partition's name in that source; the inverse of :func:`partition_name`."""
    if not name[:1].isdigit() or ":" not in name:
        return 0, name
    number, _, local_name = name.partition(":")
    return int(number), local_name


def of_source(record: RecordT, source: int) -> RecordT:
    """Returns a record restricted to one source, as if the stream had no other sources."""
    cuts_with_source = [(*split_partition_name(cut.name), cut) for cut in record.partitions]
    source_record = replace(
        record,
        partitions=tuple([replace(cut, name=name) for number, name, cut in cuts_with_source if number == source]),
    )
    return (
        replace(source_record, found=source_record.found_of(source), others_found=())
        if isinstance(source_record, Snapshot)
        else source_record
    )


def with_source(record: Record, source: int, source_record: Record) -> Record:
    """Returns a journal record with the partitions and state of one source replaced by those of ``source_record``.

    ``source_record`` describes only that source, like a result of :func:`of_source`.
    """
    others = [cut for cut in record.partitions if split_partition_name(cut.name)[0] != source]
    cuts = [replace(cut, name=partition_name(source, cut.name)) for cut in source_record.partitions]
    record = replace(record, partitions=tuple(sorted([*others, *cuts], key=lambda cut: cut.number) if others else cuts))
    return (
        record.with_found({source: source_record.found})
        if isinstance(record, Snapshot) and isinstance(source_record, Snapshot)
        else record
    )


def encode(record: Record) -> bytes:
    """Returns a record encoded for the journal."""
    return msgspec.msgpack.encode(record)


def decode(data: bytes) -> Record:
    """Returns the record that :func:`encode` encoded as ``data``.

    Raises:
        msgspec.ValidationError: the data is not a valid record.
    """
    record: Record = _DECODER.decode(data)
    return record

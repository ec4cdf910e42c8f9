"""What the journal of a stream says: how far its sources were read in each epoch, and what came out.

The state of a stream is a function of these records and of its input. So a stream that starts again reads up to the
same positions, and its rows are the same bytes.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from mrcore.windowing.times import TIME_MIN

Times = tuple[int, int, int]
"""How far event time has come in a partition: how :attr:`mrcore.kernels.streaming.windows.Clock.state` begins."""


class FutureRows(msgspec.Struct, frozen=True, array_like=True):
    """Rows of a file that were dated too far ahead of the wall clock to move its watermark.

    Attributes:
        file: its inode, and the time of its birth.
        rows: how many.
        least: the least of their times.
        horizon: no other row that was read with them has a later time.
    """

    file: tuple[int, int]
    rows: int
    least: int
    horizon: int


class Skips(msgspec.Struct, frozen=True, array_like=True):
    """The bad rows of a partition; see :mod:`mrcore.streaming.worker.bad_rows`.

    Attributes:
        unreadable: how many rows could not be parsed, in all. They are not among the rows of the cut.
        recent: what a rate counts.
        failed: the records on which functions have failed since the cut before. If something of a record counts, its
            number is inverted (``~``).
        jumps: lines since the cut before that were skipped because of the memory or the clock: the position of each,
            and the offset behind it.
        failed_offsets: of the messages in ``failed``, whose numbers compaction can change. Since version 8.
    """

    unreadable: int
    recent: tuple[int, int, int]
    failed: tuple[int, ...] = ()
    jumps: tuple[tuple[bytes, int], ...] = ()
    failed_offsets: tuple[int, ...] = ()


class PartitionCut(msgspec.Struct, frozen=True, array_like=True):
    """How far a partition was read.

    Attributes:
        name: of the partition, which is the same after a restart.
        number: in the order in which partitions were found.
        position: behind the last row that was read; only its source can interpret it.
        times: how far event time had come.
        rows: how many rows were read in all; of text, how many bytes.
        state: ``waiting``, ``active``, ``idle`` or ``finished``; see :mod:`mrcore.windowing.watermarks`.
        watermark: no row up to this time is expected any more.
        lines: how many lines of text were read in all; None: its rows are no text.
        filtered: the watermark of the rows that a filter has dropped before they met the clock.
        future: the future-dated rows since the cut before, in their order.
        skips: None: no row was ever skipped.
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
        """How many rows or lines were read in all."""
        return self.rows if self.lines is None else self.lines


class Output(msgspec.Struct, frozen=True, array_like=True):
    """The rows that an epoch gave, in a file that is not published yet.

    Attributes:
        end: number of the end of the stream to which they go.
    """

    name: str
    rows: int
    size: int
    check: str
    end: int = 0


class Epoch(msgspec.Struct, frozen=True, array_like=True, tag="epoch"):
    """An epoch whose rows may be published, because all that makes them again is written down.

    Attributes:
        partitions: those that are new, were read since the last epoch, or have another state.
        watermark: of all partitions: the windows that had ended by then were closed.
        is_early: open windows gave rows, too.
        is_last: the stream was drained: no epoch follows.
        counters: totals since the stream began.
        parts: into how many files the rows went; see :class:`mrcore.streaming.epochs.events.Close`.
        tables: for each table of a join, the version with which the epoch's rows were joined.
        latest: pairs of a source's number and the greatest event time that it has read; only if timers need it.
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
        worker: that has written it.
        operator: the name of the one whose state it is. Up to version 5 of the state, it is empty.
        watermark: that of the operator, which may be behind that of the sources.
    """

    file: str
    segment: int
    worker: int = 0
    operator: str = ""
    watermark: int = TIME_MIN


class Layout(msgspec.Struct, frozen=True, array_like=True):
    """Says which worker makes the rows of a key: that belongs to a part, and part P to worker ``P % workers``."""

    parts: int = 1
    workers: int = 1


class Snapshot(msgspec.Struct, frozen=True, array_like=True, tag="snapshot"):
    """The state behind an epoch, so that nothing before it is needed any more.

    Attributes:
        partitions: all but those that have finished and whose watermark does not matter any more.
        next_number: of the next partition that is found.
        runs: the state, in the order in which each worker has written it.
        found: what the sources know of files that they have finished; only they can interpret it.
        kept: files that the ends of the stream go on with.
        layout: of the workers that have written the runs.
        future: the future-dated rows of all epochs, for batch jobs up to a cut.
        tables, latest: as of its :class:`Epoch`.
        others_found: pairs of a number and ``found`` of the sources other than number 0.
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
        """Returns ``found`` of a source."""
        return dict(self.others_found).get(source, b"") if source else self.found

    def with_found(self, found: Mapping[int, bytes]) -> Snapshot:
        """Returns the snapshot with ``found`` of some sources, by their numbers."""
        others = dict(self.others_found) | {number: state for number, state in found.items() if number}
        kept = tuple(sorted([(number, state) for number, state in others.items() if state]))
        return replace(self, found=found.get(0, self.found), others_found=kept)


Record = Epoch | Snapshot
RecordT = TypeVar("RecordT", bound=Record)
_DECODER = msgspec.msgpack.Decoder(Record)


def partition_name(source: int, name: str) -> str:
    """Returns the name that the journal has for a partition of a source. No source's own names begin with a digit."""
    return f"{source}:{name}" if source else name


def split_partition_name(name: str) -> tuple[int, str]:
    """Undoes :func:`partition_name`."""
    if not name[:1].isdigit() or ":" not in name:
        return 0, name
    number, _, own_name = name.partition(":")
    return int(number), own_name


def of_source(record: RecordT, source: int) -> RecordT:
    """Returns a record as it would be if a source were the only one."""
    named = [(*split_partition_name(cut.name), cut) for cut in record.partitions]
    own = replace(
        record, partitions=tuple([replace(cut, name=name) for number, name, cut in named if number == source])
    )
    return replace(own, found=own.found_of(source), others_found=()) if isinstance(own, Snapshot) else own


def with_source(record: Record, source: int, own: Record) -> Record:
    """Returns a record after a change to what :func:`of_source` has returned of it."""
    others = [cut for cut in record.partitions if split_partition_name(cut.name)[0] != source]
    cuts = [replace(cut, name=partition_name(source, cut.name)) for cut in own.partitions]
    record = replace(record, partitions=tuple(sorted([*others, *cuts], key=lambda cut: cut.number) if others else cuts))
    return (
        record.with_found({source: own.found}) if isinstance(record, Snapshot) and isinstance(own, Snapshot) else record
    )


def encode(record: Record) -> bytes:
    """Returns a record as the journal has it."""
    return msgspec.msgpack.encode(record)


def decode(data: bytes) -> Record:
    """Returns what :func:`encode` encoded.

    Raises:
        msgspec.ValidationError: it did not encode this.
    """
    found: Record = _DECODER.decode(data)
    return found

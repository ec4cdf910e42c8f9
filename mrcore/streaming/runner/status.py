"""Builds the status of a stream, for display and for other programs."""

from __future__ import annotations

import contextlib
import os
import time

import msgspec

from mrcore.base.urls import is_url
from mrcore.connectors.files.identity import Position, status_of
from mrcore.connectors.messages.positions import offset_position
from mrcore.errors import InputError, plain_text
from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.storage.job_history.stream_records import RUNNING, read_status
from mrcore.streaming.program import source_name
from mrcore.streaming.runner.meter import OperatorLoad, ProcessLoad, Sample, operators_of
from mrcore.streaming.runner.operator_status import OperatorStatus, graph_of_loop, graph_of_stored, show_time
from mrcore.streaming.runner.state_folder import Checkpoint
from mrcore.streaming.runner.stored import StoredStream, sizes_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.epochs.epoch_records import PartitionCut
    from mrcore.streaming.runner.loop import StreamLoop, StreamProgress
    from mrcore.streaming.runner.stream_sources import StreamSources

PARTITIONS_MAX = 100
"""The maximum number of partitions listed in a status."""


class PartitionStatus(msgspec.Struct, frozen=True):
    """The read progress of a partition.

    Attributes:
        name: its name within its source.
        state: see :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
        rows: the number of rows or lines read.
        watermark: as text; see :func:`mrcore.streaming.runner.operator_status.show_time`.
        path: the file being read, which differs from the partition's name after a rotation.
        offset: the bytes read of that file, or the offset of the next message.
        lag_bytes: the unread bytes of that file; None if it is no longer at its path, or is not a followed file.
        source: the name of the operator that reads it.
        lag_messages: the number of offsets still to read after ``offset``; None for a file, or if the stream is not
            running.
    """

    name: str
    state: str
    rows: int
    watermark: str
    path: str
    offset: int
    lag_bytes: int | None
    source: str = source_name(0)
    lag_messages: int | None = None


class StreamStatus(msgspec.Struct, frozen=True):
    """The status of a stream as of its last epoch.

    Attributes:
        state: ``running``, or how it ended; see :class:`mrcore.storage.job_history.stream_records.StreamRecord`.
        epoch: the number of that epoch; 0 if there was none.
        watermark: windows that end at or before this time have closed.
        counters: totals since the state was created.
        lag_bytes: the lag of all partitions, minus the bytes read since that epoch; None if any lag is unknown.
        partitions: at most ``PARTITIONS_MAX``, starting with those that hold back the watermark.
        partition_count: the total number of partitions.
        pid: the ID of the process that runs the stream; 0 if it is not running.
        epochs, rows: the numbers published by this process.
        rows_in, bytes_in: the numbers read by this process, including input replayed after a crash.
        at: the time of this status, in seconds since 1970.
        state_bytes: the total size of the state's files.
        checkpoint: the last checkpoint; None if there is none or its time is unknown.
        rows_per_s, bytes_per_s, rows_out_per_s, processes: measured over about the last ten seconds.
        operators: the load of each stage in that time.
        series: a sample for about each second of the last two minutes.
        graph: the program's operators, in topological order.
        lag_messages: the lag of all message partitions; None if there are none or the stream is not running.
        outages: the errors of the unavailable servers that the stream is waiting for.
        waits: anything else that has blocked the stream for several seconds without an error.
    """

    state: str
    epoch: int
    watermark: str
    counters: dict[str, int]
    lag_bytes: int | None
    partitions: tuple[PartitionStatus, ...]
    partition_count: int
    pid: int = 0
    epochs: int = 0
    rows: int = 0
    rows_in: int = 0
    bytes_in: int = 0
    at: float = 0.0
    state_bytes: int = 0
    checkpoint: Checkpoint | None = None
    rows_per_s: float = 0.0
    bytes_per_s: float = 0.0
    rows_out_per_s: float = 0.0
    operators: tuple[OperatorLoad, ...] = ()
    processes: tuple[ProcessLoad, ...] = ()
    series: tuple[Sample, ...] = ()
    graph: tuple[OperatorStatus, ...] = ()
    lag_messages: int | None = None
    outages: tuple[str, ...] = ()
    waits: tuple[str, ...] = ()


def status_of_stream(state: str, progress: StreamProgress, sources: StreamSources | None = None) -> StreamStatus:
    """Returns the status for a stream's progress, at the cost of one ``stat`` per input file.

    Pass ``sources`` for a running stream, to include the lag of message partitions.
    """
    cuts = sorted(progress.partitions, key=lambda cut: (cut.state == "finished", cut.watermark, cut.number))
    partitions = [_status_of_partition(cut, None if sources is None else sources.lag(cut)) for cut in cuts]
    message_lags = [partition.lag_messages for partition in partitions if partition.lag_messages is not None]
    lags = [partition.lag_bytes for partition in partitions]
    return StreamStatus(
        state,
        progress.epoch,
        show_time(progress.watermark),
        progress.counters,
        None if None in lags else sum([lag or 0 for lag in lags]),
        tuple(partitions[:PARTITIONS_MAX]),
        len(partitions),
        lag_messages=sum(message_lags) if message_lags else None,
    )


def status_of_loop(loop: StreamLoop) -> StreamStatus:
    """Returns the status of a stream that runs in this process."""
    progress = loop.progress
    status = status_of_stream(RUNNING, progress, loop.source)
    meter = loop.meter
    sizes: dict[bytes, int] = {}
    old = meter.oldest
    now = meter.totals(loop.rows_out)
    (rows_per_s, bytes_per_s, rows_out_per_s) = now.rates_since(old)
    processes = now.processes_since(old)
    # Subtract the bytes read since the last epoch, because an epoch may be long.
    lag = status.lag_bytes and max(0, status.lag_bytes - max(0, now.size - meter.cut_size))
    with contextlib.suppress(OSError):  # out of file descriptors, or the directory was removed
        sizes = sizes_in(loop.state.path)
    return msgspec.structs.replace(
        status,
        pid=os.getpid(),
        epochs=loop.epochs,
        rows=now.rows_out,
        rows_in=now.rows,
        bytes_in=now.size,
        at=time.time(),
        lag_bytes=lag,
        state_bytes=sum(sizes.values()),
        checkpoint=loop.state.checkpoint,
        rows_per_s=rows_per_s,
        bytes_per_s=bytes_per_s,
        rows_out_per_s=rows_out_per_s,
        operators=operators_of(processes),
        processes=processes,
        series=meter.series,
        graph=graph_of_loop(loop, progress, now, sizes),
        outages=tuple(loop.outages.current.values()),
        waits=() if loop.ledger.has_ended else loop.waits,
    )


def status_of_stored(stored: StoredStream) -> StreamStatus:
    """Returns the status of a stream that is not running."""
    checkpoint = published_checkpoint(stored.path, 0 if stored.snapshot is None else stored.snapshot.epoch)
    status = status_of_stream(stored.status, stored.progress)
    sizes = stored.sizes()
    graph = graph_of_stored(stored, sizes)
    return msgspec.structs.replace(
        status, at=time.time(), state_bytes=sum(sizes.values()), checkpoint=checkpoint, graph=graph
    )


def published_checkpoint(state: bytes, epoch: int) -> Checkpoint | None:
    """Returns the timing of the checkpoint of ``epoch`` from an earlier run's status file, or None."""
    status = read_status(state, StreamStatus)
    checkpoint = None if status is None else status.checkpoint
    return checkpoint if checkpoint is not None and checkpoint.epoch == epoch else None


def place_of(cut: PartitionCut) -> tuple[bytes, int]:
    """Returns a partition's current file and byte offset, or else its name and message offset."""
    position = _position_of(cut)
    if position is None:
        message_position = offset_position(cut.position)
        return os.fsencode(
            split_partition_name(cut.name)[1]
        ), 0 if message_position is None else message_position.offset
    return position.path, position.offset


def _status_of_partition(cut: PartitionCut, lag_messages: int | None) -> PartitionStatus:
    path, offset = place_of(cut)
    source, name = split_partition_name(cut.name)
    return PartitionStatus(
        plain_text(name),
        cut.state,
        cut.rows_read,
        show_time(cut.watermark),
        path.decode(errors="backslashreplace"),
        offset,
        0 if cut.state == "finished" else _lag_of(path, _position_of(cut)),
        source_name(source),
        lag_messages,
    )


def _lag_of(path: bytes, position: Position | None) -> int | None:
    """Returns the unread bytes of a followed file, or None if it is remote, missing or replaced."""
    if is_url(path):
        return None
    try:
        file = status_of(path)
    except InputError:
        return None
    if file is None or position is None:
        return file and file.size
    return max(0, file.size - position.offset) if file.key == position.file.key else None


def _position_of(cut: PartitionCut) -> Position | None:
    """Decodes a partition's file position; None if nothing was read yet or it is not a followed file."""
    try:
        return msgspec.msgpack.decode(cut.position, type=Position | None) if cut.position else None
    except msgspec.MsgspecError:
        return None

"""How far a stream is, in words and numbers for people and for other programs."""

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
"""How many partitions a status has."""


class PartitionStatus(msgspec.Struct, frozen=True):
    """How far a partition was read.

    Attributes:
        name: as its source calls it.
        state: see :class:`mrcore.storage.epochs.epoch_records.PartitionCut`.
        rows: how many rows or lines were read.
        watermark: as text; see :func:`mrcore.streaming.runner.operator_status.show_time`.
        path: of the file at work, which has another name than the partition if it was rotated.
        offset: bytes of that file that were read; or the offset of the next message.
        lag_bytes: bytes of it that were not read yet; None: it has gone from its path, or is no followed file.
        source: the name of the operator that reads it.
        lag_messages: of a partition of messages, how many offsets lie behind ``offset``; None: it is a file, or the
            stream does not run.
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
    """How far a stream was at its last epoch.

    Attributes:
        state: ``running``, or how it has ended; see :class:`mrcore.storage.job_history.stream_records.StreamRecord`.
        epoch: number of that epoch; 0: there was none.
        watermark: windows that end up to this time have closed.
        counters: totals since the state began.
        lag_bytes: of all partitions, less what was read since that epoch; None: nobody knows it of one.
        partitions: those that hold up the others first, and at most ``PARTITIONS_MAX``.
        partition_count: how many there are.
        pid: the process that runs it; 0: none does.
        epochs, rows: how many this process has published.
        rows_in, bytes_in: how many it has read, also those that it has read again after a crash.
        at: the time of this status, in seconds since 1970.
        state_bytes: of the files of the state.
        checkpoint: the last snapshot; None: there is none, or nobody knows when it was written.
        rows_per_s, bytes_per_s, rows_out_per_s, processes: of about the last ten seconds.
        operators: the load of each stage in that time.
        series: a sample for about each second of the last two minutes.
        graph: the operators of its program, each behind its inputs.
        lag_messages: of all partitions of messages; None: there are none, or the stream does not run.
        outages: the errors of the servers for which it waits.
        waits: what else has kept it waiting for some seconds, without an error.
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
    """Returns the status of a stream, with its sources if it runs. Cost: a look at each of its files."""
    cuts = sorted(progress.partitions, key=lambda cut: (cut.state == "finished", cut.watermark, cut.number))
    partitions = [_status_of_partition(cut, None if sources is None else sources.lag(cut)) for cut in cuts]
    message_lags = [one.lag_messages for one in partitions if one.lag_messages is not None]
    lags = [one.lag_bytes for one in partitions]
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
    (rows, read, out) = now.rates_since(old)
    processes = now.processes_since(old)
    lag = status.lag_bytes and max(0, status.lag_bytes - max(0, now.size - meter.cut_size))  # an epoch may be long
    with contextlib.suppress(OSError):  # no descriptor is free, or somebody has removed the folder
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
        rows_per_s=rows,
        bytes_per_s=read,
        rows_out_per_s=out,
        operators=operators_of(processes),
        processes=processes,
        series=meter.series,
        graph=graph_of_loop(loop, progress, now, sizes),
        outages=tuple(loop.outages.current.values()),
        waits=() if loop.ledger.has_ended else loop.waits,
    )


def status_of_stored(stored: StoredStream) -> StreamStatus:
    """Returns the status of a stream that does not run."""
    checkpoint = published_checkpoint(stored.path, 0 if stored.snapshot is None else stored.snapshot.epoch)
    status = status_of_stream(stored.status, stored.progress)
    sizes = stored.sizes()
    graph = graph_of_stored(stored, sizes)
    return msgspec.structs.replace(
        status, at=time.time(), state_bytes=sum(sizes.values()), checkpoint=checkpoint, graph=graph
    )


def published_checkpoint(state: bytes, epoch: int) -> Checkpoint | None:
    """Returns what an earlier run has said of the snapshot of this epoch; None: nothing."""
    status = read_status(state, StreamStatus)
    found = None if status is None else status.checkpoint
    return found if found is not None and found.epoch == epoch else None


def place_of(cut: PartitionCut) -> tuple[bytes, int]:
    """Returns the path of the file at which a partition is, and the offset there."""
    position = _position_of(cut)
    if position is None:
        in_log = offset_position(cut.position)
        return os.fsencode(split_partition_name(cut.name)[1]), 0 if in_log is None else in_log.offset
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
    """Returns the position of a partition; None: nothing of it was read, or it is no followed file."""
    try:
        return msgspec.msgpack.decode(cut.position, type=Position | None) if cut.position else None
    except msgspec.MsgspecError:
        return None

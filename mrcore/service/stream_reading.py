"""Builds the API's description of a stream from its record, its last status, and the service's directory for it.

Nothing here contacts a stream or opens its state, except to test its lock. All functions access the disk.
"""

from __future__ import annotations

import collections
import datetime
import os
from typing import Annotated, get_args

import msgspec

from mrcore.errors import plain_text
from mrcore.service.stream_folder import ID, StreamEnd, StreamFolder, StreamOrder, served_ids
from mrcore.service.stream_messages import (
    ALIVE,
    Checkpoint,
    OperatorLoad,
    ProcessLoad,
    Stream,
    StreamDetail,
    StreamOperator,
    StreamPartition,
    StreamSample,
    StreamState,
)
from mrcore.service.stream_states import record_of, state_of
from mrcore.service.times import time_of_record, time_text
from mrcore.storage.job_history.stream_records import RUNNING, StreamRecord, list_records, read_status, stream_id
from mrcore.telemetry.metrics import SERIES_MAX, Metric

BUSY = 0.8
"""A process that is busy for more than this share of the time is its stream's bottleneck."""
_COUNTED = {
    "rows_late": "Rows that came too late for their windows",
    "rows_untimed": "Rows without a readable time",
    "rows_future": "Rows that were dated too far ahead of the clock to move the watermark",
    "records_skipped": "Malformed rows that were skipped",
    "files_lost": "Files that were gone before they were read",
    "tombstones_skipped": "Messages without a value that were skipped",
    "rows_incomplete": "Rows with null in place of a field that their message lacks",
    "gaps_skipped": "Ranges of messages that were gone before they were read",
}
_Time = Annotated[float, msgspec.Meta(ge=0, le=1e11)]
_STATES: dict[str, StreamState] = {state: state for state in get_args(StreamState)}


class _Checkpoint(msgspec.Struct, frozen=True):
    epoch: int
    at: _Time
    seconds: float


class _Sample(msgspec.Struct, frozen=True):
    at: _Time
    rows_per_s: float
    bytes_per_s: float
    rows_out_per_s: float
    lag_bytes: int | None
    lag_messages: int | None = None


class _Brief(msgspec.Struct, frozen=True):
    """The fields of a stream's status file that the list of streams needs."""

    at: _Time
    pid: int
    epoch: int
    watermark: str
    counters: dict[str, int]
    lag_bytes: int | None
    state_bytes: int
    checkpoint: _Checkpoint | None
    rows_per_s: float
    bytes_per_s: float
    rows_out_per_s: float
    operators: list[OperatorLoad]
    processes: list[ProcessLoad]
    graph: list[StreamOperator] = []  # not reported by 0.10.0 and earlier
    lag_messages: int | None = None
    outages: list[str] = []


class _Whole(_Brief, frozen=True, kw_only=True):
    """A stream's full status file, for the detail view."""

    rows: int
    rows_in: int
    bytes_in: int
    series: list[_Sample]
    partitions: list[StreamPartition]
    partition_count: int


def run_id_of(record: StreamRecord | None) -> str:
    """Returns a string that identifies one run of a stream by its PID and start time, or "" without a record."""
    return "" if record is None else f"{record.pid} {record.started}"


def find_stream(identity: str, *, is_whole: bool = True, with_outside: bool = True) -> StreamDetail | None:
    """Returns a stream, or None if it is unknown.

    Args:
        is_whole: if false, only the summary fields are filled.
        with_outside: if false, nothing is shown of a run that the service did not start.
    """
    if not ID.fullmatch(identity):
        return None
    folder = StreamFolder(identity)
    while True:  # retry if a run started or ended between the reads, so that all files describe one run
        is_wanted = folder.is_wanted
        is_alive = folder.is_alive
        order = folder.order()
        state = "" if order is None else order.state
        record = record_of(identity, state)
        end = folder.end()
        if (stream := _stream_of(folder, order, record, end, is_alive=is_alive, is_wanted=is_wanted)) is None:
            return None
        if (folder.is_alive, folder.order(), record_of(identity, state)) == (is_alive, order, record):
            break
    if not with_outside:
        if order is None or not stream.owner:
            return None
        if record is not None and record.pid != folder.pid:  # another run on the same state, which may be a manual one
            stream.output = order.submission.output or ""
            stream.started = order.started
            if run_id_of(record) != order.previous:  # it came after the service's run, so the error is its own
                stream.error = None
            return stream
    status = None if record is None else read_status(os.fsencode(record.state), _Whole if is_whole else _Brief)
    if record is not None and status is not None and status.pid == record.pid:
        _add_status(stream, status)
    return stream


def all_streams(*, with_outside: bool) -> list[Stream]:
    """Returns all streams, running ones first, then newest first. See :func:`find_stream` for ``with_outside``."""
    identities = dict.fromkeys(
        [*served_ids(), *[stream_id(os.fsencode(state_of(record))) for record in list_records()]]
    )
    streams = [find_stream(identity, is_whole=False, with_outside=with_outside) for identity in identities]
    summaries = [brief(stream) for stream in streams if stream is not None]
    return sorted(
        summaries, key=lambda summary: (summary.state in ALIVE, summary.started or "", summary.id), reverse=True
    )


def brief(stream: StreamDetail) -> Stream:
    """Reduces a stream's full description to its summary."""
    return Stream(**{name: getattr(stream, name) for name in Stream.__struct_fields__})


def bundles_of_streams() -> set[str]:
    """Returns the bundles of all streams that are running or can be resumed."""
    streams = [find_stream(identity, is_whole=False) for identity in served_ids()]
    return {
        stream.submission.bundle or ""
        for stream in streams
        if stream and stream.submission and stream.state != "drained"
    }


def metrics_of(streams: list[Stream]) -> list[Metric]:
    """Returns aggregate gauges over all streams, and metrics per stream, operator and partition."""
    counts = collections.Counter([stream.state for stream in streams])
    states = Metric("mrcore_streams", "Streams.", "state")
    for state in _STATES.values():
        states.set(counts[state], state)
    live = [stream for stream in streams if stream.state in ALIVE]
    watermark_lag_s = max([stream.watermark_lag_s or 0.0 for stream in live], default=0.0)
    gauges = (
        ("lag_bytes", "Input that running streams have not read yet.", sum([stream.lag_bytes or 0 for stream in live])),
        (
            "lag_messages",
            "Messages that running streams have not read.",
            sum([stream.lag_messages or 0 for stream in live]),
        ),
        (
            "watermark_lag_seconds",
            "How far the oldest watermark of a running stream is behind the clock.",
            watermark_lag_s,
        ),
        ("late_rows", "Late rows of running streams, over all runs.", sum([stream.late_rows for stream in live])),
        ("state_bytes", "Size of running streams' state on disk.", sum([stream.state_bytes for stream in live])),
        ("busy_ratio", "Utilization of the busiest process.", max([0.0, *[stream.busy for stream in live]])),
    )
    totals = [Metric(f"mrcore_stream_{name}", description).set(value) for name, description, value in gauges]
    per_stream = _per_stream_metrics(streams[:SERIES_MAX])
    return [states, *totals, *per_stream, *_metrics_of_operators(live), *_metrics_of_partitions(live)]


def _per_stream_metrics(streams: list[Stream]) -> list[Metric]:
    def metric(name: str, description: str) -> Metric:
        return Metric(f"mrcore_stream_{name}", description, "stream", "name")

    up = metric("up", "1 if the stream runs.")
    restarts = metric("restarts_total", "Restarts by the service since the last manual start.")
    unread = metric("unread_messages", "Number of offsets that the stream has not read yet, over all partitions.")
    outages = metric("outages", "Unavailable servers that the stream is waiting for.")
    counters = {
        name: metric(f"{name}_total", f"{description}, over all runs.") for name, description in _COUNTED.items()
    }
    for stream in streams:
        up.set(int(stream.state == RUNNING), stream.id, stream.name)
        restarts.set(stream.restarts, stream.id, stream.name)
        outages.set(len(stream.outages), stream.id, stream.name)
        if stream.lag_messages is not None:
            unread.set(stream.lag_messages, stream.id, stream.name)
        for name, counter in counters.items() if stream.updated else ():  # a zero would look like a reset
            counter.set(stream.counters.get(name, 0), stream.id, stream.name)
    return [up, restarts, unread, outages, *counters.values()]


def _metrics_of_partitions(streams: list[Stream]) -> list[Metric]:
    labels = ("stream", "name", "source", "partition")
    offsets = Metric("mrcore_stream_partition_offset", "The offset of the next message that is read.", *labels)
    lags = Metric("mrcore_stream_partition_lag_messages", "Offsets of the partition that were not read yet.", *labels)
    details = filter(None, [find_stream(summary.id) for summary in streams if summary.lag_messages is not None])
    partitions = [
        (stream, partition)
        for stream in details
        for partition in stream.partitions
        if partition.lag_messages is not None
    ]
    for stream, partition in partitions[:SERIES_MAX]:
        offsets.set(partition.offset, stream.id, stream.name, partition.source, partition.name)
        lags.set(partition.lag_messages or 0, stream.id, stream.name, partition.source, partition.name)
    return [offsets, lags]


def _metrics_of_operators(streams: list[Stream]) -> list[Metric]:
    metrics = [
        Metric(f"mrcore_stream_operator_{name}", description, "stream", "name", "operator", "kind")
        for name, description in (
            ("watermark_seconds", "The operator's watermark in seconds since 1970, if event time is UTC."),
            ("state_bytes", "Size of the operator's state."),
            ("rows_in_total", "Rows that the operator has received since the stream was started."),
            ("rows_out_total", "Rows that the operator has emitted since the stream was started."),
            ("silent_seconds", "How long a source has been silent while it holds back other sources; else 0."),
        )
    ]
    operators = [(stream, operator) for stream in streams for operator in stream.graph]
    for stream, operator in operators[:SERIES_MAX]:
        silent_s = (operator.silent_s or 0.0) if operator.kind == "source" else None
        values = _seconds_of(operator.watermark), operator.state_bytes, operator.rows_in, operator.rows_out, silent_s
        for metric, value in zip(metrics, values, strict=True):
            if value is not None:
                metric.set(value, stream.id, stream.name, operator.name, operator.kind)
    return metrics


def _stream_of(
    folder: StreamFolder,
    order: StreamOrder | None,
    record: StreamRecord | None,
    end: StreamEnd | None,
    *,
    is_alive: bool,
    is_wanted: bool,
) -> StreamDetail | None:
    """Derives a stream's state from its start instructions, record, exit file and lock.

    Returns None if the stream has neither instructions nor a record.
    """
    if order is None:
        return None if record is None else _of_record(folder.id, record)
    submission = order.submission
    pid = folder.pid
    owner = order.owner
    has_begun = record is not None and run_id_of(record) != order.previous
    if record is not None and has_begun and not is_alive and record.pid != pid:  # A user has since started it manually.
        stream = _of_record(folder.id, record)
        owner = "" if stream.state in ALIVE else owner  # the submitter may not stop that run
    else:
        output = (submission.output or "") if record is None else plain_text(record.output)
        stream = StreamDetail(
            id=folder.id, state="crashed", name="", state_path=order.state, output=output, started=order.started
        )
        outcome = record.outcome if record is not None and has_begun else ""
        if is_alive and pid is None:  # the other files may still be from the previous run
            stream.state = "starting"
        elif is_alive:
            if outcome or end:
                stream.state = "stopping"
            else:
                stream.state = "running" if has_begun else "starting"
            stream.pid = pid
        elif end is not None:
            stream.state = _STATES.get(end.outcome, "failed")
            stream.error = end.error or None
            stream.traceback = end.traceback
        elif record is not None and outcome:
            stream.state = _STATES.get(outcome, "failed")
            stream.error = plain_text(record.error) or None
        else:
            stream.error = "the stream's process was killed, or has died: see its log"
        if is_wanted and stream.state in ("crashed", "failed") and not (end and end.is_permanent):
            stream.state = "restarting"
        stream.restarts = order.restarts_total
        stream.last_error = order.last_error or None
    stream.name = submission.name or submission.file or submission.verb
    stream.owner = owner
    stream.submission = submission
    stream.command = ["mrcore", *order.words]
    stream.can_start = stream.state not in (*ALIVE, "drained")
    return stream


def _of_record(identity: str, record: StreamRecord) -> StreamDetail:
    """Describes a stream that the service did not start, from its record alone."""
    state = record.outcome or record.status
    path = plain_text(state_of(record))
    return StreamDetail(
        id=identity,
        state=_STATES.get(state, "failed"),
        name=os.path.basename(path.rstrip("/")),
        state_path=path,
        output=plain_text(record.output),
        started=time_of_record(record.started),
        error=plain_text(record.error) or None,
        pid=record.pid if state == RUNNING else None,
    )


def _add_status(stream: StreamDetail, status: _Brief) -> None:
    """Copies the statistics of a status file into ``stream``. Rates and load are set only while it is running."""
    stream.updated = time_text(status.at)
    stream.epoch = status.epoch
    stream.counters = status.counters
    stream.lag_bytes = status.lag_bytes
    stream.state_bytes = status.state_bytes
    stream.watermark = status.watermark
    stream.late_rows = status.counters.get("rows_late", 0)
    stream.graph = [
        msgspec.structs.replace(operator, rows_in_per_s=None, rows_out_per_s=None, silent_s=None)
        for operator in status.graph
    ]
    if (last := status.checkpoint) is not None:
        stream.checkpoint = Checkpoint(last.epoch, time_text(last.at), round(last.seconds, 4))
    if isinstance(status, _Whole):
        stream.rows_in = status.rows_in
        stream.bytes_in = status.bytes_in
        stream.rows_out = status.rows
        stream.partitions = status.partitions
        stream.partition_count = status.partition_count
        if stream.state not in ALIVE:  # the lag is stale, since the topic keeps growing
            stream.partitions = [
                msgspec.structs.replace(partition, lag_messages=None) for partition in status.partitions
            ]
        stream.series = [
            StreamSample(time_text(sample.at), *msgspec.structs.astuple(sample)[1:]) for sample in status.series
        ]
    if stream.state in ALIVE and stream.state != "starting":
        stream.rows_per_s = status.rows_per_s
        stream.bytes_per_s = status.bytes_per_s
        stream.rows_out_per_s = status.rows_out_per_s
        stream.watermark_lag_s = _watermark_lag_s(status)
        stream.operators = status.operators
        stream.processes = status.processes
        stream.graph = status.graph
        stream.lag_messages = status.lag_messages
        stream.outages = status.outages
        waits = [process.shares.get("idle", 0.0) + process.shares.get("blocked", 0.0) for process in status.processes]
        stream.busy = round(max(0.0, 1 - min(waits, default=1.0)), 4)
        if stream.busy > BUSY and status.operators:
            stream.bottleneck = max(status.operators, key=lambda operator: operator.busy).name


def _watermark_lag_s(status: _Brief) -> float | None:
    seconds = _seconds_of(status.watermark)
    return None if seconds is None else round(status.at - seconds, 3)


def _seconds_of(watermark: str) -> float | None:
    """Converts an ISO watermark, read as UTC, to Unix seconds. Returns None if it is not a time."""
    try:
        return datetime.datetime.fromisoformat(watermark).replace(tzinfo=datetime.UTC).timestamp()
    except ValueError:  # no watermark yet, or the stream is drained
        return None

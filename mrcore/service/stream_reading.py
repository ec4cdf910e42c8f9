"""Makes what the API says of a stream out of its record, its last status, and the service's folder for it.

Nothing here asks a stream or opens its state, except for a test of its lock. All functions use the disk.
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
"""A process that works for more than this share of the time limits its stream."""
_COUNTED = {
    "rows_late": "Rows that came too late for their windows",
    "rows_untimed": "Rows without a readable time",
    "rows_future": "Rows that were dated too far ahead of the clock to move the watermark",
    "records_skipped": "Malformed rows that were skipped",
    "files_lost": "Files that were gone before they were read",
    "tombstones_skipped": "Messages without a value that were skipped",
    "gaps_skipped": "Ranges of messages that were gone before they were read",
}
_Time = Annotated[float, msgspec.Meta(ge=0, le=1e11)]
_STATES: dict[str, StreamState] = {one: one for one in get_args(StreamState)}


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
    """What a list needs of the status that a stream writes."""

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
    graph: list[StreamOperator] = []  # a stream of 0.10.0 or earlier tells none
    lag_messages: int | None = None
    outages: list[str] = []


class _Whole(_Brief, frozen=True, kw_only=True):
    rows: int
    rows_in: int
    bytes_in: int
    series: list[_Sample]
    partitions: list[StreamPartition]
    partition_count: int


def mark_of(record: StreamRecord | None) -> str:
    """Returns what tells one run of a stream from another."""
    return "" if record is None else f"{record.pid} {record.started}"


def find_stream(identity: str, *, is_whole: bool = True) -> StreamDetail | None:
    """Returns a stream; None if there is none. Without ``is_whole``, it has only what a list needs."""
    if not ID.fullmatch(identity):
        return None
    folder = StreamFolder(identity)
    while True:  # the files of one run belong together, so no start and no end may lie between them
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
    status = None if record is None else read_status(os.fsencode(record.state), _Whole if is_whole else _Brief)
    if record is not None and status is not None and status.pid == record.pid:
        _add_status(stream, status)
    return stream


def all_streams() -> list[Stream]:
    """Returns all streams: those that run, then the newest first."""
    identities = dict.fromkeys([*served_ids(), *[stream_id(os.fsencode(state_of(one))) for one in list_records()]])
    found = [brief(stream) for one in identities if (stream := find_stream(one, is_whole=False)) is not None]
    return sorted(found, key=lambda one: (one.state in ALIVE, one.started or "", one.id), reverse=True)


def brief(stream: StreamDetail) -> Stream:
    """Returns a stream as a list has it."""
    return Stream(**{name: getattr(stream, name) for name in Stream.__struct_fields__})


def bundles_of_streams() -> set[str]:
    """Returns the bundles of all streams that run, or can go on."""
    streams = [find_stream(one, is_whole=False) for one in served_ids()]
    return {one.submission.bundle or "" for one in streams if one and one.submission and one.state != "drained"}


def metrics_of(streams: list[Stream]) -> list[Metric]:
    """Returns gauges of all streams together, and the metrics of each one."""
    counts = collections.Counter([one.state for one in streams])
    states = Metric("mrcore_streams", "Streams.", "state")
    for state in _STATES.values():
        states.set(counts[state], state)
    live = [one for one in streams if one.state in ALIVE]
    behind = max([one.watermark_lag_s or 0.0 for one in live], default=0.0)
    gauges = (
        ("lag_bytes", "Input that running streams have not read yet.", sum([one.lag_bytes or 0 for one in live])),
        ("lag_messages", "Messages that running streams have not read.", sum([one.lag_messages or 0 for one in live])),
        ("watermark_lag_seconds", "How far the oldest watermark of a running stream is behind the clock.", behind),
        ("late_rows", "Late rows of running streams, over all runs.", sum([one.late_rows for one in live])),
        ("state_bytes", "Size of running streams' state on disk.", sum([one.state_bytes for one in live])),
        ("busy_ratio", "Utilization of the busiest process.", max([0.0, *[one.busy for one in live]])),
    )
    together = [Metric(f"mrcore_stream_{name}", about).set(value) for name, about, value in gauges]
    of_each = _metrics_of_each(streams[:SERIES_MAX])
    return [states, *together, *of_each, *_metrics_of_operators(live), *_metrics_of_partitions(live)]


def _metrics_of_each(streams: list[Stream]) -> list[Metric]:
    def metric(name: str, about: str) -> Metric:
        return Metric(f"mrcore_stream_{name}", about, "stream", "name")

    up = metric("up", "1 if the stream runs.")
    restarts = metric("restarts_total", "Restarts by the service since the last manual start.")
    unread = metric("unread_messages", "Offsets of all its partitions that the stream has not read yet.")
    outages = metric("outages", "Servers for which the stream waits.")
    counters = {name: metric(f"{name}_total", f"{about}, over all runs.") for name, about in _COUNTED.items()}
    for one in streams:
        up.set(int(one.state == RUNNING), one.id, one.name)
        restarts.set(one.restarts, one.id, one.name)
        outages.set(len(one.outages), one.id, one.name)
        if one.lag_messages is not None:
            unread.set(one.lag_messages, one.id, one.name)
        for name, counter in counters.items() if one.updated else ():  # a zero would look like a reset
            counter.set(one.counters.get(name, 0), one.id, one.name)
    return [up, restarts, unread, outages, *counters.values()]


def _metrics_of_partitions(streams: list[Stream]) -> list[Metric]:
    labels = ("stream", "name", "source", "partition")
    offsets = Metric("mrcore_stream_partition_offset", "The offset of the next message that is read.", *labels)
    lags = Metric("mrcore_stream_partition_lag_messages", "Offsets of the partition that were not read yet.", *labels)
    details = filter(None, [find_stream(one.id) for one in streams if one.lag_messages is not None])
    partitions = [(stream, one) for stream in details for one in stream.partitions if one.lag_messages is not None]
    for stream, one in partitions[:SERIES_MAX]:
        offsets.set(one.offset, stream.id, stream.name, one.source, one.name)
        lags.set(one.lag_messages or 0, stream.id, stream.name, one.source, one.name)
    return [offsets, lags]


def _metrics_of_operators(streams: list[Stream]) -> list[Metric]:
    metrics = [
        Metric(f"mrcore_stream_operator_{name}", about, "stream", "name", "operator", "kind")
        for name, about in (
            ("watermark_seconds", "The operator's watermark in seconds since 1970, if event time is UTC."),
            ("state_bytes", "Size of the operator's state."),
            ("rows_in_total", "Rows that the operator has taken since the stream was started."),
            ("rows_out_total", "Rows that the operator has made since the stream was started."),
            ("silent_seconds", "How long a source has been silent while it holds back other sources; else 0."),
        )
    ]
    operators = [(stream, one) for stream in streams for one in stream.graph]
    for stream, one in operators[:SERIES_MAX]:
        silent_s = (one.silent_s or 0.0) if one.kind == "source" else None
        values = _seconds_of(one.watermark), one.state_bytes, one.rows_in, one.rows_out, silent_s
        for metric, value in zip(metrics, values, strict=True):
            if value is not None:
                metric.set(value, stream.id, stream.name, one.name, one.kind)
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
    if order is None:
        return None if record is None else _of_record(folder.id, record)
    new = order.submission
    pid = folder.pid
    owner = order.owner
    has_begun = record is not None and mark_of(record) != order.previous
    if record is not None and has_begun and not is_alive and record.pid != pid:  # somebody has started it by hand since
        stream = _of_record(folder.id, record)
        owner = "" if stream.state in ALIVE else owner  # that run is not the submitter's to end
    else:
        output = (new.output or "") if record is None else plain_text(record.output)
        stream = StreamDetail(
            id=folder.id, state="crashed", name="", state_path=order.state, output=output, started=order.started
        )
        outcome = record.outcome if record is not None and has_begun else ""
        if is_alive and pid is None:  # the other files may still be those of the last run
            stream.state = "starting"
        elif is_alive:
            stream.state = "stopping" if outcome or end else "running" if has_begun else "starting"
            stream.pid = pid
        elif end is not None:
            stream.state = _STATES.get(end.outcome, "failed")
            stream.error = end.error or None
            stream.traceback = end.traceback
        elif record is not None and outcome:
            stream.state = _STATES.get(outcome, "failed")
            stream.error = plain_text(record.error) or None
        else:
            stream.error = "its process was killed, or has died: see its log"
        if is_wanted and stream.state in ("crashed", "failed") and not (end and end.is_permanent):
            stream.state = "restarting"
        stream.restarts = order.restarts_total
        stream.last_error = order.last_error or None
    stream.name = new.name or new.file or new.verb
    stream.owner = owner
    stream.submission = new
    stream.command = ["mrcore", *order.words]
    stream.can_start = stream.state not in (*ALIVE, "drained")
    return stream


def _of_record(identity: str, record: StreamRecord) -> StreamDetail:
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
    stream.updated = time_text(status.at)
    stream.epoch = status.epoch
    stream.counters = status.counters
    stream.lag_bytes = status.lag_bytes
    stream.state_bytes = status.state_bytes
    stream.watermark = status.watermark
    stream.late_rows = status.counters.get("rows_late", 0)
    stream.graph = [
        msgspec.structs.replace(one, rows_in_per_s=None, rows_out_per_s=None, silent_s=None) for one in status.graph
    ]
    if (last := status.checkpoint) is not None:
        stream.checkpoint = Checkpoint(last.epoch, time_text(last.at), round(last.seconds, 4))
    if isinstance(status, _Whole):
        stream.rows_in = status.rows_in
        stream.bytes_in = status.bytes_in
        stream.rows_out = status.rows
        stream.partitions = status.partitions
        stream.partition_count = status.partition_count
        if stream.state not in ALIVE:  # a topic grows meanwhile
            stream.partitions = [msgspec.structs.replace(one, lag_messages=None) for one in status.partitions]
        stream.series = [StreamSample(time_text(one.at), *msgspec.structs.astuple(one)[1:]) for one in status.series]
    if stream.state in ALIVE and stream.state != "starting":
        stream.rows_per_s = status.rows_per_s
        stream.bytes_per_s = status.bytes_per_s
        stream.rows_out_per_s = status.rows_out_per_s
        stream.watermark_lag_s = _behind(status)
        stream.operators = status.operators
        stream.processes = status.processes
        stream.graph = status.graph
        stream.lag_messages = status.lag_messages
        stream.outages = status.outages
        waits = [one.shares.get("idle", 0.0) + one.shares.get("blocked", 0.0) for one in status.processes]
        stream.busy = round(max(0.0, 1 - min(waits, default=1.0)), 4)
        if stream.busy > BUSY and status.operators:
            stream.bottleneck = max(status.operators, key=lambda one: one.busy).name


def _behind(status: _Brief) -> float | None:
    seconds = _seconds_of(status.watermark)
    return None if seconds is None else round(status.at - seconds, 3)


def _seconds_of(watermark: str) -> float | None:
    try:
        return datetime.datetime.fromisoformat(watermark).replace(tzinfo=datetime.UTC).timestamp()
    except ValueError:  # there is none yet, or no more
        return None

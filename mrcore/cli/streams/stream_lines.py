"""What ``mrcore stream`` says of a stream to people: one line while it runs, its status, and what its state holds."""

from __future__ import annotations

import os
import time

from mrcore.cli.printing.tables import clock, table
from mrcore.errors import shown
from mrcore.storage.epochs.dead_letters import path_of_letters
from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.streaming.program import source_name
from mrcore.streaming.runner.operator_status import show_time
from mrcore.streaming.runner.status import place_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from mrcore.storage.epochs.epoch_records import Epoch, PartitionCut, Snapshot
    from mrcore.streaming.runner.operator_status import OperatorStatus
    from mrcore.streaming.runner.status import PartitionStatus, StreamStatus
    from mrcore.streaming.runner.stored import StoredStream

PLACES_SHOWN = 3
"""How many partitions a line of the table of epochs names."""
_WARNINGS = {"rows_late": "late", "rows_untimed": "untimed", "rows_future": "future", "records_skipped": "skipped"}


def counted(count: int, noun: str) -> str:
    """Returns a number with its noun: ``1 row``, ``1,200 rows``."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def progress_text(status: StreamStatus) -> str:
    """Returns one line that says how far a stream is."""
    parts = [f"epoch {status.epoch:,}", counted(status.rows, "row")]
    parts += [f"{status.counters[name]:,} {word}" for name, word in _WARNINGS.items() if status.counters.get(name)]
    parts += [f"{status.lag_bytes / 1e6:,.1f} MB to read"] if status.lag_bytes else []
    parts += [f"{counted(status.lag_messages, 'message')} to read"] if status.lag_messages else []
    parts += [f"waiting for {counted(len(status.outages), 'server')}"] if status.outages else []
    parts += [f"waiting for {shown(cause)}" for cause in status.waits[:1]]
    parts += [f"up to {status.watermark}"] if status.watermark not in ("", "end") else []
    parts += [f"waiting for {shown(one.name)}" for one in status.graph if one.silent_s is not None]
    return ", ".join(parts)


def status_lines(stream: StoredStream, status: StreamStatus) -> list[str]:
    """Returns the lines of ``mrcore stream show``."""
    facts: dict[str, object] = {"error": stream.error} if stream.error else {}
    facts |= {"program": stream.identity.steps, "output": stream.identity.output}
    if status.pid:
        facts["process"] = status.pid
        facts["published"] = f"{counted(status.rows, 'row')} in {counted(status.epochs, 'epoch')} since its start"
        facts["rate"] = (
            f"reads {status.rows_per_s:,.0f} rows/s, {status.bytes_per_s / 1e6:,.1f} MB/s; "
            f"publishes {status.rows_out_per_s:,.0f} rows/s"
        )
    facts |= {"watermark": status.watermark or "-", "lag": lag_text(status)}
    facts["state"] = f"{status.state_bytes:,} B"
    if (last := status.checkpoint) is not None:
        at = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(last.at))
        facts["checkpoint"] = f"epoch {last.epoch:,}, at {at}, took {last.seconds:.3f} s"
    facts |= {name: f"{count:,}" for name, count in status.counters.items()}
    if status.counters.get("records_skipped"):
        facts["dead letters"] = os.fsdecode(path_of_letters(os.fsencode(stream.path)))
    lines = [f"stream {shown(stream.path)}: {status.state}, epoch {status.epoch:,}"]
    lines += [f"  {name:<12}  {shown(str(value))}" for name, value in facts.items()]
    lines += [f"  {'waiting for':<12}  {shown(cause)}" for cause in (*status.outages, *status.waits)]
    if status.graph:
        lines += ["", *_graph_lines(status.graph, is_running=bool(status.pid)), *_silence_lines(stream, status)]
    if status.operators:
        loads = [(one.name, f"{one.busy:.0%}", f"{one.backpressure:.0%}") for one in status.operators]
        lines += ["", *table(("stage", "busy", "backpressure"), loads)]
    if status.partitions:
        head = ("source", "partition", "state", "watermark", "rows", "offset", "lag")
        rows = [
            (
                one.source,
                shown(one.name),
                one.state,
                one.watermark or "-",
                f"{one.rows:,}",
                f"{one.offset:,}",
                lag_text(one),
            )
            for one in status.partitions
        ]
        first = 0 if len(stream.identity.sources) > 1 else 1
        lines += ["", *table(head[first:], [row[first:] for row in rows])]
    left_out = status.partition_count - len(status.partitions)
    return lines + ([f"and {left_out:,} more, which are further ahead"] if left_out else [])


def lag_text(status: StreamStatus | PartitionStatus) -> str:
    """Returns how much a stream or a partition has not read yet."""
    return _bytes(status.lag_bytes) if status.lag_messages is None else counted(status.lag_messages, "message")


def _graph_lines(graph: tuple[OperatorStatus, ...], *, is_running: bool) -> list[str]:
    columns = {
        "operator": [shown(one.name) for one in graph],
        "kind": [one.kind for one in graph],
        "watermark": [one.watermark or "-" for one in graph],
        "state": [_bytes(one.state_bytes) for one in graph],
    }
    if is_running:
        columns["rows in"] = [_number(one.rows_in) for one in graph]
        columns["rows out"] = [_number(one.rows_out) for one in graph]
        columns["in/s"] = [_number(one.rows_in_per_s) for one in graph]
        columns["out/s"] = [_number(one.rows_out_per_s) for one in graph]
    for name in list(columns)[3:]:  # table() takes a column with a unit or a dash for text
        width = max(map(len, [name, *columns[name]]))
        columns[name.rjust(width)] = [cell.rjust(width) for cell in columns.pop(name)]
    columns["inputs"] = [", ".join(map(shown, one.inputs)) for one in graph]
    return table(list(columns), list(zip(*columns.values(), strict=True)))


def _silence_lines(stream: StoredStream, status: StreamStatus) -> list[str]:
    paths = {source_name(number): paths for number, paths in stream.identity.paths.items()}
    return [
        f"{one.name} ({shown(paths[one.name][0])}) has been silent for {clock(one.silent_s)}, and holds back the "
        "watermark: with_time(..., exclude_idle=) lets the stream go on without it"
        for one in status.graph
        if one.silent_s is not None
    ]


def _number(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:.1f}" if 0 < value < 1 else f"{value:,.0f}"


def _bytes(size: int | None) -> str:
    return "-" if size is None else f"{size:,} B"


# ---- what the state holds -------------------------------------------------------------------


def describe(stream: StoredStream) -> dict[str, Any]:
    """Returns what the state of a stream holds, as ``--json`` prints it."""
    identity = stream.identity
    sizes = stream.sizes()
    return {
        "state": stream.path,
        "status": stream.status,
        "id": identity.id,
        "program": identity.steps,
        "inputs": identity.inputs,
        "output": identity.output,
        "files": len(sizes),
        "bytes": sum(sizes.values()),
        "snapshot": None if stream.snapshot is None else _snapshot(stream.snapshot),
        "epochs": [_epoch(one) for one in stream.epochs],
    }


def _snapshot(snapshot: Snapshot) -> dict[str, Any]:
    return _cut(snapshot) | {"runs": len({run.file for run in snapshot.runs})}


def _epoch(epoch: Epoch) -> dict[str, Any]:
    outputs = [
        {"name": one.name, "end": one.end, "rows": one.rows, "bytes": one.size, "xxh3": one.check}
        for one in epoch.outputs
    ]
    return _cut(epoch) | {"rows": sum([one.rows for one in epoch.outputs]), "outputs": outputs}


def _cut(record: Epoch | Snapshot) -> dict[str, Any]:
    return {
        "epoch": record.epoch,
        "watermark": show_time(record.watermark),
        "counters": dict(record.counters),
        "partitions": [_partition(cut) for cut in record.partitions],
    }


def _partition(cut: PartitionCut) -> dict[str, Any]:
    source, name = split_partition_name(cut.name)
    path, offset = place_of(cut)
    return {
        "name": name,
        "source": source_name(source),
        "path": path,
        "offset": offset,
        "rows": cut.rows_read,
        "state": cut.state,
    }


def state_lines(about: dict[str, Any]) -> list[str]:
    """Returns what :func:`describe` found as lines of text."""
    snapshot = about["snapshot"]
    epochs = about["epochs"]
    lines = [f"stream {shown(about['state'])}: {about['status']}"]
    lines += [f"  {name:<10}  {shown(str(about[name]))}" for name in ("program", "output")]
    lines += [f"  {'input':<10}  {shown(path)}" for path in about["inputs"]]
    lines += [f"  {'files':<10}  {about['files']:,}, {about['bytes']:,} bytes"]
    if snapshot is None:
        lines += [f"  {'snapshot':<10}  none yet"]
    else:
        what = f"epoch {snapshot['epoch']:,}, up to {snapshot['watermark'] or '-'}, {counted(snapshot['runs'], 'file')}"
        lines += [f"  {'snapshot':<10}  {what}, {_places(snapshot)}"]
    if epochs:
        rows = [(str(one["epoch"]), one["watermark"] or "-", f"{one['rows']:,}", _places(one)) for one in epochs]
        lines += ["", *table(("epoch", "watermark", "rows", "positions"), rows)]
    return lines


def _places(cut: dict[str, Any]) -> str:
    """Returns how far the partitions of a cut were read."""
    places = [f"{shown(one['path'])}:{one['offset']}" for one in cut["partitions"]]
    more = len(places) - PLACES_SHOWN
    return " ".join(places[:PLACES_SHOWN]) + (f" and {more:,} more" if more > 0 else "")

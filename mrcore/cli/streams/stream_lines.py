"""Formats the output of ``mrcore stream``: the progress line, the status page and the stored state."""

from __future__ import annotations

import os
import time

from mrcore.cli.printing.tables import format_elapsed, table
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

OFFSETS_SHOWN = 3
"""The maximum number of partitions listed in a row of the epoch table."""
_WARNINGS = {"rows_late": "late", "rows_untimed": "untimed", "rows_future": "future", "records_skipped": "skipped"}


def counted(count: int, noun: str) -> str:
    """Returns a number with its noun: ``1 row``, ``1,200 rows``."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def progress_text(status: StreamStatus) -> str:
    """Returns a one-line summary of a stream's progress."""
    parts = [f"epoch {status.epoch:,}", counted(status.rows, "row")]
    parts += [f"{status.counters[name]:,} {word}" for name, word in _WARNINGS.items() if status.counters.get(name)]
    parts += [f"{status.lag_bytes / 1e6:,.1f} MB to read"] if status.lag_bytes else []
    parts += [f"{counted(status.lag_messages, 'message')} to read"] if status.lag_messages else []
    parts += [f"waiting for {counted(len(status.outages), 'server')}"] if status.outages else []
    parts += [f"waiting for {shown(cause)}" for cause in status.waits[:1]]
    parts += [f"up to {status.watermark}"] if status.watermark not in ("", "end") else []
    parts += [f"waiting for {shown(operator.name)}" for operator in status.graph if operator.silent_s is not None]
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
        checkpoint_time = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(last.at))
        facts["checkpoint"] = f"epoch {last.epoch:,}, at {checkpoint_time}, took {last.seconds:.3f} s"
    facts |= {name: f"{count:,}" for name, count in status.counters.items()}
    if status.counters.get("records_skipped"):
        facts["dead letters"] = os.fsdecode(path_of_letters(os.fsencode(stream.path)))
    lines = [f"stream {shown(stream.path)}: {status.state}, epoch {status.epoch:,}"]
    lines += [f"  {name:<12}  {shown(str(value))}" for name, value in facts.items()]
    lines += [f"  {'waiting for':<12}  {shown(cause)}" for cause in (*status.outages, *status.waits)]
    if status.graph:
        lines += ["", *_graph_lines(status.graph, is_running=bool(status.pid)), *_silence_lines(stream, status)]
    if status.operators:
        loads = [(stage.name, f"{stage.busy:.0%}", f"{stage.backpressure:.0%}") for stage in status.operators]
        lines += ["", *table(("stage", "busy", "backpressure"), loads)]
    if status.partitions:
        headers = ("source", "partition", "state", "watermark", "rows", "offset", "lag")
        rows = [
            (
                partition.source,
                shown(partition.name),
                partition.state,
                partition.watermark or "-",
                f"{partition.rows:,}",
                f"{partition.offset:,}",
                lag_text(partition),
            )
            for partition in status.partitions
        ]
        first_column = 0 if len(stream.identity.sources) > 1 else 1
        lines += ["", *table(headers[first_column:], [row[first_column:] for row in rows])]
    omitted_count = status.partition_count - len(status.partitions)
    return lines + ([f"and {omitted_count:,} more, which are further ahead"] if omitted_count else [])


def lag_text(status: StreamStatus | PartitionStatus) -> str:
    """Formats the unread input of a stream or a partition, in messages if known and otherwise in bytes."""
    return _bytes(status.lag_bytes) if status.lag_messages is None else counted(status.lag_messages, "message")


def _graph_lines(graph: tuple[OperatorStatus, ...], *, is_running: bool) -> list[str]:
    """Returns a table of a stream's operators, with row counts and rates if the stream is running."""
    columns = {
        "operator": [shown(operator.name) for operator in graph],
        "kind": [operator.kind for operator in graph],
        "watermark": [operator.watermark or "-" for operator in graph],
        "state": [_bytes(operator.state_bytes) for operator in graph],
    }
    if is_running:
        columns["rows in"] = [_number(operator.rows_in) for operator in graph]
        columns["rows out"] = [_number(operator.rows_out) for operator in graph]
        columns["in/s"] = [_number(operator.rows_in_per_s) for operator in graph]
        columns["out/s"] = [_number(operator.rows_out_per_s) for operator in graph]
    for name in list(columns)[3:]:  # right-align here: table() treats a column with units or dashes as text
        width = max(map(len, [name, *columns[name]]))
        columns[name.rjust(width)] = [cell.rjust(width) for cell in columns.pop(name)]
    columns["inputs"] = [", ".join(map(shown, operator.inputs)) for operator in graph]
    return table(list(columns), list(zip(*columns.values(), strict=True)))


def _silence_lines(stream: StoredStream, status: StreamStatus) -> list[str]:
    """Returns a warning for each idle source that holds back the watermark."""
    paths = {source_name(number): paths for number, paths in stream.identity.paths.items()}
    return [
        f"{node.name} ({shown(paths[node.name][0])}) has been silent for {format_elapsed(node.silent_s)}, and holds "
        "back the watermark: with_time(..., exclude_idle=) lets the stream continue without it"
        for node in status.graph
        if node.silent_s is not None
    ]


def _number(value: float | None) -> str:
    """Formats a count or a rate, with one decimal if it is between 0 and 1, and "-" for None."""
    if value is None:
        return "-"
    return f"{value:.1f}" if 0 < value < 1 else f"{value:,.0f}"


def _bytes(size: int | None) -> str:
    return "-" if size is None else f"{size:,} B"


# ---- the stored state ------------------------------------------------------------------------


def describe(stream: StoredStream) -> dict[str, Any]:
    """Returns a description of a stream's stored state, as ``stream inspect --json`` prints it."""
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
        "epochs": [_epoch(epoch) for epoch in stream.epochs],
    }


def _snapshot(snapshot: Snapshot) -> dict[str, Any]:
    """Describes a checkpoint: its position in the stream, and how many files (sorted runs) hold its state."""
    return _cut(snapshot) | {"runs": len({run.file for run in snapshot.runs})}


def _epoch(epoch: Epoch) -> dict[str, Any]:
    """Describes an epoch: its position in the stream and its output files."""
    outputs = [
        {"name": output.name, "end": output.end, "rows": output.rows, "bytes": output.size, "xxh3": output.check}
        for output in epoch.outputs
    ]
    return _cut(epoch) | {"rows": sum([output.rows for output in epoch.outputs]), "outputs": outputs}


def _cut(record: Epoch | Snapshot) -> dict[str, Any]:
    """Returns the epoch number, watermark, counters and source offsets of an epoch or a checkpoint."""
    return {
        "epoch": record.epoch,
        "watermark": show_time(record.watermark),
        "counters": dict(record.counters),
        "partitions": [_partition(cut) for cut in record.partitions],
    }


def _partition(cut: PartitionCut) -> dict[str, Any]:
    """Describes how far one input partition has been read."""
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


def state_lines(details: dict[str, Any]) -> list[str]:
    """Formats the result of :func:`describe` as lines of text."""
    snapshot = details["snapshot"]
    epochs = details["epochs"]
    lines = [f"stream {shown(details['state'])}: {details['status']}"]
    lines += [f"  {name:<10}  {shown(str(details[name]))}" for name in ("program", "output")]
    lines += [f"  {'input':<10}  {shown(path)}" for path in details["inputs"]]
    lines += [f"  {'files':<10}  {details['files']:,}, {details['bytes']:,} bytes"]
    if snapshot is None:
        lines += [f"  {'snapshot':<10}  none yet"]
    else:
        summary = (
            f"epoch {snapshot['epoch']:,}, up to {snapshot['watermark'] or '-'}, {counted(snapshot['runs'], 'file')}"
        )
        lines += [f"  {'snapshot':<10}  {summary}, {_format_offsets(snapshot)}"]
    if epochs:
        rows = [
            (str(epoch["epoch"]), epoch["watermark"] or "-", f"{epoch['rows']:,}", _format_offsets(epoch))
            for epoch in epochs
        ]
        lines += ["", *table(("epoch", "watermark", "rows", "positions"), rows)]
    return lines


def _format_offsets(cut: dict[str, Any]) -> str:
    """Formats the source offsets of the first few partitions as ``path:offset``."""
    offsets = [f"{shown(partition['path'])}:{partition['offset']}" for partition in cut["partitions"]]
    omitted_count = len(offsets) - OFFSETS_SHOWN
    return " ".join(offsets[:OFFSETS_SHOWN]) + (f" and {omitted_count:,} more" if omitted_count > 0 else "")

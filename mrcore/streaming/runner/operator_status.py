"""The watermark, the state size and the rates of each operator of a stream."""

from __future__ import annotations

import collections
import datetime
import os

import msgspec
from msgspec.structs import replace

from mrcore.engine.operators.row_spec import Lookup
from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.streaming.program import Aggregate, Functions, Keyed, Sink, Source, source_name
from mrcore.streaming.runner.stored import RUNS
from mrcore.streaming.state.table_files import TABLES, table_path
from mrcore.windowing.times import TIME_MAX, TIME_MIN, add

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.storage.epochs.epoch_records import Snapshot
    from mrcore.streaming.epochs.source_marks import SourceProgress
    from mrcore.streaming.program import OperatorSpec, Program
    from mrcore.streaming.runner.loop import StreamLoop, StreamProgress
    from mrcore.streaming.runner.meter import Totals
    from mrcore.streaming.runner.stored import StoredStream

TABLE = "table"
_BEGINNING = datetime.datetime(1970, 1, 1)


class OperatorStatus(msgspec.Struct, frozen=True):
    """The status of an operator or a join's table, as of the last epoch.

    Stateless steps are counted as part of the next operator downstream.

    Attributes:
        kind: ``source``, ``table``, ``window``, ``changes``, ``process``, ``join``, ``join_asof``, ``sort``,
            ``aggregate`` or ``sink``.
        inputs: the names of its upstream operators and tables.
        watermark: the event time up to which it has received all rows; see :func:`show_time`.
        state_bytes: the current state size for a running ``process`` or join by time, and otherwise the size of its
            files in the last checkpoint. None if it is stateless or there is no checkpoint yet.
        rows_in, rows_out: totals since the process started. These and the rates are None for a table, or if the stream
            is not running.
        rows_in_per_s, rows_out_per_s: rates over about the last ten seconds, or the last epoch if that was longer.
        silent_s: how long this source has been silent, if it holds back the watermark of other sources.
    """

    name: str
    kind: str
    inputs: tuple[str, ...] = ()
    watermark: str = ""
    state_bytes: int | None = None
    rows_in: int | None = None
    rows_out: int | None = None
    rows_in_per_s: float | None = None
    rows_out_per_s: float | None = None
    silent_s: float | None = None


def graph_of_stored(stored: StoredStream, sizes: Mapping[bytes, int]) -> tuple[OperatorStatus, ...]:
    """Returns the status of each operator of a stopped stream, given the sizes of its state files."""
    return tuple(_graph(stored.identity.program, stored.progress, (), stored.snapshot, sizes))


def graph_of_loop(
    loop: StreamLoop, progress: StreamProgress, now: Totals, sizes: Mapping[bytes, int]
) -> tuple[OperatorStatus, ...]:
    """Returns the status of each operator of a stream running in this process. Any thread may call this."""
    sources = loop.source_progress
    silent = () if progress.watermark == TIME_MAX else loop.silent_sources
    silences = {source_name(source.number): round(source.silence_us / 1e6, 1) for source in silent}
    rates = loop.meter.operator_rates(now)
    state_bytes = collections.Counter[str]()
    for worker_sizes in loop.meter.state_sizes.values():
        state_bytes.update(worker_sizes)

    def with_counts(operator: OperatorStatus) -> OperatorStatus:
        name = operator.name
        rows_in, rows_out = now.flows.get(name, (0, 0))
        rate_in, rate_out = rates.get(name, (0.0, 0.0))
        return replace(
            operator,
            state_bytes=state_bytes.get(name, operator.state_bytes),
            rows_in=rows_in,
            rows_out=rows_out,
            rows_in_per_s=rate_in,
            rows_out_per_s=rate_out,
            silent_s=silences.get(name),
        )

    graph = _graph(loop.state.program, progress, sources, loop.state.settled_snapshot, sizes)
    return tuple([operator if operator.kind == TABLE else with_counts(operator) for operator in graph])


def show_time(us: int) -> str:
    """Formats an event time as in the rows of windows: ISO 8601, "" for ``TIME_MIN``, or "end" for ``TIME_MAX``."""
    if us == TIME_MIN:
        return ""
    if us == TIME_MAX:
        return "end"
    try:
        return (_BEGINNING + datetime.timedelta(microseconds=us)).isoformat()
    except OverflowError:  # a watermark may be slightly before year 1
        return datetime.datetime.min.isoformat()


def _graph(
    program: Program,
    progress: StreamProgress,
    sources: Sequence[SourceProgress],
    snapshot: Snapshot | None,
    sizes: Mapping[bytes, int],
) -> list[OperatorStatus]:
    """Returns the status of each operator in topological order, without row counts and rates."""
    checkpointed = _checkpoint_sizes(program, snapshot, sizes)
    versions = dict(enumerate(() if snapshot is None else snapshot.tables))
    graph = []
    for lookup in program.lookups:
        size = sizes.get(table_path(TABLES, versions[lookup.side])) if lookup.side in versions else None
        graph.append(OperatorStatus(_table_name(lookup), TABLE, state_bytes=size))
    for operator in program.operators:
        if isinstance(operator, Functions):
            continue
        watermark = progress.watermark
        if isinstance(operator, Source) and len(program.sources) > 1 and watermark != TIME_MAX:
            watermark = _source_watermark(operator.number, progress, sources)
        elif watermark not in (TIME_MIN, TIME_MAX):
            watermark = add(watermark, -program.delays[operator.name])
        inputs = tuple(dict.fromkeys(_inputs_of(program, operator)))
        size = checkpointed.get(operator.name)
        graph.append(OperatorStatus(operator.name, _kind_of(operator), inputs, show_time(watermark), size))
    return graph


def _checkpoint_sizes(program: Program, snapshot: Snapshot | None, sizes: Mapping[bytes, int]) -> dict[str, int]:
    """Returns the bytes of each stateful operator in a checkpoint. A source's state is the ids of ``distinct``."""
    if snapshot is None or not snapshot.epoch:
        return {}
    totals = collections.Counter[str]()
    files = dict.fromkeys([(run.operator, run.file) for run in snapshot.runs])  # a file may hold several runs
    for name, file in files:
        totals[name] += sizes.get(os.fsencode(os.path.join(RUNS, file)), 0)
    id_sizes = {source.name: totals[source.ids_name] for source in program.sources if program.clock_of_ids(source)}
    return id_sizes | {operator.name: totals[operator.name] for operator in program.stateful}


def _source_watermark(number: int, progress: StreamProgress, sources: Sequence[SourceProgress]) -> int:
    """Returns the watermark of source ``number``, computed from its partitions if ``sources`` lacks it."""
    for source in sources:
        if source.number == number:
            return source.watermark
    cuts = [cut for cut in progress.partitions if split_partition_name(cut.name)[0] == number]
    active_watermarks = [cut.watermark for cut in cuts if cut.state not in ("idle", "finished")]
    return min(active_watermarks) if active_watermarks else max([cut.watermark for cut in cuts], default=TIME_MIN)


def _inputs_of(program: Program, operator: OperatorSpec) -> list[str]:
    """Returns the names of an operator's upstream operators and tables, skipping over stateless functions."""
    names = []
    for operator_input in operator.inputs:
        origin = program.named[operator_input.origin]
        names += _inputs_of(program, origin) if isinstance(origin, Functions) else [origin.name]
        names += [_table_name(step) for step in operator_input.steps if isinstance(step, Lookup)]
    return names


def _table_name(lookup: Lookup) -> str:
    return f"{TABLE} {lookup.side + 1}" if lookup.side else TABLE


def _kind_of(operator: OperatorSpec) -> str:
    if isinstance(operator, Keyed):
        return operator.step.method
    if isinstance(operator, Aggregate):
        return "changes" if operator.windows is None else "window"
    if isinstance(operator, Source):
        return "source"
    return "sink" if isinstance(operator, Sink) else "aggregate"

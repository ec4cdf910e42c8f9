"""Describes how a graph will be run on this machine, as the text that ``--dry-run`` and ``explain()`` print."""

from __future__ import annotations

from mrcore.base.config import show_size
from mrcore.kernels.values.cell_types import logical_type
from mrcore.plan.physical.fusion import scanned
from mrcore.plan.physical.outputs import Number, Runs, Top
from mrcore.plan.physical.reducers import Count, HadoopStreaming, Index, MultiPass, OwnTasks
from mrcore.plan.physical.scans import Documents, Objects, Shuffled, Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.physical.parquet_scans import ParquetScan
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


def show_sizing(graph: StageGraph, sizing: Sizing, *, is_elsewhere: bool = False) -> str:
    """Returns lines of text about inputs and tasks, workers, memory and intermediate files.

    Args:
        is_elsewhere: whether the job runs on a cluster, whose workers have their own number and memory.
    """
    lines = [*_show_inputs(graph, sizing)]
    for index, stage in enumerate(graph.stages):
        if isinstance(stage.reducer, OwnTasks):
            lines += stage.reducer.dry_run()
        elif stage.is_fused:
            lines += _show_fused(graph, index, sizing)
    here = f"{sizing.workers or 'none: in this process'}"
    there = f"those of the cluster; the tasks above assume {sizing.slots}"
    lines.append(f"workers    {there if is_elsewhere else here}")
    beside = "" if sizing.tmp_estimate is not None else " plus what user functions hold"
    lines.append(
        f"memory     at most {show_size(sizing.memory)}{beside}, {show_size(sizing.share)} per task; the minimum is "
        f"{show_size(sizing.memory_least)}"
    )
    limit = "no limit" if sizing.tmp_limit is None else f"limit {show_size(sizing.tmp_limit)}"
    most = "intermediate files of unknown size"
    if sizing.tmp_estimate is not None:
        unknown = " plus those for streams" if sizing.has_streams else ""
        bound = "about" if any(isinstance(stage.reducer, MultiPass) for stage in graph.stages) else "at most"
        most = f"{bound} {show_size(sizing.tmp_estimate)} of intermediate files{unknown}"
    lines.append(f"tmp        {most}, {limit}")
    return "\n".join(lines)


def _show_inputs(graph: StageGraph, sizing: Sizing) -> list[str]:
    lines = []
    ranges = [source.messages for source in sizing.inputs if source.messages is not None]
    message_bytes = sum([one.size for one in ranges])
    streams = sum(source.is_stream for source in sizing.inputs)
    files = len(sizing.inputs) - streams - len(ranges)
    if sizing.splits and (files or streams or not ranges):
        more = f", {streams} stream{'s' if streams != 1 else ''}" if streams else ""
        file_bytes = sizing.input_bytes - message_bytes
        lines.append(f"input      {files:,} file{'s' if files != 1 else ''}, {file_bytes:,} bytes{more}")
    if ranges:
        offsets = sum([one.end - one.start for one in ranges])
        partitions = f"{len(ranges):,} partition{'s' if len(ranges) != 1 else ''}"
        lines.append(f"input      {partitions}, {offsets:,} offsets, about {message_bytes:,} bytes")
    items = [source.read for stage in graph.stages for source in stage.sources if isinstance(source.read, Objects)]
    lines += [f"input      {len(read.items):,} in-memory items" for read in items]
    for (index, number), splits in sizing.splits.items():
        bound = "about" if splits.is_equal else "at most"
        size = f"{bound} {splits.split_bytes:,} bytes each" if splits.split_bytes else "one per file"
        source = graph.stages[index].sources[number]
        map_output = _show_made(graph.stages[index])
        what = "documents" if isinstance(source.read, Documents) else _show_files(source) + map_output
        lines.append(f"map        {_tasks(len(splits.tasks))}, {size}: {what}")
        if splits.scan is not None:
            lines.append(f"scan       {_show_scan(splits.scan, len(splits.inputs))}")
    return lines


def _show_scan(scan: ParquetScan, files: int) -> str:
    if not scan.by_pyarrow:
        return "native Parquet"
    some = f" for {scan.by_pyarrow:,} of {files:,} files, native for the rest" if scan.by_pyarrow < files else ""
    return f"pyarrow{some}: {scan.reason}"


def _show_files(source: Source) -> str:
    read = source.read
    if isinstance(read, Text):
        return _show_keys(read.keys) + ("" if read.column is None else f" of column {read.column.name}")
    columns = [f"{column.name} {logical_type(column.type)}" for column in scanned(source).columns]
    return f"rows of {', '.join(columns) or 'no column'}"


def _show_made(stage: Stage) -> str:
    if not stage.is_fused or isinstance(stage.reducer, HadoopStreaming):
        return ""
    if stage.grouping is not None:
        return ", grouped"
    if stage.line_order is not None:
        return ", partitioned"
    if stage.exchange is None:
        return ", only their number"
    if stage.is_sketched:
        return ", sketched (HyperLogLog)"
    return ", with the files they are in" if isinstance(stage.reducer, Index) else ", counted"


def _show_fused(graph: StageGraph, index: int, sizing: Sizing) -> list[str]:
    stage = graph.stages[index]
    if stage.is_sketched:
        return []
    assert stage.exchange is not None
    partitions = sizing.partitions[index]
    how = "by key range" if stage.exchange.by == "range" else "by key hash"
    has_buckets = _has_group_buckets(graph, stage)
    runs = "buckets" if has_buckets else "sorted runs"
    shuffle = [f"shuffle    {partitions:,} partition{'s' if partitions != 1 else ''} {how}: {runs} on disk"]
    if isinstance(stage.emit, Runs):
        return shuffle
    is_shuffled = isinstance(stage.sources[0].read, Shuffled)
    tasks = _tasks(partitions)
    if stage.grouping is not None and sizing.slots > partitions:  # large partitions are divided into key ranges
        tasks = f"{partitions:,} to {_tasks(partitions * -(-sizing.slots // partitions))}"
    work = "sort buckets, fold states" if has_buckets else _show_reduce(stage)
    return [*([] if is_shuffled else shuffle), f"reduce     {tasks}: {work}"]


def _has_group_buckets(graph: StageGraph, stage: Stage) -> bool:
    if stage.grouping is None:
        return False
    from mrcore.engine.rows.group_layout import is_distributed, overlap_of

    read = stage.sources[0].read
    if isinstance(read, Shuffled):  # the reduce tasks of an earlier stage write the runs
        writer = graph.stages[read.stage]
        if writer.grouping is not None:  # which find sessions
            return False
        assert writer.lines is not None and writer.lines.grouped is not None
        steps = writer.lines.grouped.steps
    else:
        steps = stage.sources[0].leading_steps
    return is_distributed(stage.grouping, overlap_of(steps, stage.grouping))


def _show_keys(keys: KeyExtraction) -> str:
    if keys.tokenizer == "lines":
        return "lines" + (" (lower)" if keys.lower else "")
    about = f"({keys.tokenizer}{', lower' if keys.lower else ''}{', without stop words' if keys.stop_words else ''})"
    if not keys.ngrams and not keys.cross_lines:
        return f"words {about}"
    sizes = f"{keys.n_min}" if keys.n_min == keys.n_max else f"{keys.n_min}-{keys.n_max}"
    return f"{sizes}-grams {about}{', across lines' if keys.cross_lines else ''}"


def _tasks(count: int) -> str:
    return f"{count:,} task{'s' if count != 1 else ''}"


def _show_reduce(stage: Stage) -> str:
    if isinstance(stage.emit, Number):
        return "merge, count keys"
    if stage.line_order is not None:
        keys = " ".join([f"-k{key}" for key in stage.line_order.keys]) or "whole lines"
        return f"sort by {keys}{', drop duplicates' if stage.line_order.unique else ''}"
    if stage.grouping is not None:
        return "merge, find sessions" if stage.grouping.is_of_pieces else "merge, fold states"
    if isinstance(stage.reducer, Index):
        return "merge, join lists of files"
    if isinstance(stage.emit, Top):
        return f"merge, add, top {stage.emit.limit}"
    least = stage.reducer.least if isinstance(stage.reducer, Count) else 1
    return f"merge, add, {f'count >= {least}' if least > 1 else 'all'}"

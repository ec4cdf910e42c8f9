"""Decides how a stage graph runs on this machine: splits, partitions, workers and memory, from names and sizes alone.

Everything that determines the bytes of the result, namely the number of part files and which keys each holds, depends
only on the inputs and the plan. Workers and memory depend on the machine and the user's options. The number of tasks
depends on the workers, except where it would affect the result (:mod:`mrcore.stages.operators.task_bounds`).

The memory budget is divided before the job starts. The driver's list of inputs is subtracted first. Each worker gets an
equal share of the rest, and runs one task at a time within it. A job that cannot run in these shares is rejected here,
with an error that names the smallest sufficient budget.
"""

from __future__ import annotations

from mrcore import resources
from mrcore.base import config
from mrcore.base.tuples import NamedTuple
from mrcore.engine.minimum_memory import (
    UPLOAD_BYTES,
    with_read_ahead,
)
from mrcore.errors import BudgetError, UsageError, shown
from mrcore.formats.codecs.compressed import large_window
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.registry import ARROW_MEMORY, SCAN_BYTES_MIN, SCAN_SHARE
from mrcore.formats.row_form import Columnar
from mrcore.plan.key_checks import check_keys
from mrcore.plan.options import (
    COUNT_MAX,
    WORKERS_MAX,
    check_number,
    check_options,
    check_reducers,
    max_concurrent_tasks,
)
from mrcore.plan.physical.input_splits import (
    PYTHON_COST,
    Splits,
    find_source,
    splits_of,
    with_scan,
    with_scan_memory,
)
from mrcore.plan.physical.outputs import Lines, Runs, Top
from mrcore.plan.physical.scan_conditions import conditions_on
from mrcore.plan.physical.scans import Files, Objects, Rows, Stored, Text
from mrcore.plan.physical.stages import Exchange
from mrcore.storage.intermediate.budget import STEP

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.formats.discovery.growing import Snapshots
    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import Source, Stage, StageGraph
    from mrcore.stages.kind import DiskUse

LEGACY = 0  # the slot count in the identity of a job started by mrcore 0.9.0 or older
CLUSTER_SLOTS = 8  # assumed for a cluster that has not been queried, or has no worker yet

INPUT_BYTES = 512  # held by the driver for each input, roughly: path, spans, specs
ITEM_BYTES = 64  # the assumed size of an in-memory object, when deciding whether a job is small
FILE_BYTES = 12 << 10  # overhead of an intermediate file: head, trailer, rounding up
SEGMENT_BYTES = 64  # a run's entry for one partition


class Sizing(NamedTuple):
    """How a job will run, as decided before it starts."""

    splits: dict[tuple[int, int], Splits]  # the map tasks of each file source, by stage and source index
    partitions: dict[int, int]  # by stage; omits stages that choose their partitions at run time
    samples_splitters: frozenset[int]  # stages that read one pipe, whose map task samples splitters from its first keys
    workers: int  # 0: this process
    memory: int  # bytes for all processes, excluding memory held by user functions
    share: int  # bytes for each running task
    memory_least: int  # the smallest budget with which the job could run
    tmp_limit: int | None
    tmp_estimate: int | None  # upper bound on the bytes of intermediate files; None: it depends on user functions
    ceiling: int  # the total bytes that a worker process running user functions may map
    slots: int = 1  # the number of concurrent tasks planned for; a resumed job keeps the value of its first run
    is_legacy: bool = False  # the job was started by mrcore 0.9.0 or older and keeps that release's tasks; slots is 1
    available: int = 0  # bytes of memory available on the machine when the job was planned
    default_parts: int = 1  # the number of part files of a result, unless the user specifies it
    is_tmp_bounded: bool = True  # False: tmp_estimate comes from a sample, and may be exceeded
    threads: int = 0  # the threads of this process that run the job, unless they hand it over to the workers
    no_threads: str = ""  # why there are no threads, if the job is of a kind that they can run

    @property
    def inputs(self) -> list[Input]:
        """All inputs that the job reads."""
        return [source for splits in self.splits.values() if splits.places is None for source in splits.inputs]

    @property
    def input_bytes(self) -> int:
        """Bytes of the inputs whose size is known."""
        return sum(splits.size for splits in self.splits.values() if splits.places is None)

    @property
    def needs_pyarrow(self) -> bool:
        """Whether pyarrow reads any input."""
        return any(splits.needs_pyarrow for splits in self.splits.values())

    @property
    def has_streams(self) -> bool:
        """Whether any input is a stream, whose size is unknown."""
        return not all(splits.is_known for splits in self.splits.values())

    def compresses_buckets(self, options: Options) -> bool:
        """Whether a distribution shuffle compresses its runs. Runs that fit in the page cache stay uncompressed."""
        size = sum(splits.text_bytes for splits in self.splits.values())
        return options.cluster is not None or options.tmp_limit is not None or 2 * size > self.available


def size_graph(
    graph: StageGraph, options: Options, snapshots: Snapshots | None = None, slots: int | None = None
) -> Sizing:
    """Returns the splits, partitions, workers and memory with which to run a graph.

    Args:
        snapshots: records the state of the inputs, or supplies the state recorded earlier.
        slots: when resuming, the number of concurrent tasks in the original run; ``LEGACY`` if it recorded none.

    Raises:
        UsageError, InputError: see :func:`mrcore.plan.options.check_options`, :func:`check_graph` and
            :func:`mrcore.formats.discovery.inputs.find_inputs`.
        BudgetError: the memory is not enough.
    """
    check_graph(graph)
    check_options(options)
    splits = {
        source_id: with_scan(
            find_source(
                read,
                options,
                where=conditions_on(stage, source),
                snapshots=snapshots,
                looks=stage.kind.inspects_small_files,
            ),
            stage,
            source,
        )
        for source_id, stage, source, read in _file_sources(graph)
    }
    _check_streams(splits)
    if slots is None and options.cluster is None:
        slots = _local_slots(graph, splits, options)
    sizing = _plan_tasks(graph, options, splits, CLUSTER_SLOTS if slots is None else slots)
    obstacle = graph.stages[0].kind.obstacle_to_threads(graph, options, sizing)
    return (
        sizing if obstacle is None else sizing._replace(threads=0 if obstacle else sizing.workers, no_threads=obstacle)
    )


def size_for_cluster(graph: StageGraph, options: Options, sizing: Sizing, cluster_slots: int) -> Sizing:
    """Returns the sizing replanned for the slots that a cluster reported. 0 slots means it has no worker yet."""
    slots = max(1, int(cluster_slots / max(1, options.task.cpu))) if cluster_slots else sizing.slots
    return sizing if slots == sizing.slots else _plan_tasks(graph, options, sizing.splits, slots)


def _plan_tasks(graph: StageGraph, options: Options, inputs: dict[tuple[int, int], Splits], slots: int) -> Sizing:
    """Returns the sizing for known inputs: splits them, chooses partitions and workers, and divides the memory."""
    splits = dict(inputs)
    for source_id, *_ in _file_sources(graph):
        splits[source_id] = _split(graph, source_id, splits[source_id], options, slots)
    workers = _workers(graph, splits, options)
    in_process = workers == 0 and _is_small_input(splits)
    all_splits = _combined_splits(splits)
    partitionings = {
        index: stage.kind.partitioning(
            graph, index, _splits_of(graph, index, splits, all_splits), slots, in_process=in_process
        )
        for index, stage in enumerate(graph.stages)
        if not stage.kind.partitions_at_run_time
    }
    partitions = {index: partitioning.partitions for index, partitioning in partitionings.items()}
    sampling_stages = frozenset(
        index for index, partitioning in partitionings.items() if partitioning.is_sampled_online
    )
    default_parts = config.reducers(sum(source_splits.text_bytes for source_splits in splits.values()))
    sizing = Sizing(splits, partitions, sampling_stages, workers, 0, 0, 0, options.tmp_limit, None, 0)
    sizing = sizing._replace(slots=max(1, slots), is_legacy=slots == LEGACY, default_parts=default_parts)
    sizing = _divide_memory(graph, options, sizing)
    scan_bytes = SCAN_BYTES_MIN + (sizing.memory - sizing.memory_least) // max(1, sizing.workers) // SCAN_SHARE
    return sizing._replace(
        splits={source_id: with_scan_memory(source_splits, scan_bytes) for source_id, source_splits in splits.items()}
    )


def _split(
    graph: StageGraph, source_id: tuple[int, int], source_splits: Splits, options: Options, slots: int
) -> Splits:
    """Divides a source's files among map tasks. ``source_id`` is ``(stage index, source index)``."""
    index, number = source_id
    stage = graph.stages[index]
    known_slots = None if slots == LEGACY else slots
    return stage.kind.split_input(graph, index, stage.sources[number], source_splits, options.split, known_slots)


def size_intermediate(
    graph: StageGraph, options: Options, sizing: Sizing, index: int, number: int, inputs: list[Input]
) -> Sizing:
    """Returns the sizing with the splits of a source that scans intermediate files, once these exist.

    Until then, the job's input serves as their size estimate. Workers and memory are unchanged.
    """
    stage = graph.stages[index]
    source = stage.sources[number]
    assert isinstance(source.read, Files)
    undivided = splits_of(inputs, source.read, where=conditions_on(stage, source))
    splits = _split(graph, (index, number), undivided._replace(places={}), options, sizing.slots)
    partitions = dict(sizing.partitions)
    for reader in partitions:
        if graph.maps_of(reader) == index:
            kind = graph.stages[reader].kind
            partitioning = kind.partitioning(graph, reader, splits, sizing.slots, in_process=not sizing.workers)
            partitions[reader] = partitioning.partitions
    return sizing._replace(splits=sizing.splits | {(index, number): splits}, partitions=partitions)


def check_graph(graph: StageGraph) -> None:
    """Validates the tokenizers, top-N limits and numbers of part files in a graph.

    Raises:
        UsageError: the message names the value and what to write instead.
    """
    for stage in graph.stages:
        for source in stage.sources:
            if isinstance(source.read, Text):
                check_keys(source.read.keys)
        if isinstance(stage.emit, Top):
            check_number("top", stage.emit.limit, 1, COUNT_MAX)
        check_reducers(None if stage.lines is None else stage.lines.parts)


def size_reduce(
    graph: StageGraph, options: Options, sizing: Sizing, index: int, partitions: int, read_bytes: int
) -> Sizing:
    """Returns the sizing for the reduce tasks of a native stage that read a pipe, whose size is now known.

    The map tasks ran in this process. If the input was large, the reduce tasks get workers, and these share the memory.

    Args:
        index: the index of the stage.
        partitions: the number of partitions that the map task chose.
        read_bytes: the number of bytes read from the pipe.
    """
    if graph.stages[index].exchange == Exchange("range"):
        new_partitions = {
            stage_index: partitions
            for stage_index in (index, *graph.readers[index])
            if stage_index in sizing.partitions
        }
        sizing = sizing._replace(partitions=sizing.partitions | new_partitions)
    if options.workers is not None or sizing.workers or partitions < 2 or read_bytes <= config.SMALL_INPUT:
        return sizing
    min_task_bytes = graph.stages[index].kind.least_memory(graph, index, sizing.splits[index, 0], sizing)
    workers = min(resources.cores(), partitions, (sizing.share + 1) // min_task_bytes)
    return sizing._replace(workers=workers, share=sizing.share // workers) if workers > 1 else sizing


# ---- splits and partitions ------------------------------------------------------------------


def _file_sources(graph: StageGraph) -> Iterator[tuple[tuple[int, int], Stage, Source, Text | Rows]]:
    """Yields ``((stage index, source index), stage, source, scan)`` for each scan of the user's files."""
    for index, stage in enumerate(graph.stages):
        for number, source in enumerate(stage.sources):
            if isinstance(source.read, Files) and source.files_of is None:
                yield (index, number), stage, source, source.read


def _check_streams(splits: dict[tuple[int, int], Splits]) -> None:
    """Raises UsageError if several sources would read the same pipe."""
    reader_by_path: dict[bytes, tuple[int, int]] = {}
    for source_id, source_splits in splits.items():
        for source in source_splits.inputs:
            if source.is_stream and reader_by_path.setdefault(source.path, source_id) != source_id:
                raise UsageError(
                    f"a pipe can be read only once: {shown(source.path)}: save it as a file, or call checkpoint() on "
                    "the dataset that is read several times"
                )


def _workers(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> int:
    """Returns the number of workers: as the user requested, or else one per core, or 0 for a small job."""
    if options.workers is not None:
        return options.workers
    is_one_stream = (
        sum(len(source_splits.tasks) for source_splits in splits.values()) == 1 and not _combined_splits(splits).size
    )
    is_native = not any(stage.kind.may_run_python or stage.kind.needs_worker_processes for stage in graph.stages)
    if _is_small(graph, splits, options) or (is_one_stream and is_native):
        return 0  # a stream that turns out to be long gets workers later; see size_reduce()
    return min(resources.cores(), WORKERS_MAX)


def _local_slots(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> int:
    """Returns how many tasks can run at a time on this machine."""
    if options.workers is None and _is_small(graph, splits, options):
        return 1
    workers = resources.cores() if options.workers is None else options.workers
    return min(workers, max_concurrent_tasks(options, _memory(options))) if workers else 1


def _memory(options: Options) -> int:
    """Returns the memory budget in bytes, which defaults to half of the available memory."""
    return resources.available_memory() // 2 if options.memory is None else options.memory


def _is_small(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> bool:
    """Whether the calling process can finish the job in about the time that workers take to start.

    User code always runs in workers, because it may be slow, crash, or change the state of its process.
    """
    if graph.calls_user or not all(source_splits.is_known for source_splits in splits.values()):
        return False
    if any(stage.kind.needs_worker_processes for stage in graph.stages):
        return False
    work_bytes = 0
    for index, stage in enumerate(graph.stages):
        if options.task.memory is not None and stage.kind.may_run_python:  # only a process can be limited
            return False
        for number, source in enumerate(stage.sources):
            read = source.read
            if source.reads_input:
                work_bytes += stage.kind.work_bytes(stage, source, splits[index, number])
            elif isinstance(read, Stored):
                size = sum(part.raw_bytes or part.payload for part in read.parts)
                work_bytes += size if read.columns else PYTHON_COST * size
            elif isinstance(read, Objects):
                work_bytes += PYTHON_COST * ITEM_BYTES * len(read.items)
    return work_bytes * max(stage.kind.slowdown for stage in graph.stages) <= config.SMALL_INPUT


def _is_small_input(splits: dict[tuple[int, int], Splits]) -> bool:
    inputs = _combined_splits(splits)
    return inputs.is_known and inputs.size <= config.SMALL_INPUT


def _splits_of(graph: StageGraph, index: int, splits: dict[tuple[int, int], Splits], all_splits: Splits) -> Splits:
    """Returns the splits of a stage's first source, or ``all_splits`` as an estimate if it reads an earlier stage."""
    return splits.get((graph.maps_of(index), 0), all_splits)


def _combined_splits(splits: dict[tuple[int, int], Splits]) -> Splits:
    """Returns one :class:`Splits`, without tasks, that covers the inputs of all sources."""
    density = max([source.density for source in splits.values()], default=1)
    size = sum([source.size for source in splits.values()])
    is_known = all(source.is_known for source in splits.values())
    return Splits(
        [file for source in splits.values() for file in source.inputs], [], 0, size, is_known, density=density
    )


# ---- workers and memory ---------------------------------------------------------------------


def _divide_memory(graph: StageGraph, options: Options, sizing: Sizing) -> Sizing:
    """Returns the sizing with the memory budget divided among the workers.

    Uses fewer workers if the budget is tight and the user did not set their number.

    Raises:
        BudgetError: a worker's share is less than a task needs.
    """
    available = resources.available_memory()
    memory = available // 2 if options.memory is None else options.memory
    driver_bytes = INPUT_BYTES * sum(len(splits.inputs) for splits in sizing.splits.values())
    # The driver reads files, too.
    driver_bytes += max(_io_memory(graph, index, sizing) for index in range(len(graph.stages)))
    (step_bytes, optional_step_bytes) = _steps_bytes(graph)
    all_splits = _combined_splits(sizing.splits)
    min_task_bytes = step_bytes + max(
        _min_task_memory(graph, index, sizing, all_splits) for index in range(len(graph.stages))
    )
    if any(source.copy for source in all_splits.inputs):
        min_task_bytes = with_read_ahead(min_task_bytes)
    min_task_bytes = max(min_task_bytes, UPLOAD_BYTES if options.uploads else 0)
    workers = sizing.workers
    if not workers and options.task.memory is not None and any(stage.kind.may_run_python for stage in graph.stages):
        raise UsageError(
            "a task's memory can be limited only in a worker process: run with workers, or remove memory from resources"
        )
    if workers:
        workers = min(workers, max_concurrent_tasks(options, memory))
    if options.workers is None and workers:  # fewer workers have larger shares, so a small budget may be enough
        workers = max(1, min(workers, (memory - driver_bytes) // min_task_bytes))
    share = (memory - driver_bytes) // max(1, workers)
    memory_least = driver_bytes + min_task_bytes * max(1, workers)
    if share < min_task_bytes:
        hint = f"give it {config.show_size(memory_least)} or more"
        if workers > 1:
            hint += f", or -j 1 and {config.show_size(driver_bytes + min_task_bytes)}"
        packings = {packing: path for splits in sizing.splits.values() for packing, path in splits.packings.items()}
        if large_window(largest := max(packings, key=large_window, default="")):
            from mrcore.formats.codecs.decompression import window_error

            hint = hint.replace("give it", "give the job --memory")
            raise window_error(packings[largest], largest, f"{config.show_size(memory)} is too little: {hint}")
        raise BudgetError(f"not enough memory for this job: {config.show_size(memory)}: {hint}")
    ceiling = max(2 * config.GIB, available // max(1, workers)) + share + config.GIB // 2
    share -= step_bytes + min(optional_step_bytes, (share - min_task_bytes) // 2)
    sizing = sizing._replace(workers=workers, memory=memory, share=share, memory_least=memory_least, ceiling=ceiling)
    return _with_tmp_estimate(graph, sizing._replace(available=available), all_splits)


def _steps_bytes(graph: StageGraph) -> tuple[int, int]:
    """Returns the bytes that a task needs for large expressions and regexes, and the extra bytes that it could use."""
    if not any(isinstance(read, Rows) for read in graph.inputs):
        return 0, 0
    from mrcore.plan.physical.step_memory import bytes_of_patterns, bytes_of_steps

    expression_bytes = max(map(bytes_of_steps, graph.stages))
    required_bytes, preferred_bytes = max(map(bytes_of_patterns, graph.stages))
    return required_bytes + (expression_bytes if expression_bytes > config.MIB else 0), preferred_bytes - required_bytes


def _min_task_memory(graph: StageGraph, index: int, sizing: Sizing, all_splits: Splits) -> int:
    """Returns the minimum memory, in bytes, with which a task of this stage can run."""
    splits = _splits_of(graph, index, sizing.splits, all_splits)
    return _io_memory(graph, index, sizing) + graph.stages[index].kind.least_memory(graph, index, splits, sizing)


def _io_memory(graph: StageGraph, index: int, sizing: Sizing) -> int:
    """Returns the minimum memory, in bytes, needed to read and write the files of a stage."""
    lines = graph.stages[index].lines
    peak_bytes = ARROW_MEMORY if lines is not None and lines.table else 0
    for number, source in enumerate(graph.stages[index].sources):
        if not isinstance(source.read, Files):
            continue
        splits = sizing.splits.get((index, number))
        if splits is None:  # intermediate files, which are not compressed
            peak_bytes = max(peak_bytes, ARROW_MEMORY if isinstance(source.read.form, Columnar) else 0)
        elif splits.needs_pyarrow:
            peak_bytes = max(peak_bytes, ARROW_MEMORY)
        elif splits.scan is not None:
            peak_bytes = max(peak_bytes, min(splits.scan.bytes, SCAN_BYTES_MIN) + splits.scan.footer_bytes)
        elif any(splits.packings):
            from mrcore.engine.scan import unpacking

            decompressor_bytes = max(map(unpacking.decompression_memory, splits.packings))
            if source.read.form is not None and decompressor_bytes > 32 * config.MIB:
                from mrcore.engine.scan.row_reader import ROW_SHARE

                # The reader of rows takes its share of this memory, too.
                decompressor_bytes += decompressor_bytes // (ROW_SHARE - 1)
            peak_bytes = max(peak_bytes, decompressor_bytes)
    return peak_bytes + graph.stages[index].writer_bytes


# ---- intermediate files ---------------------------------------------------------------------


def _with_tmp_estimate(graph: StageGraph, sizing: Sizing, all_splits: Splits) -> Sizing:
    """Returns the sizing with the estimated size of intermediate files, if every stage can provide an estimate."""
    if any(source.files_of is not None for stage in graph.stages for source in stage.sources):
        return sizing
    total = 0
    is_bounded = True
    for index, stage in enumerate(graph.stages):
        splits = _splits_of(graph, index, sizing.splits, all_splits)
        disk_use = stage.kind.disk_use(stage, splits)
        if disk_use is None:
            return sizing
        total += _estimate_tmp(graph, index, sizing, splits, disk_use)
        is_bounded = is_bounded and disk_use.is_upper_bound
    return sizing._replace(tmp_estimate=total, is_tmp_bounded=is_bounded)


def _estimate_tmp(graph: StageGraph, index: int, sizing: Sizing, splits: Splits, disk_use: DiskUse) -> int:
    """Returns the bytes of a stage's intermediate files, with the overhead of the files and of the merge.

    If there are too many runs for one merge, an extra pass rewrites them before it deletes them. Disk space is reserved
    in increments, and files have headers and footers.
    """
    stage = graph.stages[index]
    partitions = sizing.partitions[index]
    estimate = 2 * STEP * max(1, sizing.workers) + FILE_BYTES * (len(splits.tasks) + partitions + 2)
    estimate += disk_use.other_bytes
    if disk_use.run_bytes is None:
        return estimate
    from mrcore.engine.shuffle import merging
    from mrcore.storage.intermediate.runfile import BLOCK_SIZE

    runs = len(splits.tasks) + disk_use.run_bytes // max(1, sizing.share // 8)
    if graph.maps_of(index) == index:
        estimate += disk_use.run_bytes + SEGMENT_BYTES * runs * partitions
    if runs * (BLOCK_SIZE + merging.RUN_BYTES) > sizing.share // 2 or runs > merging.FAN_IN_MAX:
        estimate += 2 * disk_use.run_bytes
    writes_column_files = isinstance(stage.emit, Lines) and stage.emit.format == "rows"
    has_pieces = isinstance(stage.emit, Lines) and sizing.slots > partitions and sizing.tmp_limit is None
    are_parts_intermediate = stage.exchange == Exchange("range") or writes_column_files or has_pieces
    if are_parts_intermediate and not isinstance(stage.emit, Runs):
        estimate += disk_use.part_bytes
    return estimate

"""Decides how a stage graph runs on this machine: splits, partitions, workers and memory, from names and sizes alone.

Everything that determines the bytes of the answer follows from the inputs and the plan alone: how many part files there
are, and which key is in which. Workers and memory follow from the machine and the user's options. The number of tasks
follows from the workers, except where it shows in the answer (:mod:`mrcore.stages.operators.task_bounds`).

The memory budget is divided before the job starts. The coordinator's list of inputs is taken off first. Each worker
gets an equal share of the rest, and runs its tasks inside it, one at a time. A job that cannot run in these shares is
refused here, and the error names the smallest budget with which it could.
"""

from __future__ import annotations

from mrcore import resources
from mrcore.base import config
from mrcore.base.tuples import NamedTuple
from mrcore.engine.least_memory import (
    UPLOAD_BYTES,
    with_read_ahead,
)
from mrcore.errors import BudgetError, UsageError, shown
from mrcore.formats.codecs.compressed import large_window
from mrcore.formats.discovery.inputs import Input
from mrcore.formats.registry import ARROW_MEMORY, SCAN_LEAST, SCAN_SHARE
from mrcore.formats.row_form import Columnar
from mrcore.plan.key_checks import check_keys
from mrcore.plan.options import COUNT_MAX, WORKERS_MAX, check_number, check_options, check_reducers, most_workers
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

LEGACY = 0  # the slots in the identity of a job that mrcore 0.9.0 or older began
CLUSTER_SLOTS = 8  # assumed of a cluster that has not been asked, or has no worker yet

INPUT_BYTES = 512  # held by the coordinator for each input, roughly: path, spans, specs
ITEM_BYTES = 64  # as which an object of the program counts, where a job is found small or not
FILE_BYTES = 12 << 10  # overhead of an intermediate file: head, trailer, rounding up
SEGMENT_BYTES = 64  # a run's entry for one partition


class Sizing(NamedTuple):
    """How a job will run, as decided before it starts."""

    splits: dict[tuple[int, int], Splits]  # the map tasks of each text, by stage and source
    partitions: dict[int, int]  # except of the stages that choose theirs by the bytes that they find
    samples_splitters: frozenset[int]  # stages of one stream, whose map task chooses key ranges by its first keys
    workers: int  # 0: this process
    memory: int  # bytes for all processes, besides what users' functions hold
    share: int  # bytes for each running task
    memory_least: int  # the smallest budget with which the job could run
    tmp_limit: int | None
    tmp_estimate: int | None  # upper bound for bytes of intermediate files; None: users' functions decide
    ceiling: int  # bytes that a worker process with users' functions may map in all
    slots: int = 1  # tasks at a time for which the job is planned; a resumed job has the number of its first run
    is_legacy: bool = False  # mrcore 0.9.0 or older began the job, so its tasks are those of that release; slots is 1
    available: int = 0  # bytes of memory that the machine had to give when the job was planned
    default_parts: int = 1  # part files of a result, unless the user says how many
    is_tmp_bounded: bool = True  # False: tmp_estimate comes from a sample, and may be exceeded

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
        """Whether the runs of a distribution shuffle are compressed. Those that stay in the page cache are not."""
        size = sum(splits.text_bytes for splits in self.splits.values())
        return options.cluster is not None or options.tmp_limit is not None or 2 * size > self.available


def size_graph(
    graph: StageGraph, options: Options, snapshots: Snapshots | None = None, slots: int | None = None
) -> Sizing:
    """Decides how to run a graph.

    Args:
        snapshots: gets those of the inputs, or has them already.
        slots: the number of tasks that run at a time, in the run that is resumed; ``LEGACY``: that run recorded none.

    Raises:
        UsageError, InputError: see :func:`mrcore.plan.options.check_options`, :func:`check_graph` and
            :func:`mrcore.formats.discovery.inputs.find_inputs`.
        BudgetError: the memory is not enough.
    """
    check_graph(graph)
    check_options(options)
    splits = {
        at: with_scan(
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
        for at, stage, source, read in _file_sources(graph)
    }
    _check_streams(splits)
    if slots is None and options.cluster is None:
        slots = _local_slots(graph, splits, options)
    return _plan_tasks(graph, options, splits, CLUSTER_SLOTS if slots is None else slots)


def size_for_cluster(graph: StageGraph, options: Options, sizing: Sizing, cluster_slots: int) -> Sizing:
    """Returns the sizing with the same inputs for a cluster that has reported its slots; 0: it has no worker yet."""
    slots = max(1, int(cluster_slots / max(1, options.task.cpu))) if cluster_slots else sizing.slots
    return sizing if slots == sizing.slots else _plan_tasks(graph, options, sizing.splits, slots)


def _plan_tasks(graph: StageGraph, options: Options, inputs: dict[tuple[int, int], Splits], slots: int) -> Sizing:
    splits = dict(inputs)
    for at, *_ in _file_sources(graph):
        splits[at] = _split(graph, at, splits[at], options, slots)
    workers = _workers(graph, splits, options)
    in_process = workers == 0 and _is_small_input(splits)
    all_splits = _all_of(splits)
    partitionings = {
        index: stage.kind.partitioning(
            graph, index, _splits_of(graph, index, splits, all_splits), slots, in_process=in_process
        )
        for index, stage in enumerate(graph.stages)
        if not stage.kind.partitions_at_run_time
    }
    partitions = {index: partitioning.partitions for index, partitioning in partitionings.items()}
    samples = frozenset(index for index, partitioning in partitionings.items() if partitioning.is_sampled_online)
    default_parts = config.reducers(sum(source_splits.text_bytes for source_splits in splits.values()))
    sizing = Sizing(splits, partitions, samples, workers, 0, 0, 0, options.tmp_limit, None, 0)
    sizing = sizing._replace(slots=max(1, slots), is_legacy=slots == LEGACY, default_parts=default_parts)
    sizing = _divide(graph, options, sizing)
    scan_bytes = SCAN_LEAST + (sizing.memory - sizing.memory_least) // max(1, sizing.workers) // SCAN_SHARE
    return sizing._replace(
        splits={at: with_scan_memory(source_splits, scan_bytes) for at, source_splits in splits.items()}
    )


def _split(graph: StageGraph, at: tuple[int, int], source_splits: Splits, options: Options, slots: int) -> Splits:
    """Divides the files of a source, given by its stage and its number there, among map tasks."""
    index, number = at
    stage = graph.stages[index]
    known_slots = None if slots == LEGACY else slots
    return stage.kind.split_input(graph, index, stage.sources[number], source_splits, options.split, known_slots)


def size_intermediate(
    graph: StageGraph, options: Options, sizing: Sizing, index: int, number: int, inputs: list[Input]
) -> Sizing:
    """Returns the sizing with the splits of a source that scans intermediate files, once these exist.

    Until then, the job's input stands in for them. Workers and memory stay as they are.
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
    """Refuses keys, counts and numbers of parts that make no sense.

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
    """Returns the sizing for the reduce half of a native stage, once the size of its stream is known.

    The map tasks ran in this process. If the stream was long, the reduce tasks get workers, and these share the memory.

    Args:
        index: of the stage.
        partitions: that the map task chose.
        read_bytes: size of the stream.
    """
    if graph.stages[index].exchange == Exchange("range"):
        chosen = {at: partitions for at in (index, *graph.readers[index]) if at in sizing.partitions}
        sizing = sizing._replace(partitions=sizing.partitions | chosen)
    if options.workers is not None or sizing.workers or partitions < 2 or read_bytes <= config.SMALL_INPUT:
        return sizing
    least = graph.stages[index].kind.least_memory(graph, index, sizing.splits[index, 0], sizing)
    workers = min(resources.cores(), partitions, (sizing.share + 1) // least)
    return sizing._replace(workers=workers, share=sizing.share // workers) if workers > 1 else sizing


# ---- splits and partitions ------------------------------------------------------------------


def _file_sources(graph: StageGraph) -> Iterator[tuple[tuple[int, int], Stage, Source, Text | Rows]]:
    for index, stage in enumerate(graph.stages):
        for number, source in enumerate(stage.sources):
            if isinstance(source.read, Files) and source.files_of is None:
                yield (index, number), stage, source, source.read


def _check_streams(splits: dict[tuple[int, int], Splits]) -> None:
    """Refuses a stream that several stages would read."""
    read: dict[bytes, tuple[int, int]] = {}
    for at, source_splits in splits.items():
        for source in source_splits.inputs:
            if source.is_stream and read.setdefault(source.path, at) != at:
                raise UsageError(
                    f"a pipe can be read only once: {shown(source.path)}: save it as a file, or call checkpoint() on "
                    "the dataset that is read several times"
                )


def _workers(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> int:
    """Returns the number that the user asks for; else one per core, or none for a small job."""
    if options.workers is not None:
        return options.workers
    is_one_stream = sum(len(source_splits.tasks) for source_splits in splits.values()) == 1 and not _all_of(splits).size
    is_native = not any(stage.kind.may_run_python or stage.kind.needs_worker_processes for stage in graph.stages)
    if _is_small(graph, splits, options) or (is_one_stream and is_native):
        return 0  # a stream that turns out to be long gets workers later; see size_reduce()
    return min(resources.cores(), WORKERS_MAX)


def _local_slots(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> int:
    """Returns how many tasks can run at a time on this machine."""
    if options.workers is None and _is_small(graph, splits, options):
        return 1
    workers = resources.cores() if options.workers is None else options.workers
    return min(workers, most_workers(options, _memory(options))) if workers else 1


def _memory(options: Options) -> int:
    return resources.available_memory() // 2 if options.memory is None else options.memory


def _is_small(graph: StageGraph, splits: dict[tuple[int, int], Splits], options: Options) -> bool:
    """Whether the calling process is done with a job in about the time that workers take to start.

    Code of the user's always gets workers: it may be slow, crash, or change the state of its process.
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
    inputs = _all_of(splits)
    return inputs.is_known and inputs.size <= config.SMALL_INPUT


def _splits_of(graph: StageGraph, index: int, splits: dict[tuple[int, int], Splits], all_splits: Splits) -> Splits:
    """Returns what a stage reads first; if earlier stages leave it, that is taken to be as much as all inputs."""
    return splits.get((graph.maps_of(index), 0), all_splits)


def _all_of(splits: dict[tuple[int, int], Splits]) -> Splits:
    density = max([each.density for each in splits.values()], default=1)
    size = sum([each.size for each in splits.values()])
    is_known = all(each.is_known for each in splits.values())
    return Splits([file for each in splits.values() for file in each.inputs], [], 0, size, is_known, density=density)


# ---- workers and memory ---------------------------------------------------------------------


def _divide(graph: StageGraph, options: Options, sizing: Sizing) -> Sizing:
    """Divides the memory among the workers, and uses fewer workers if the user left their number open."""
    available = resources.available_memory()
    memory = available // 2 if options.memory is None else options.memory
    held = INPUT_BYTES * sum(len(splits.inputs) for splits in sizing.splits.values())
    held += max(_read_bytes(graph, index, sizing) for index in range(len(graph.stages)))  # the driver reads files, too
    (steps, wanted) = _steps_bytes(graph)
    all_splits = _all_of(sizing.splits)
    least = steps + max(_least(graph, index, sizing, all_splits) for index in range(len(graph.stages)))
    if any(source.copy for source in all_splits.inputs):
        least = with_read_ahead(least)
    least = max(least, UPLOAD_BYTES if options.uploads else 0)
    workers = sizing.workers
    if not workers and options.task.memory is not None and any(stage.kind.may_run_python for stage in graph.stages):
        raise UsageError(
            "a task's memory can be limited only in a worker process: run with workers, or remove memory from resources"
        )
    if workers:
        workers = min(workers, most_workers(options, memory))
    if options.workers is None and workers:  # fewer workers have larger shares, so a small budget may be enough
        workers = max(1, min(workers, (memory - held) // least))
    share = (memory - held) // max(1, workers)
    memory_least = held + least * max(1, workers)
    if share < least:
        hint = f"give it {config.show_size(memory_least)} or more"
        if workers > 1:
            hint += f", or -j 1 and {config.show_size(held + least)}"
        packings = {packing: path for splits in sizing.splits.values() for packing, path in splits.packings.items()}
        if large_window(largest := max(packings, key=large_window, default="")):
            from mrcore.formats.codecs.decompression import window_error

            hint = hint.replace("give it", "give the job --memory")
            raise window_error(packings[largest], largest, f"{config.show_size(memory)} is too little: {hint}")
        raise BudgetError(f"not enough memory for this job: {config.show_size(memory)}: {hint}")
    ceiling = max(2 * config.GIB, available // max(1, workers)) + share + config.GIB // 2
    share -= steps + min(wanted, (share - least) // 2)
    sizing = sizing._replace(workers=workers, memory=memory, share=share, memory_least=memory_least, ceiling=ceiling)
    return _with_tmp_estimate(graph, sizing._replace(available=available), all_splits)


def _steps_bytes(graph: StageGraph) -> tuple[int, int]:
    """Returns the bytes that each task needs for large expressions and for patterns, and how many more it may hold."""
    if not any(isinstance(read, Rows) for read in graph.inputs):
        return 0, 0
    from mrcore.plan.physical.step_memory import bytes_of_patterns, bytes_of_steps

    most = max(map(bytes_of_steps, graph.stages))
    needed, wanted = max(map(bytes_of_patterns, graph.stages))
    return needed + (most if most > config.MIB else 0), wanted - needed


def _least(graph: StageGraph, index: int, sizing: Sizing, all_splits: Splits) -> int:
    """Returns the least memory, in bytes, with which a task of this stage can run."""
    splits = _splits_of(graph, index, sizing.splits, all_splits)
    return _read_bytes(graph, index, sizing) + graph.stages[index].kind.least_memory(graph, index, splits, sizing)


def _read_bytes(graph: StageGraph, index: int, sizing: Sizing) -> int:
    """Returns the bytes that it takes at least to read and write the files of a stage."""
    lines = graph.stages[index].lines
    most = ARROW_MEMORY if lines is not None and lines.table else 0
    for number, source in enumerate(graph.stages[index].sources):
        if not isinstance(source.read, Files):
            continue
        splits = sizing.splits.get((index, number))
        if splits is None:  # intermediate files, which are not compressed
            most = max(most, ARROW_MEMORY if isinstance(source.read.form, Columnar) else 0)
        elif splits.needs_pyarrow:
            most = max(most, ARROW_MEMORY)
        elif splits.scan is not None:
            most = max(most, min(splits.scan.bytes, SCAN_LEAST) + splits.scan.footer_bytes)
        elif any(splits.packings):
            from mrcore.engine.scan import unpacking

            held = max(map(unpacking.held, splits.packings))
            if source.read.form is not None and held > 32 * config.MIB:
                from mrcore.engine.scan.row_reader import ROW_SHARE

                held += held // (ROW_SHARE - 1)  # the reader of rows takes its share of this memory, too
            most = max(most, held)
    return most + graph.stages[index].writer_bytes


# ---- intermediate files ---------------------------------------------------------------------


def _with_tmp_estimate(graph: StageGraph, sizing: Sizing, all_splits: Splits) -> Sizing:
    """Returns the sizing with the bytes of intermediate files, if every stage can tell its own."""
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

    If there are too many runs for one merge, a pass writes them anew before it removes them. Disk space is taken in
    steps, and files have heads and footers.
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
    is_left = isinstance(stage.emit, Lines) and stage.emit.format == "rows"
    has_pieces = isinstance(stage.emit, Lines) and sizing.slots > partitions and sizing.tmp_limit is None
    are_parts_intermediate = stage.exchange == Exchange("range") or is_left or has_pieces
    if are_parts_intermediate and not isinstance(stage.emit, Runs):
        estimate += disk_use.part_bytes
    return estimate

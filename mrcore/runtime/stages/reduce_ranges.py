"""Divides the partitions of a shuffle into key ranges, so that the reduce phase has a task for every slot.

Map tasks sample the keys of their sorted runs. The driver chooses splitters from the samples, and each reduce task
merges one range of one partition. The ranges of a partition, in order, give the same records as the partition, so the
splitters decide only the balance. A part file is joined from the pieces that its tasks wrote.

The number of tasks has to be known before the map tasks run, and follows from the input size. If the shuffled data
turns out to be small or to have few keys, the last tasks are idle.

Samples depend on the spills of a map task, so a repeated attempt may report others. A resumable job therefore stores
the ranges in its work directory, as ``ranges-STAGE``, before a reduce task begins.

The samples come from the map output, so this also works behind Python functions and earlier stages. A partition keeps
one task:

- if its pieces could not be joined: in Parquet and Arrow parts, with ``partition_by``, and under ``--tmp-limit``;
- if a result could show the tasks (:mod:`mrcore.stages.operators.task_bounds`);
- before a limit behind a Python shuffle, where every range would compute the whole limit.

On a cluster, a task fetches only its range. With result verification it fetches its whole partition, because only
partitions have digests. The driver joins the pieces of plain part files as it fetches them. Tasks join them for
compressed output, stores, datasets and very large inputs, which sends the output over the network once more.
"""

from __future__ import annotations

import itertools
import math

import msgspec
from msgspec.structs import replace

from mrcore.base import config
from mrcore.base.tuples import NamedTuple
from mrcore.engine.operators.pairs import KeyOrder
from mrcore.engine.spec import NO_KEYS, KeyRange, PartWrite, RunSource, ShuffleWrite
from mrcore.errors import CorruptionError, shown
from mrcore.executors.base import Merge
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import Earlier, Files, Shuffled, Stored

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import KeySample, Target, TaskResult, TaskSpec
    from mrcore.executors.base import Step
    from mrcore.runtime.stages.left_parts import LeftPart
    from mrcore.runtime.stages.runner import StageTasks
    from mrcore.runtime.stages.stage_steps import StageSteps

    Take = Callable[[TaskResult], None]

INPUT_BYTES_MIN = 4 * config.MIB  # of a stage's input, for each reduce task
RANGE_BYTES_MIN = 512 * config.KIB  # of records in a range: a task also has to open every run file
SHUFFLE_BYTES_MIN = 4 * config.MIB  # of all records: with fewer, joining pieces costs more than dividing saves
SAMPLES_MIN = 32  # the fewest keys that are sampled from a run file, unless there are thousands of files
RANGE_SAMPLES = 128  # for each range, of all run files together
ALL_SAMPLES_MIN = 1 << 16  # of all run files together: a number that is never too large
SAMPLES_MAX = 1024  # the most keys that are sampled from a run file
ALL_COLUMNS = -1


class Reduced(NamedTuple):
    """The results of a step with reduce tasks.

    Attributes:
        maps: of its map tasks, if it has any.
        tasks: of the reduce tasks that were not idle, for the counters.
        parts: the stage's output, in order: one for each partition, or the pieces if nobody can tell the difference.
    """

    maps: list[TaskResult]
    tasks: list[TaskResult]
    parts: list[TaskResult]


class KeyGroups(NamedTuple):
    """Which different keys must not be divided among tasks.

    Attributes:
        columns: keys of rows that agree in so many leading columns; ``ALL_COLUMNS``: only equal keys stay together.
        order: of a secondary sort, whose groups stay together.
    """

    columns: int = ALL_COLUMNS
    order: KeyOrder = KeyOrder()


def run_reduce_step(
    stage_tasks: StageTasks,
    step: Step,
    target: Target,
    take: Take | None = None,
    *,
    runs: Sequence[LeftPart] = (),
    may_guess: bool = False,
) -> Reduced:
    """Runs a step whose last half has a reduce task for each partition, with more tasks if there are more slots.

    Args:
        target: of the reduce tasks.
        take: gets each of the parts, in order.
        runs: the run files of earlier stages that the reduce tasks read.
        may_guess: see :meth:`mrcore.runtime.stages.stage_steps.StageSteps.run`.

    Raises:
        CorruptionError: the job is resumed, and the file with its ranges is damaged or missing.
    """
    steps = stage_tasks.steps
    index = stage_tasks.index
    partitions = len(step.tasks) if step.merge is None else step.merge.tasks
    tasks = partitions * -(-_tasks_wanted(steps, _input_bytes(steps, index)) // partitions)
    if tasks > partitions and all(run.samples is not None for run in runs):
        is_joined = isinstance(target, PartWrite) and (target.is_result or has_visible_parts(steps.graph, index))
        groups = stage_tasks.key_groups()
        if groups is not None and _can_divide(steps, target, is_joined=is_joined):
            ranges = _Ranges(steps, index, partitions, tasks, runs, target, groups, is_joined=is_joined)
            return ranges.run(step, take, may_guess=may_guess)
    first, second = steps.run(index, step, take, may_guess=may_guess)
    return Reduced([], first, first) if step.merge is None else Reduced(first, second, second)


def with_samples(steps: StageSteps, specs: Sequence[TaskSpec]) -> list[TaskSpec]:
    """Returns the specs, which sample the keys of their run files if a later stage may divide the partitions."""
    tasks = _tasks_wanted(steps, _job_bytes(steps))
    return _sampled(specs, tasks) if tasks > 1 else list(specs)


def samples_for(ranges: int, files: int) -> int:
    """Returns how many keys to sample in each of some run files that may be divided into ranges."""
    # The error of a splitter grows with the square root of the number of files. This keeps it near 4 % of a range.
    wanted = min(SAMPLES_MAX, max(SAMPLES_MIN, 8 * ranges // math.isqrt(files or 1)))
    # The driver holds all samples. With thousands of files, it accepts an error of 7 % to hold fewer.
    affordable = max(ALL_SAMPLES_MIN, RANGE_SAMPLES * ranges) // (files or 1)
    return min(wanted, max(2, affordable))


def _sampled(specs: Sequence[TaskSpec], tasks: int) -> list[TaskSpec]:
    samples = samples_for(tasks, len(specs))
    return [
        replace(spec, target=replace(spec.target, samples=samples)) if isinstance(spec.target, ShuffleWrite) else spec
        for spec in specs
    ]


def _can_divide(steps: StageSteps, target: Target, *, is_joined: bool) -> bool:
    if not isinstance(target, PartWrite):
        return True
    return steps.can_join(target) if is_joined else target.limit is None


def _tasks_wanted(steps: StageSteps, input_bytes: int | None) -> int:
    """Returns how many reduce tasks an input of this size justifies; None is the size of a stream."""
    if input_bytes is None:  # such a job is never resumed, so it may depend on the workers
        return steps.sizing.slots if steps.executor.workers else 1
    return max(1, min(steps.sizing.slots, input_bytes // INPUT_BYTES_MIN))


def _job_bytes(steps: StageSteps) -> int | None:
    if steps.sizing.has_streams:
        return None
    reads = [source.read for stage in steps.graph.stages for source in stage.sources]
    cached = sum(part.payload or part.size for read in reads if isinstance(read, Stored) for part in read.parts)
    return cached + sum(splits.text_bytes for splits in steps.sizing.splits.values())


def _input_bytes(steps: StageSteps, index: int) -> int | None:
    """Returns the bytes that a stage reads, in a measure that is the same in every run; None if it reads a stream."""
    total = 0
    for number, source in enumerate(steps.graph.stages[index].sources):
        read = source.read
        if isinstance(read, Shuffled):  # the size of run files depends on spills
            return _job_bytes(steps)
        if isinstance(read, Earlier) and steps.left.deferred(read.stage) is not None:
            return _job_bytes(steps)
        if isinstance(read, Files):
            if not steps.sizing.splits[index, number].is_known:
                return None
            total += steps.sizing.splits[index, number].text_bytes
        elif isinstance(read, Earlier):
            total += sum(part.raw_bytes or part.payload or part.size for part in steps.left.read_by(index, read.stage))
        elif isinstance(read, Stored):
            total += sum(part.payload or part.size for part in read.parts)
    return total


class _StoredRanges(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of ``ranges-STAGE``. A stage with other code can use the ranges if ``scheme`` is the same."""

    scheme: tuple[int, int, int]  # partitions, most tasks, columns of a group's key
    ranges: tuple[KeyRange, ...]
    code: str = ""  # of a secondary sort, the stage's digest: the splitters of other keys might cut its groups


class _Ranges:
    """One step whose partitions may be divided among at most ``tasks`` tasks."""

    def __init__(
        self,
        steps: StageSteps,
        index: int,
        partitions: int,
        tasks: int,
        runs: Sequence[LeftPart],
        target: Target,
        groups: KeyGroups,
        *,
        is_joined: bool,
    ) -> None:
        self._steps = steps
        self._index = index
        self._runs = runs
        self._is_joined = is_joined
        self._partitions = partitions
        self._tasks = tasks
        self._target = target
        self._path = steps.execution.work.file(f"ranges-{index}")
        self._scheme = partitions, tasks, groups.columns
        self._order = groups.order
        self._code = ""
        if self._order.grouping_fields and steps.execution.is_resumable:
            from mrcore.runtime.identity import stage_digests

            self._code = stage_digests(steps.graph)[index]
        self._chosen = self._stored() if steps.execution.is_resumed else None

    def run(self, step: Step, take: Take | None, *, may_guess: bool) -> Reduced:
        steps = self._steps
        merge = step.merge
        target = self._target
        if merge is None:
            step = step._replace(tasks=self._specs(step.tasks, self._choose(())))
        else:
            step = step._replace(tasks=_sampled(step.tasks, self._tasks), merge=self._divided(merge))

        def take_piece(piece: TaskResult) -> None:
            if take is not None and not self._is_joined and piece.keys != NO_KEYS:
                take(piece)

        steps.executor.grow(min(steps.sizing.workers, self._tasks))
        step = step._replace(is_interim=self._is_joined)
        first, second = steps.run(self._index, step, take_piece, may_guess=may_guess, pieces_of=target)
        maps, pieces = ([], first) if merge is None else (first, second)
        pieces = [piece for piece in pieces if piece.keys != NO_KEYS]
        parts = self._by_partition(pieces)
        if not self._is_joined or pieces[0].doubt:
            return Reduced(maps, pieces, pieces)
        if self._writes_pieces(len(pieces)):
            assert isinstance(target, PartWrite)
            return Reduced(maps, pieces, steps.join(self._index, parts, target, take))
        steps.keep_interim()
        if take is not None:
            for part in pieces:
                take(part)
        return Reduced(maps, pieces, pieces)

    def _divided(self, merge: Merge) -> Merge:
        whole = tuple(map(KeyRange, range(self._partitions)))
        idle = (NO_KEYS,) * self._tasks

        def specs(maps: Sequence[TaskResult]) -> list[TaskSpec]:
            undivided = merge.specs(maps)
            is_void = undivided[0].target != self._target  # the map tasks have to run again
            return self._specs(undivided, (*(whole if is_void else self._choose(maps)), *idle)[: self._tasks])

        def guess(maps: Sequence[TaskResult]) -> list[TaskSpec] | None:
            undivided = merge.guess(maps)
            return None if undivided is None else self._specs(undivided, (*self._choose(()), *idle)[: self._tasks])

        cluster = self._steps.options.cluster
        if self._chosen is None and not getattr(cluster, "detaches", False):
            return Merge(merge.name, self._tasks, specs)
        self._choose(())  # a driver that detaches submits the reduce tasks before there are samples: it divides nothing
        return Merge(merge.name, self._tasks, specs, merge.is_known, guess)

    def _specs(self, specs: Sequence[TaskSpec], ranges: Sequence[KeyRange]) -> list[TaskSpec]:
        """Returns a spec for each range, from those of the partitions."""
        are_pieces = self._writes_pieces(sum(keys != NO_KEYS for keys in ranges))
        divided = []
        for task, keys in enumerate(ranges):
            spec = specs[keys.partition]
            assert isinstance(spec.source, RunSource)
            source = RunSource(keys=keys) if keys == NO_KEYS else replace(spec.source, keys=keys)
            if are_pieces and isinstance(spec.target, PartWrite):
                spec = replace(spec, target=spec.target.piece, sync=False)
            divided.append(replace(spec, task=task, source=source))
        return divided

    def _writes_pieces(self, ranges: int) -> bool:
        """Whether a join follows. On a cluster it always does, because the step's outputs stay with the workers."""
        return self._is_joined and (ranges > self._partitions or self._steps.options.cluster is not None)

    def _choose(self, maps: Sequence[TaskResult]) -> tuple[KeyRange, ...]:
        """Returns the ranges, which are the same whenever the step is repeated or resumed."""
        if self._chosen is None:
            files = [run.samples for run in self._runs] + [result.samples for result in maps]
            samples = [sample for some in files for sample in some or ()]
            if self._order.grouping_fields:
                from mrcore.engine.python.secondary_sort import group_samples
                from mrcore.runtime.stages.key_types import key_type_of

                samples = group_samples(samples, self._order, key_type_of(self._runs, maps))
            self._chosen = choose_ranges(samples, *self._scheme)
            if self._steps.execution.is_resumable:
                from mrcore.storage.filesystem.sealed import write_sealed

                write_sealed(self._path, msgspec.msgpack.encode(_StoredRanges(self._scheme, self._chosen, self._code)))
        return self._chosen

    def _stored(self) -> tuple[KeyRange, ...] | None:
        """Returns the ranges that the interrupted run has chosen, if it has."""
        from mrcore.storage.filesystem.sealed import read_sealed

        data = read_sealed(self._path)
        stored = None if data is None else msgspec.msgpack.decode(data, type=_StoredRanges)
        return stored.ranges if stored and (stored.scheme, stored.code) == (self._scheme, self._code) else None

    def _by_partition(self, pieces: Sequence[TaskResult]) -> list[list[TaskResult]]:
        """Returns the pieces of each partition, after checking that they cover every key exactly once."""
        parts: list[list[TaskResult]] = [[]]
        start = b""
        for piece in pieces:
            if piece.keys is None or (piece.keys.partition, piece.keys.start) != (len(parts) - 1, start):
                break
            parts[-1].append(piece)
            start = piece.keys.stop or b""
            if piece.keys.stop is None:
                parts.append([])
        if len(parts) - 1 != self._partitions or sum(map(len, parts[:-1])) != len(pieces):
            raise CorruptionError(
                f"the key ranges of the interrupted run are lost: {shown(self._path)}: remove the output directory, "
                "and run the job again"
            )
        return parts[:-1]


def choose_ranges(samples: Sequence[KeySample], partitions: int, tasks: int, columns: int) -> tuple[KeyRange, ...]:
    """Returns at most ``tasks`` ranges of similar size that cover all partitions, in order.

    Args:
        columns: keys that share so many leading columns stay in one range; ``ALL_COLUMNS``: equal keys do.
    """
    import heapq

    from mrcore.kernels.shuffle.merge import first_columns

    weights: list[dict[bytes, int]] = [{} for _ in range(partitions)]
    for partition, key, weight in samples:
        group = key if columns == ALL_COLUMNS else first_columns(key, columns)
        key_weights = weights[partition if partitions > 1 else 0]  # a single task may merge all partitions of the files
        key_weights[group] = key_weights.get(group, 0) + weight
    sizes = [sum(key_weights.values()) for key_weights in weights]
    counts = [1] * partitions
    # Each further task goes to the partition whose ranges are the largest.
    largest = sorted([(-size, at) for at, size in enumerate(sizes)]) if sum(sizes) >= SHUFFLE_BYTES_MIN else []
    spare = tasks - partitions
    while spare and largest:
        _, at = heapq.heappop(largest)
        if counts[at] < min(len(weights[at]), sizes[at] // RANGE_BYTES_MIN):
            counts[at] = counts[at] + 1
            spare = spare - 1
            heapq.heappush(largest, (-sizes[at] // counts[at], at))
    return tuple(
        [
            KeyRange(at, start or b"", stop)
            for at in range(partitions)
            for start, stop in itertools.pairwise([None, *_splitters(weights[at], counts[at]), None])
        ]
    )


def _splitters(weights: dict[bytes, int], ranges: int) -> list[bytes]:
    """Returns the first key of each range but the first. A heavy key gets a range, and the others share the rest."""
    splitters: list[bytes] = []
    left = sum(weights.values())  # the weight of this range and the later ones
    size = 0  # the weight of this range so far
    for number, (key, weight) in enumerate(sorted(weights.items())):
        later = ranges - 1 - len(splitters)
        is_full = (2 * size + weight) * (later + 1) > 2 * left  # this key would take it further from the mean
        if size and later and (is_full or len(weights) - number <= later):
            splitters.append(key)
            left = left - size
            size = 0
        size += weight
    return splitters

"""Divides the partitions of a shuffle into key ranges, so that the reduce phase has a task for every slot.

Map tasks sample the keys of their sorted runs. The driver chooses splitters from the samples, and each reduce task
merges one range of one partition. A partition's ranges, in order, contain the same records as the partition, so the
splitters affect only the load balance. Each part file is then concatenated from the pieces that its tasks wrote.

The number of reduce tasks must be fixed before the map tasks run, so it is derived from the input size. If the shuffled
data turns out to be small or to have few keys, the surplus tasks are idle.

Samples depend on when a map task spills, so a repeated attempt may report different samples. A resumable job therefore
stores the ranges in its work directory, as ``ranges-STAGE``, before any reduce task starts.

Because the samples come from the map output, this also works after Python functions and earlier stages. A partition is
not divided:

- if its pieces could not be concatenated: for Parquet and Arrow parts, with ``partition_by``, and under
  ``--tmp-limit``;
- if the task boundaries could affect a result (:mod:`mrcore.stages.operators.task_bounds`);
- if a limit follows a Python shuffle, because every range would compute the whole limit.

On a cluster, a task fetches only its range. With result verification it fetches its whole partition, because only
partitions have digests. The driver concatenates the pieces of plain part files as it fetches them. For compressed
output, object stores, datasets and very large inputs, tasks concatenate them, which sends the output over the network
once more.

Using more hash partitions instead of key ranges would change the order of the records, and with it the result of a
later ``first`` or stable sort.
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
from mrcore.plan.options import ClusterPlace
from mrcore.plan.physical.partitions import has_visible_parts
from mrcore.plan.physical.scans import Earlier, Files, Shuffled, Stored
from mrcore.runtime.stages import appended_parts

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.spec import KeySample, Target, TaskResult, TaskSpec
    from mrcore.executors.base import Step
    from mrcore.runtime.stages.runner import StageTasks
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.stage_steps import StageSteps

    Take = Callable[[TaskResult], None]

INPUT_BYTES_MIN = 4 * config.MIB  # the minimum stage input per reduce task
RANGE_BYTES_MIN = 512 * config.KIB  # the minimum size of a range, since every task has to open every run file
SHUFFLE_BYTES_MIN = 4 * config.MIB  # in a smaller shuffle, concatenating pieces costs more than dividing saves
SAMPLES_MIN = 32  # the minimum samples per run file, unless there are thousands of files
RANGE_SAMPLES = 128  # the driver's sample budget per range, across all run files
ALL_SAMPLES_MIN = 1 << 16  # the lower bound of the total sample budget: always affordable
SAMPLES_MAX = 1024  # the maximum samples per run file
ALL_COLUMNS = -1


class Reduced(NamedTuple):
    """The results of a step with reduce tasks.

    Attributes:
        maps: the results of its map tasks, if any.
        tasks: the results of the reduce tasks that were not idle, for the counters.
        parts: the stage's output in order: one part per partition, or the separate pieces if no result depends on the
            part boundaries.
    """

    maps: list[TaskResult]
    tasks: list[TaskResult]
    parts: list[TaskResult]


class KeyGroups(NamedTuple):
    """Specifies which distinct keys must go to the same reduce task.

    Attributes:
        columns: keys that are equal in this many leading columns stay together. With ``ALL_COLUMNS``, only equal keys
            do.
        order: the key order of a secondary sort, whose groups stay together.
    """

    columns: int = ALL_COLUMNS
    order: KeyOrder = KeyOrder()


def run_reduce_step(
    stage_tasks: StageTasks,
    step: Step,
    target: Target,
    take: Take | None = None,
    *,
    runs: Sequence[MaterializedPart] = (),
    may_guess: bool = False,
) -> Reduced:
    """Runs a step that ends with one reduce task per partition, dividing the partitions if slots are spare.

    Args:
        target: the target of the reduce tasks.
        take: called with each output part, in order.
        runs: the run files of earlier stages that the reduce tasks read.
        may_guess: see :meth:`mrcore.runtime.stages.stage_steps.StageSteps.run`.

    Raises:
        CorruptionError: the job is resumed, and the file with its ranges is damaged or missing.
    """
    steps = stage_tasks.steps
    index = stage_tasks.index
    partitions = len(step.tasks) if step.merge is None else step.merge.tasks
    # Round the desired task count up to a multiple of the partition count.
    input_bytes = _input_bytes(steps, index)
    tasks = partitions * -(-_tasks_wanted(steps, input_bytes) // partitions)
    if tasks > partitions and all(run.samples is not None for run in runs):
        is_joined = isinstance(target, PartWrite) and (target.is_result or has_visible_parts(steps.graph, index))
        groups = stage_tasks.key_groups()
        if groups is not None and _can_divide(steps, target, is_joined=is_joined):
            is_appended = stage_tasks.has_plain_pieces and appended_parts.can_append(steps, index, target, partitions)
            if is_appended := is_appended and is_joined:
                tasks = max(tasks, appended_parts.task_count(steps, input_bytes or 0) // partitions * partitions)
            ranges = _RangeReduceStep(steps, index, partitions, tasks, runs, target, groups, is_joined=is_joined)
            return ranges.run(step, take, may_guess=may_guess, is_appended=is_appended)
    first_half, second_half = steps.run(index, step, take, may_guess=may_guess)
    return Reduced([], first_half, first_half) if step.merge is None else Reduced(first_half, second_half, second_half)


def with_samples(steps: StageSteps, specs: Sequence[TaskSpec]) -> list[TaskSpec]:
    """Returns the map specs, with key sampling enabled if a later stage may divide the partitions into ranges."""
    tasks = _tasks_wanted(steps, _job_bytes(steps))
    return _sampled(specs, tasks) if tasks > 1 else list(specs)


def samples_for(ranges: int, files: int) -> int:
    """Returns the number of keys to sample in each of ``files`` run files, to choose ``ranges`` key ranges."""
    # The error of a splitter grows with the square root of the number of files. This keeps it near 4 % of a range.
    ideal_count = min(SAMPLES_MAX, max(SAMPLES_MIN, 8 * ranges // math.isqrt(files or 1)))
    # The driver holds all samples. With thousands of files, it accepts an error of 7 % to hold fewer.
    max_count = max(ALL_SAMPLES_MIN, RANGE_SAMPLES * ranges) // (files or 1)
    return min(ideal_count, max(2, max_count))


def _sampled(specs: Sequence[TaskSpec], tasks: int) -> list[TaskSpec]:
    """Returns the specs with enough key sampling on their shuffle outputs to choose ranges for ``tasks`` tasks."""
    samples = samples_for(tasks, len(specs))
    return [
        replace(spec, target=replace(spec.target, samples=samples)) if isinstance(spec.target, ShuffleWrite) else spec
        for spec in specs
    ]


def _can_divide(steps: StageSteps, target: Target, *, is_joined: bool) -> bool:
    """Whether several tasks may share the work of a partition that is written to ``target``."""
    if not isinstance(target, PartWrite):
        return True
    return steps.can_join(target) if is_joined else target.limit is None


def _tasks_wanted(steps: StageSteps, input_bytes: int | None) -> int:
    """Returns the number of reduce tasks that an input of this size justifies. The size of a pipe is None."""
    if input_bytes is None:  # a job on a pipe is never resumed, so its task count may depend on the workers
        return steps.sizing.slots if steps.executor.workers else 1
    return max(1, min(steps.sizing.slots, input_bytes // INPUT_BYTES_MIN))


def _job_bytes(steps: StageSteps) -> int | None:
    """Returns the total size of the job's input files and cached datasets, or None if it reads a pipe."""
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

    scheme: tuple[int, int, int]  # (partitions, maximum tasks, key columns that define a group)
    ranges: tuple[KeyRange, ...]
    code: str = ""  # the stage digest of a secondary sort: splitters chosen for other code might cut its groups


class _RangeReduceStep:
    """Runs one reduce step with its partitions divided into key ranges, for at most ``tasks`` tasks.

    With ``is_joined``, the pieces of each partition are concatenated into one part afterwards.
    """

    def __init__(
        self,
        steps: StageSteps,
        index: int,
        partitions: int,
        tasks: int,
        runs: Sequence[MaterializedPart],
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

    def run(self, step: Step, take: Take | None, *, may_guess: bool, is_appended: bool) -> Reduced:
        """Runs the step with one reduce task per key range, and joins each partition's task outputs if required.

        Args:
            is_appended: whether the driver joins them, as they arrive.
        """
        steps = self._steps
        merge = step.merge
        target = self._target
        if merge is None:
            step = step._replace(tasks=self._specs(step.tasks, self._choose(())))
        else:
            step = step._replace(tasks=_sampled(step.tasks, self._tasks), merge=self._divided(merge))

        appender = appended_parts.PartAppender(steps, self._index, target, take)

        def take_piece(piece: TaskResult) -> None:
            if piece.keys == NO_KEYS:
                return
            if is_appended and self._writes_pieces(len(self._choose(()))):
                assert piece.keys is not None
                appender.append(piece, is_last=piece.keys.stop is None)
            elif take is not None and not self._is_joined:
                take(piece)

        steps.executor.grow(min(steps.sizing.workers, self._tasks))
        step = step._replace(is_interim=self._is_joined)
        with appender:
            first_half, second_half = steps.run(self._index, step, take_piece, may_guess=may_guess, pieces_of=target)
        maps, pieces = ([], first_half) if merge is None else (first_half, second_half)
        pieces = [piece for piece in pieces if piece.keys != NO_KEYS]
        parts = self._by_partition(pieces)
        if not self._is_joined or pieces[0].doubt:
            return Reduced(maps, pieces, pieces)
        if appender.parts:
            steps.keep_interim()
            return Reduced(maps, pieces, appender.parts)
        if self._writes_pieces(len(pieces)):
            assert isinstance(target, PartWrite)
            return Reduced(maps, pieces, steps.join(self._index, parts, target, take))
        # No partition was divided, so the pieces are already whole parts.
        steps.keep_interim()
        if take is not None:
            for part in pieces:
                take(part)
        return Reduced(maps, pieces, pieces)

    def _divided(self, merge: Merge) -> Merge:
        """Returns the step's reduce phase with one task per key range, padded with idle tasks to the fixed count."""
        whole_partitions = tuple(map(KeyRange, range(self._partitions)))
        idle = (NO_KEYS,) * self._tasks

        def specs(maps: Sequence[TaskResult]) -> list[TaskSpec]:
            undivided = merge.specs(maps)
            must_rerun_maps = undivided[0].target != self._target
            ranges = whole_partitions if must_rerun_maps else self._choose(maps)
            return self._specs(undivided, (*ranges, *idle)[: self._tasks])

        def guess(maps: Sequence[TaskResult]) -> list[TaskSpec] | None:
            undivided = merge.guess(maps)
            return None if undivided is None else self._specs(undivided, (*self._choose(()), *idle)[: self._tasks])

        cluster = self._steps.options.cluster
        if self._chosen is None and not (isinstance(cluster, ClusterPlace) and cluster.detaches):
            return Merge(merge.name, self._tasks, specs)
        self._choose(())  # a detaching driver submits the reduce tasks before any samples exist, so it divides nothing
        return Merge(merge.name, self._tasks, specs, merge.is_known, guess)

    def _specs(self, specs: Sequence[TaskSpec], ranges: Sequence[KeyRange]) -> list[TaskSpec]:
        """Returns a spec for each key range, derived from the spec of the range's partition."""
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
        """Whether the reduce tasks write fragments of part files, which a later step concatenates.

        On a cluster that step is needed even for undivided partitions, because the outputs stay on the workers.
        """
        return self._is_joined and (ranges > self._partitions or self._steps.options.cluster is not None)

    def _choose(self, maps: Sequence[TaskResult]) -> tuple[KeyRange, ...]:
        """Chooses the key ranges on the first call, and returns the same ranges if the step is rerun or resumed."""
        if self._chosen is None:
            samples_by_file = [run.samples for run in self._runs] + [result.samples for result in maps]
            samples = [sample for file_samples in samples_by_file for sample in file_samples or ()]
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
        """Returns the ranges stored by the interrupted run, or None if there are none that fit this step."""
        from mrcore.storage.filesystem.sealed import read_sealed

        data = read_sealed(self._path)
        stored = None if data is None else msgspec.msgpack.decode(data, type=_StoredRanges)
        return stored.ranges if stored and (stored.scheme, stored.code) == (self._scheme, self._code) else None

    def _by_partition(self, pieces: Sequence[TaskResult]) -> list[list[TaskResult]]:
        """Groups the reduce results by partition, after checking that their ranges cover every key exactly once."""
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
        columns: keys that are equal in this many leading columns stay in one range. With ``ALL_COLUMNS``, only equal
            keys do.
    """
    import heapq

    from mrcore.kernels.shuffle.merge import first_columns

    # Sum the sampled bytes by partition and key group.
    weights: list[dict[bytes, int]] = [{} for _ in range(partitions)]
    for partition, key, weight in samples:
        group = key if columns == ALL_COLUMNS else first_columns(key, columns)
        key_weights = weights[partition if partitions > 1 else 0]  # a single task may merge all partitions of the files
        key_weights[group] = key_weights.get(group, 0) + weight
    sizes = [sum(key_weights.values()) for key_weights in weights]
    range_counts = [1] * partitions
    # Give each spare task to the partition with the largest ranges, using a heap of negated range sizes. A partition
    # leaves the heap when it has too few sampled keys or bytes for another range.
    heap = sorted([(-size, index) for index, size in enumerate(sizes)]) if sum(sizes) >= SHUFFLE_BYTES_MIN else []
    spare_tasks = tasks - partitions
    while spare_tasks and heap:
        _, index = heapq.heappop(heap)
        if range_counts[index] < min(len(weights[index]), sizes[index] // RANGE_BYTES_MIN):
            range_counts[index] = range_counts[index] + 1
            spare_tasks = spare_tasks - 1
            heapq.heappush(heap, (-sizes[index] // range_counts[index], index))
    ranges: list[KeyRange] = []
    for index in range(partitions):
        splitters = _splitters(weights[index], range_counts[index])
        for start, stop in itertools.pairwise([None, *splitters, None]):
            ranges.append(KeyRange(index, start or b"", stop))
    return tuple(ranges)


def _splitters(weights: dict[bytes, int], ranges: int) -> list[bytes]:
    """Returns the keys that divide weighted samples into at most ``ranges`` ranges of similar weight.

    Keys are added to the current range in order. A new range starts when the next key would move the range's weight
    further from the mean of the remaining ranges, or when each remaining range needs one of the remaining keys. So a
    heavy key gets its own range, and the other ranges share the rest evenly.
    """
    splitters: list[bytes] = []
    remaining_weight = sum(weights.values())  # the weight of this range and the later ones
    range_weight = 0  # the weight of this range so far
    for key_index, (key, weight) in enumerate(sorted(weights.items())):
        later_ranges = ranges - 1 - len(splitters)
        # The key's midpoint lies past the mean weight of the remaining ranges.
        is_full = (2 * range_weight + weight) * (later_ranges + 1) > 2 * remaining_weight
        if range_weight and later_ranges and (is_full or len(weights) - key_index <= later_ranges):
            splitters.append(key)
            remaining_weight = remaining_weight - range_weight
            range_weight = 0
        range_weight += weight
    return splitters

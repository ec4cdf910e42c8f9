"""The tasks of a keyed operator in a batch job; :mod:`mrcore.stages.keyed.driver` plans them.

They are the two halves of :mod:`mrcore.engine.keyed.operators`, with the end of the input as the only watermark:

``distribute``
    Reads a split of one input, sorts its events by time, and shuffles them by a hash of their key. The last segment of
    each partition has only the greatest event time that the task has seen.
``evaluate``
    Merges the events of a partition, and writes the resulting rows.
"""

from __future__ import annotations

import itertools
import os

import msgspec

from mrcore.base.findings import now_reading
from mrcore.engine.keyed import operators
from mrcore.engine.keyed.event_queue import BLOCK_BYTES_MAX, BLOCK_BYTES_MIN, time_key, time_of
from mrcore.engine.keyed.runs import Run, RunFolder
from mrcore.engine.keyed.steps import AnyKeyedStep
from mrcore.engine.operators.row_spec import Clock, columns_after
from mrcore.engine.parts import open_part
from mrcore.engine.rows.failing_rows import FailingRowSkipper
from mrcore.engine.rows.row_pipeline import memory_of_ids, pipeline_of, tables_of
from mrcore.engine.scan.row_reader import held_by_reader, reader_of
from mrcore.engine.scan.unpacking import held_by_unpacking, sequential
from mrcore.engine.spec import NO_DOCUMENT, KeyedTask, PartWrite, RowSource, ShuffleWrite, TaskResult
from mrcore.errors import MrcoreError, UserCodeError, shown
from mrcore.kernels.streaming.sorted_records import divide_by_hash
from mrcore.storage.intermediate.runfile import RunReader, RunWriter
from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec

ROW_BITS = 40  # the low bits of an event's position, which number the rows within a task
BUFFER_BYTES = 2 << 20  # the memory that a task reserves for the batches that it reads and writes
# Lower bound on the memory that is given to the sort buffer or the operator.
MEMORY_MIN = 1 << 20
PARTITIONS_SHARE = 8  # the per-partition output buffers may use an eighth of the memory


def run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of either phase; see :func:`mrcore.engine.task.run_task`."""
    work = spec.operator
    assert isinstance(work, KeyedTask)
    env.drop()  # frees the buffers that were kept for other map tasks
    step = msgspec.msgpack.decode(work.step, type=AnyKeyedStep)
    numbers = itertools.count()
    spill_directory = RunFolder(lambda: b"%s.merge-%d" % (env.output, next(numbers)), is_lasting=False, disk=env.disk)
    if work.phase == "distribute":
        return _distribute(spec, env, work, step, spill_directory)
    return _evaluate(spec, env, work, step, spill_directory)


def _distribute(
    spec: TaskSpec, env: TaskEnv, work: KeyedTask, step: AnyKeyedStep, spill_directory: RunFolder
) -> TaskResult:
    """Scans a split, sorts its events by time, and writes them to a run file that is partitioned by key hash."""
    source = spec.source
    target = spec.target
    assert isinstance(source, RowSource) and isinstance(target, ShuffleWrite)
    memory = (
        spec.memory - held_by_reader(source.form, source.spans, spec.memory) - held_by_unpacking(source, spec.memory)
    )
    tables = tables_of(source.steps, source.sides, memory, env)
    memory -= sum([table.memory_bytes for table in tables])
    id_bytes = memory_of_ids(source.steps, memory)
    memory = max(MEMORY_MIN, memory - id_bytes - BUFFER_BYTES)
    reader = reader_of(source, spec.memory, env.progress, env.left_out, env.folder)
    pipeline = pipeline_of(source.columns, source.steps, source.sides, tables, env)
    pipeline.begin_task(spec.task)
    pipeline.set_dedup_budget(id_bytes, os.path.dirname(env.output))
    has_clock = any(isinstance(row_step, Clock) for row_step in source.steps)
    clock = pipeline.clock if work.tracks_latest and has_clock else None
    if clock is not None:
        clock.tracks_latest = True
    # Any further inputs supply only the greatest event times of earlier stages.
    has_rows = work.input < len(step.input_sides)
    columns = {work.input: columns_after(source.columns, source.steps)} if has_rows else {}
    buffer = operators.SortBuffer(step, columns, memory * 3 // 4, spill_directory)
    sound_rows = FailingRowSkipper(source, env.left_out)
    latest_time = TIME_MIN
    bytes_in = 0
    for span in map(env.located, source.spans):
        now_reading(None if span.document == NO_DOCUMENT else span.path)
        pipeline.begin(span.path, continues=span.continues)
        try:
            with sequential(span, source, env) as text:
                for batch in itertools.chain.from_iterable(
                    map(pipeline.run, sound_rows.valid_batches(reader, text, span.path))
                ):
                    if has_rows:
                        buffer.add(work.input, batch, spec.task << ROW_BITS)
                    else:
                        latest_time = max([latest_time, *[time for time in batch.values(0) if time is not None]])
            bytes_in += text.stop - text.start
        except OverflowError as error:
            raise MrcoreError(f"{error}: {shown(span.path)}") from error
        if clock is not None:
            latest_time = max(latest_time, clock.latest)
    with RunWriter(
        env.output, target.partitions, kind="values", sync=spec.sync, disk=env.disk, compress=target.compress
    ) as run:
        _write_partitions(run, buffer.release(TIME_MAX), memory // PARTITIONS_SHARE)
        # End every partition with the greatest event time, which the evaluate task needs for timers.
        for partition in range(target.partitions):
            run.segment(partition, [time_key(latest_time)], lambda: 1)
    counters = dict(pipeline.counters())
    if late_rows := buffer.take_late():
        counters["rows_late"] = counters.get("rows_late", 0) + late_rows
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run.size,
        reader.rows - sound_rows.skipped,
        reader.rows,
        run.check,
        skipped=reader.skipped + sound_rows.skipped,
        pruned=reader.pruned,
        counters=tuple(counters.items()),
    )


def _write_partitions(run: RunWriter, blocks: Iterable[bytes], memory: int) -> None:
    """Distributes time-sorted events to the partitions of ``run`` by key hash.

    Each partition's buffer is written as a segment whenever it fills a block, so the segments stay in time order.
    """
    block_bytes = min(BLOCK_BYTES_MAX, max(BLOCK_BYTES_MIN, memory // run.partitions))
    buffers = [bytearray() for _ in range(run.partitions)]
    for block in blocks:
        partitioned_block, sizes = divide_by_hash(block, run.partitions, is_in_value=True)
        view = memoryview(partitioned_block)
        for partition, (start, end) in enumerate(itertools.pairwise(itertools.accumulate(sizes, initial=0))):
            buffers[partition] += view[start:end]
            if len(buffers[partition]) >= block_bytes:
                run.segment(partition, [memoryview(buffers[partition])], lambda: 1)
                buffers[partition] = bytearray()
    for partition, events in enumerate(buffers):
        run.segment(partition, [memoryview(events)], lambda: 1)


def _evaluate(
    spec: TaskSpec, env: TaskEnv, work: KeyedTask, step: AnyKeyedStep, spill_directory: RunFolder
) -> TaskResult:
    """Merges one partition's events by time, runs the keyed operator on them, and writes the output rows."""
    assert isinstance(spec.target, PartWrite) and isinstance(spec.source, RowSource)
    function = None
    if work.code is not None:
        from mrcore.engine.keyed.user_calls import function_in
        from mrcore.engine.task_plan import read_plan

        # Programs written for 0.11.0 may rely on two differences from other user functions: each task starts with a
        # fresh copy of the script's globals, and sets no memory limit through env.contain().
        if env.definitions is not None:
            env.definitions.load_again()
        function = function_in(read_plan(work.code, env.file(work.code.name), env.definitions))
    skips = _SkippedCalls(env, spec.source.skips)
    operator = operators.operator_of(
        step, function, max(MEMORY_MIN, spec.memory - BUFFER_BYTES), spill_directory, skips.skip
    )
    latest_time = TIME_MIN
    bytes_in = 0
    # Each distribute task contributes one sorted run of events, followed by its greatest event time.
    for name in work.runs:
        path = env.run_file(name, spec.task)
        with RunReader(path) as run:
            *segments, time_segment = run.segments(spec.task)
            latest_time = max(latest_time, time_of(b"".join(run.blocks(time_segment))))
        if size := sum([segment.raw_bytes for segment in segments]):
            operator.timers.add_run(Run(_blocks_of(path, spec.task, env), size))
            bytes_in += size
    if isinstance(operator, operators.Process):
        operator.calls.last_event = latest_time
        operator.calls.may_skip = spec.source.skips > 0
    with open_part(env.output, spec.target, sync=spec.sync, disk=env.disk) as part:
        for batch in operator.run((), TIME_MAX):
            part.add(batch)
    calls = operator.calls.count if isinstance(operator, operators.Process) else part.rows
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        part.size,
        calls - skips.count,
        part.rows,
        part.check,
        payload=part.payload,
        raw_bytes=part.raw_bytes,
        skipped=skips.count,
    )


def _blocks_of(path: bytes, partition: int, env: TaskEnv) -> Iterator[bytes | memoryview]:
    """Yields a partition's blocks of events, omitting the last segment, which holds only the greatest event time."""
    with RunReader(path) as run:
        for segment in run.segments(partition)[:-1]:
            yield from run.blocks(segment)
            env.progress(0)


class _SkippedCalls:
    """Records the failed calls of a user's function, and raises the error once they exceed the limit."""

    def __init__(self, env: TaskEnv, limit: int) -> None:
        self._log = env.left_out
        self._limit = limit
        self.count = 0

    def skip(self, error: UserCodeError, reason: str, row: object) -> None:
        """Logs ``row`` as skipped, or raises ``error`` if the limit on skipped rows has been reached."""
        from mrcore.engine.skipped_rows import TEXT_BYTES, SkippedRow

        if self.count >= self._limit:
            raise error
        self.count += 1
        if not self._log.is_full:
            text = repr(row).encode(errors="backslashreplace")[:TEXT_BYTES]
            self._log.add(SkippedRow(b"", self.count, -1, -1, "row", "", reason, text))

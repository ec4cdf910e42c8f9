"""The reduce task of a Hadoop Streaming job: merges its partition, and writes the reducer's output."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator

from mrcore.base.tuples import NamedTuple
from mrcore.engine.context import Context
from mrcore.engine.environment import TaskEnv
from mrcore.engine.parts import open_part
from mrcore.engine.parts.write_behind import write_behind
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import PartWrite, TaskResult, TaskSpec
from mrcore.kernels.shuffle.hadoop_lines import LineJoiner
from mrcore.stages.hadoop.task_programs import TaskPrograms

_BLOCK_BYTES = 192 << 10  # a block of merged records, which stays in the cache together with its lines

Write = Callable[[bytes | memoryview], None]


class _Counts(NamedTuple):
    groups: int
    records_in: int
    records_out: int


def run_streaming_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task; see :func:`mrcore.engine.task.run_task`."""
    assert isinstance(spec.target, PartWrite)
    place = f"reduce task {spec.task}"
    memory = spec.memory // 2  # the other half is for long lines, or for the state of an aggregate
    with TaskPrograms(spec, env, "reduce", place, {}) as programs, open_merge(spec, env, memory, "values") as merging:
        job = programs.job
        merge = iter(merging.final("records", None, _BLOCK_BYTES))
        # Fetch the first block now: it triggers any intermediate merge passes, which may need every file descriptor.
        first_block = next(merge, None)
        blocks = itertools.chain([] if first_block is None else [first_block], merge)
        with (
            open_part(env.output, spec.target, sync=spec.sync, disk=env.disk) as part,
            # Write in the background, because by default a job has only one reduce task.
            write_behind(part.write) as write_later,
        ):

            def write(text: bytes | memoryview) -> None:
                write_later(text)
                env.progress(0)

            if job.aggregates:
                from mrcore.stages.hadoop.aggregate import write_aggregates

                counts = _Counts(*write_aggregates(job, blocks, write, place, memory))
            elif not job.reducer:
                counts = _copy_lines(programs, blocks, write)
            elif first_block is None:
                counts = _run_reducer_on_empty_input(programs)
            else:
                counts = _run_reducer(programs, blocks, write)
    programs.count("Reduce input groups", counts.groups)
    programs.count("Reduce input records", counts.records_in)
    programs.count("Reduce output records", counts.records_out)
    return TaskResult(
        spec.task,
        env.output,
        merging.bytes_in,
        part.size,
        counts.records_in,
        counts.records_out,
        part.check,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
        counters=programs.ctx.counts(),
    )


def _copy_lines(programs: TaskPrograms, blocks: Iterator[memoryview], write: Write) -> _Counts:
    """Writes the merged records as lines, for a job without a reducer program, and returns the counts."""
    job = programs.job
    joiner = LineJoiner(job.shuffled, job.output_separator, bool(job.sort_fields))
    for block in blocks:
        for text in joiner.of_records(block):
            write(text)
    return _Counts(joiner.groups, joiner.lines, joiner.lines)


def _run_reducer(programs: TaskPrograms, blocks: Iterator[memoryview], write: Write) -> _Counts:
    """Pipes the merged records through the reducer program, writes its output, and returns the counts."""
    job = programs.job
    to_reducer = LineJoiner(job.shuffled, job.reduce_input_separator, bool(job.sort_fields))
    to_part = LineJoiner(job.reduce_output, job.output_separator)

    def write_all(outputs: Iterator[memoryview]) -> None:
        for lines in outputs:
            for text in to_part.of_lines(lines):
                write(text)

    with programs.running("reducer", job.reducer) as reducer:
        for block in blocks:
            for text in to_reducer.of_records(block):
                write_all(reducer.feed(text))
        write_all(reducer.finish())
    return _Counts(to_reducer.groups, to_reducer.lines, to_part.lines)


def _run_reducer_on_empty_input(programs: TaskPrograms) -> _Counts:
    """Runs the reducer of an empty partition as Hadoop does: it may fail, but its output and counters are dropped."""
    discarded = Context(programs.ctx.task, "reduce", lambda kind, text: None)
    with programs.running("reducer", programs.job.reducer, discarded) as reducer:
        for _ in reducer.finish():
            pass
    return _Counts(0, 0, 0)

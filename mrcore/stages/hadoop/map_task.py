"""The map task of a Hadoop Streaming job: runs the mapper on one split, and sorts or directly writes its output.

A combiner runs once per partition, on all of the mapper's output for that partition. If it ran on every spill, as in
Hadoop, the result of a non-associative combiner would depend on the task's memory.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterable

from mrcore.engine.environment import TaskEnv
from mrcore.engine.parts import open_part
from mrcore.engine.scan.unpacking import feed_text, held_by_unpacking
from mrcore.engine.shuffle.merging import Limits, Merging
from mrcore.engine.spec import PartWrite, ShuffleWrite, StreamingTask, TaskResult, TaskSpec, TextSource
from mrcore.engine.text.combiner import BUFFER_BYTES
from mrcore.errors import shown
from mrcore.kernels.shuffle.hadoop_lines import LineJoiner, LineSorter
from mrcore.kernels.shuffle.sort_buffer import SortBuffer, bytes_min
from mrcore.stages.hadoop.job import KeySplit, StreamingJob
from mrcore.stages.hadoop.mapper_input import MapperInput
from mrcore.stages.hadoop.task_programs import TaskPrograms
from mrcore.storage.intermediate.runfile import BLOCK_SIZE, RunWriter

_SAMPLE_BYTES = 256 << 10  # the sort's key ranges are chosen from this many bytes of a program's first lines
_RECORD_OVERHEAD = 4  # the approximate bytes that a record takes in the buffer, in addition to its line


def run_streaming_map(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a map task; see :func:`mrcore.engine.task.run_task`."""
    task = spec.operator
    assert isinstance(task, StreamingTask)
    (span,) = spec.spans
    properties = {
        "mapreduce.map.input.file": os.fsdecode(task.input),
        "mapreduce.map.input.start": str(task.start),
        "mapreduce.map.input.length": str(task.length),
    }
    with TaskPrograms(spec, env, "map", f"map task {task.number} of {shown(span.path)}", properties) as programs:
        map_task = _MapTask(spec, env, programs)
        return map_task.write_part(spec.target) if isinstance(spec.target, PartWrite) else map_task.write_runs()


class _MapTask:
    """One attempt of a Hadoop Streaming map task."""

    def __init__(self, spec: TaskSpec, env: TaskEnv, programs: TaskPrograms) -> None:
        assert isinstance(spec.source, TextSource)
        self._spec = spec
        self._source = spec.source
        self._env = env
        self._programs = programs
        self._job = programs.job
        self._bytes_in = 0
        self._records_in = 0

    def write_part(self, target: PartWrite) -> TaskResult:
        """Runs the mapper of a map-only job, and writes its output directly to a part file."""
        spec = self._spec
        joiner = LineJoiner(self._job.map_output, self._job.output_separator)
        with open_part(self._env.output, target, sync=spec.sync, disk=self._env.disk) as part:

            def write(lines: memoryview) -> None:
                for text in joiner.of_lines(lines):
                    part.write(text)

            self._run_mapper(write)
        self._programs.count("Map output records", joiner.lines)
        return TaskResult(
            spec.task,
            self._env.output,
            self._bytes_in,
            part.size,
            self._records_in,
            joiner.lines,
            part.check,
            joiner.lines,
            counters=self._programs.ctx.counts(),
        )

    def write_runs(self) -> TaskResult:
        """Runs the mapper and any combiner, and writes their output as sorted runs for the shuffle."""
        spec = self._spec
        env = self._env
        job = self._job
        assert isinstance(spec.target, ShuffleWrite)
        # The other half is for long lines, and for the merge that feeds a combiner.
        memory = (spec.memory - held_by_unpacking(self._source, spec.memory)) // 2
        buffer_bytes = max(min(BUFFER_BYTES, memory), bytes_min(job.reducers))
        buffer = SortBuffer(buffer_bytes, job.reducers, kind="values")
        with contextlib.ExitStack() as stack:
            run = stack.enter_context(
                RunWriter(
                    env.output,
                    job.reducers,
                    kind="values",
                    sync=spec.sync,
                    disk=env.disk,
                    compress=spec.target.compress,
                )
            )
            mapper_run = run
            with contextlib.ExitStack() as mapper_stack:
                if job.combiner:
                    # The mapper's runs go to a temporary file, and the combiner writes the task's output.
                    path = env.output + b".merge-0"
                    mapper_run = RunWriter(path, job.reducers, kind="values", sync=False, disk=env.disk, compress=False)
                    stack.callback(self._remove, path)
                    mapper_stack.enter_context(mapper_run)
                mapper_output = _SortedRuns(buffer, buffer_bytes, job, job.map_output, mapper_run)
                final_output = mapper_output
                self._run_mapper(mapper_output.add)
                mapper_output.finish()
            if job.combiner:
                final_output = _SortedRuns(buffer, buffer_bytes, job, job.reduce_output, run, has_ranges=True)
                self._combine(path, final_output, memory // 2)
        self._programs.count("Map output records", mapper_output.lines)
        return TaskResult(
            spec.task,
            env.output,
            self._bytes_in,
            run.size,
            self._records_in,
            final_output.lines,
            run.check,
            mapper_output.lines,
            mapper_output.spills,
            memory=buffer.memory_bytes,
            counters=self._programs.ctx.counts(),
        )

    def _run_mapper(self, consume: Callable[[memoryview], None]) -> None:
        """Pipes the task's split through the mapper, and passes each block of output lines to ``consume``."""
        (span,) = self._source.spans
        with self._programs.running("mapper", self._job.mapper) as mapper:

            def write(text: memoryview) -> None:
                for lines in mapper.feed(text):
                    consume(lines)

            feed = MapperInput(write, self._spec.memory, self._job, span.start)
            if span.size:
                self._bytes_in = feed_text(feed, span, self._source, self._env, copied=True)  # type: ignore[arg-type]
            feed.finish()
            for lines in mapper.finish():
                consume(lines)
        self._records_in = feed.records
        self._programs.count("Map input records", feed.records)

    def _combine(self, path: bytes, combined: _SortedRuns, memory: int) -> None:
        """Runs the combiner on each partition of the run file at ``path``, and writes its output to ``combined``.

        Output lines stay in their input's partition, even if the combiner changes their keys.
        """
        job = self._job
        joiner = LineJoiner(job.map_output, job.reduce_input_separator, bool(job.sort_fields))
        numbers = iter(range(1, 1 << 62))  # numbers for temporary merge files; the input file has number 0
        for partition in range(job.reducers):
            with Merging(
                [], Limits(memory), self._env.output, kind="values", disk=self._env.disk, numbers=numbers
            ) as runs:
                runs.add([path], partition)
                if runs.runs:
                    texts = (text for block in runs.final("records", None) for text in joiner.of_records(block))
                    self._run_combiner(texts, combined, partition)
        combined.finish()
        self._programs.count("Combine input records", joiner.lines)
        self._programs.count("Combine output records", combined.lines)

    def _run_combiner(self, texts: Iterable[memoryview], combined: _SortedRuns, partition: int) -> None:
        """Pipes one partition's sorted lines through a new combiner process, and adds its output to ``combined``."""
        with self._programs.running("combiner", self._job.combiner) as combiner:
            for text in texts:
                for lines in combiner.feed(text):
                    combined.add(lines, partition)
            for lines in combiner.finish():
                combined.add(lines, partition)

    def _remove(self, path: bytes) -> None:
        """Deletes a temporary file if it exists, and returns its size to the disk budget."""
        with contextlib.suppress(FileNotFoundError):
            size = os.path.getsize(path)
            os.unlink(path)
            if self._env.disk is not None:
                self._env.disk.give(size)


class _SortedRuns:
    """Collects lines in a sort buffer, and spills them as sorted runs whenever the buffer is full.

    Args:
        has_ranges: the buffer's key ranges are already chosen, so no sample is needed.
    """

    def __init__(
        self,
        buffer: SortBuffer,
        buffer_bytes: int,
        job: StreamingJob,
        split: KeySplit,
        run: RunWriter,
        *,
        has_ranges: bool = False,
    ) -> None:
        self.spills = 0
        self._buffer = buffer
        self._buffer_bytes = buffer_bytes
        self._sorter = LineSorter(buffer, job, split)
        self._run = run
        self._sample = None if has_ranges else bytearray()

    @property
    def lines(self) -> int:
        return self._sorter.lines

    def add(self, lines: memoryview | bytearray, partition: int = -1) -> None:
        """Adds complete lines to ``partition``, or by default to the partition of each line's key."""
        # Hold back the first lines until there are enough to choose the buffer's key ranges.
        if self._sample is not None:
            self._sample += lines
            if len(self._sample) < _SAMPLE_BYTES:
                return
            lines = self._sample
            self._sample = None
            record_bytes = len(lines) // lines.count(b"\n") + _RECORD_OVERHEAD
            self._sorter.choose_ranges(lines, self._buffer_bytes // record_bytes)
        position = 0
        while (position := self._sorter.add(lines, position, partition)) < len(lines):
            self.spills += 1
            self._buffer.choose_largest()
            self._write()

    def finish(self) -> None:
        """Writes the remaining lines."""
        if self._sample is not None:
            lines = self._sample
            self._sample = None
            self.add(lines)
        self._write()

    def _write(self) -> None:
        """Writes the buffer as sorted runs, and empties it."""
        buffer = self._buffer
        while buffer.begin_run():
            for partition in range(buffer.partitions):
                self._run.segment(partition, buffer.blocks(partition, BLOCK_SIZE), lambda: buffer.records)
        buffer.clear()

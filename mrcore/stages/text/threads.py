"""Runs a text stage in threads of the calling process, which count into one table and need no intermediate files.

:mod:`.thread_choice` decides whether a job does. :mod:`.thread_map` fills the table, and :mod:`.thread_reduce` sorts
it. The job's history shows each of these as one task.

If anything fails before the first line is written, the table is freed and the workers run the stage instead. They
either succeed, because they can spill, or report the error as they do in every job.
"""

from __future__ import annotations

import contextlib
import time

from msgspec.structs import replace

from mrcore.base.ids import AttemptId
from mrcore.engine.parts import open_part
from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.errors import MrcoreError
from mrcore.executors.job_events import AttemptBegan, AttemptEnded, Consumed, StageBegan, numbers_of
from mrcore.kernels.counting import sorted_pairs
from mrcore.kernels.counting.shared_table import SharedTable, TableUnfit
from mrcore.plan.physical.outputs import Lines
from mrcore.runtime.stages.scan_sources import text_sources
from mrcore.stages.text.distribution import keeps_parts
from mrcore.stages.text.plan import Count, Index
from mrcore.stages.text.thread_choice import reader_share, table_bytes
from mrcore.stages.text.thread_map import TableMap
from mrcore.stages.text.thread_reduce import TableReduce
from mrcore.stages.text.thread_team import ThreadTeam
from mrcore.stages.text.top_lines import top_lines
from mrcore.storage.inputs.mapped import shown_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.stages.text.driver import TextTasks
    from mrcore.stages.text.thread_reduce import Chunk

WORKER_NAME = "threads"  # in the job's history
HISTORY_POLL_S = 0.2
TEXT_BYTES_PER_ID = 256  # for the first size of the table
FIRST_IDS_MAX = 1 << 16
TOP_CHUNK_BYTES = 16 << 10  # Python parses every line, and can raise the least count only between chunks


class ThreadedStage:
    """One run of a text stage in threads."""

    def __init__(self, tasks: TextTasks) -> None:
        self._tasks = tasks
        self._steps = tasks.steps
        self._control = tasks.steps.execution.control
        self._target = tasks.target
        self._team = ThreadTeam(tasks.steps.sizing.threads, self._poll)
        number = tasks.steps.numbers.take(tasks.index)
        self._control.steps[number] = tasks.graph, tasks.index
        self._step_name = f"i{number}"
        self._map: TableMap | None = None  # while it runs
        self._reported_bytes = 0
        self._polled_at = time.monotonic()
        reducer = tasks.reducer
        self._count_min = reducer.least if isinstance(reducer, Count) else 1
        self._top = self._target.top if isinstance(self._target, PartWrite) else None
        self._has_counts = isinstance(self._target, PartWrite) and self._target.form != "keys"
        if isinstance(reducer, Index):
            self._mode = "occurrences" if reducer.counts else "documents"
            self._has_counts = reducer.counts
        elif tasks.text.keys.ngrams:
            self._mode = "bigrams"
        else:
            self._mode = "counts" if self._has_counts or self._count_min > 1 else "keys"

    def run(self) -> int | None:
        """Runs the stage and returns its number of parts; or None, with nothing written, if the workers must run it."""
        try:
            return self._run()
        except BaseException as error:
            _clear_frames(error)  # a notebook keeps the last error, which would keep the table
            raise

    def _run(self) -> int | None:
        steps = self._steps
        attempt = self._begin("map", 0)
        try:
            mapped, reduce = self._count_and_group()
        except (TableUnfit, MrcoreError, MemoryError, OSError, RuntimeError) as error:
            if not (self._team.has_failed or isinstance(error, TableUnfit | MemoryError)):
                raise  # a cancellation, or the error of a signal handler, such as the TimeoutError of an alarm
            self._control.check()  # the error may be the one with which the job was stopped
            self._control.say(Consumed(-self._reported_bytes))
            self._control.say(AttemptEnded(attempt, WORKER_NAME, "discarded", f"the workers take over: {error}"))
            self._control.say(StageBegan("map", self._step_name, 0, 0))  # this task no longer counts in the progress
            steps.sizing = steps.sizing._replace(threads=0, no_threads=str(error))
            _clear_frames(error)  # frees the table before the workers start
            return None
        self._control.say(AttemptEnded(attempt, WORKER_NAME, "committed", numbers=numbers_of(mapped)))
        self._tasks.count_maps([mapped])
        steps.clock.lap("map")
        steps.execution.check_inputs()

        attempt = self._begin("reduce", 1)
        reduced, parts = self._write(reduce)
        self._control.say(AttemptEnded(attempt, WORKER_NAME, "committed", numbers=numbers_of(reduced)))
        steps.counters.add_reduces([reduced], native=True)
        steps.execution.written_bytes += reduced.bytes_out
        return self._tasks.joiner.finish(parts) or 1

    def _poll(self) -> None:
        """Reports the progress, and raises the error with which the job was stopped, if any."""
        if self._map is not None and (read_bytes := self._map.read_bytes) > self._reported_bytes:
            self._control.say(Consumed(read_bytes - self._reported_bytes))
            self._reported_bytes = read_bytes
        if (now := time.monotonic()) > self._polled_at + HISTORY_POLL_S:
            self._polled_at = now
            self._steps.execution.poll_history_record()
        self._control.check()

    def _begin(self, phase: str, half: int) -> AttemptId:
        attempt = AttemptId(self._step_name, half, 0, 0)
        self._control.say(StageBegan(phase, self._step_name, half, 1))
        self._control.say(AttemptBegan(attempt, WORKER_NAME))
        return attempt

    def _count_and_group(self) -> tuple[TaskResult, TableReduce]:
        """Does everything that may find the table unfit. Returns the result of the map phase, and the sorted table."""
        tasks = self._tasks
        sizing = self._steps.sizing
        splits = tasks.splits
        is_index = isinstance(tasks.reducer, Index)
        has_pairs = is_index or self._mode == "bigrams"
        ids_max = sorted_pairs.ids_max(len(splits.inputs) if is_index else None) if has_pairs else 1 << 30
        first_ids = min(splits.text_bytes // TEXT_BYTES_PER_ID, FIRST_IDS_MAX)
        table = SharedTable(self._mode, sizing.threads, table_bytes(tasks.text, sizing), ids_max, first_ids)
        (source,) = text_sources([tuple([span for task in splits.tasks for span in task])], tasks.text, 0)

        work_path = self._steps.execution.work.path
        self._map = TableMap(self._team, table, source, splits.text_bytes, reader_share(sizing), work_path)
        try:
            mapped = self._map.run()
            self._poll()
        finally:
            self._map = None

        reduce = TableReduce(self._team, table, self._count_min)
        if is_index:
            from mrcore.kernels.text.postings import escape_path

            reduce.group_pairs([escape_path(shown_name(file.path)) for file in splits.inputs])
        elif has_pairs:
            reduce.group_pairs(None)
            mapped = replace(mapped, records_in=reduce.pair_count, tokens=reduce.pair_count)
        elif isinstance(self._target, PartWrite):
            reduce.group_keys(self._top)
        return replace(mapped, memory=table.memory_bytes), reduce

    def _write(self, reduce: TableReduce) -> tuple[TaskResult, list[TaskResult]]:
        """Writes the result. Returns its totals, and the parts that the stage's joiner has yet to deliver."""
        tasks = self._tasks
        target = self._target
        if not isinstance(target, PartWrite) and self._mode in ("keys", "counts"):
            counted = TaskResult(0, b"", 0, 0, 0, reduce.count_keys())
            return counted, [counted]
        assert tasks.delivery is not None and tasks.stage.exchange is not None
        has_parts = keeps_parts(self._steps, tasks.index)
        part_count = self._steps.sizing.partitions[tasks.index] if has_parts else 1
        chunk_bytes = None if self._top is None else TOP_CHUNK_BYTES
        with contextlib.closing(
            reduce.chunks(part_count, has_counts=self._has_counts, chunk_bytes=chunk_bytes)
        ) as chunks:
            if not isinstance(target, PartWrite):
                parts = [TaskResult(0, b"", 0, 0, 0, sum(line_count for _, ((_, line_count),) in chunks))]
            elif self._top is not None:
                (text,) = top_lines((lines[:size] for lines, ((size, _),) in chunks), self._top, reduce)
                parts = self._write_parts([(memoryview(text), [(len(text), text.count(b"\n"))])], target, 1)
            elif has_parts or not isinstance(tasks.stage.emit, Lines):
                parts = self._write_parts(chunks, target, part_count)
            else:
                return self._write_to_sink(chunks), []
        bytes_out = sum(part.bytes_out for part in parts)
        return TaskResult(0, b"", 0, bytes_out, 0, sum(part.records_out for part in parts)), parts

    def _write_parts(self, chunks: Iterable[Chunk], target: PartWrite, count: int) -> list[TaskResult]:
        steps = self._steps
        paths = [steps.fresh_file(f"lines-{self._tasks.index}-{number}") for number in range(count)]
        records = [0] * count
        with contextlib.ExitStack() as stack:
            sync = self._tasks.writes_files
            files = [
                stack.enter_context(open_part(path, target, sync=sync, disk=steps.execution.disk)) for path in paths
            ]
            for lines, shares in chunks:
                start = 0
                for number, (size, line_count) in enumerate(shares):
                    if size:
                        files[number].write(lines[start : start + size])
                    records[number] += line_count
                    start += size
        return [
            TaskResult(number, file.path, 0, file.size, 0, records[number], file.check)
            for number, file in enumerate(files)
        ]

    def _write_to_sink(self, chunks: Iterable[Chunk]) -> TaskResult:
        """Writes a single file or a pipe directly, without a part file."""
        delivery = self._tasks.delivery
        assert delivery is not None
        bytes_out = 0

        def blocks() -> Iterator[bytes]:
            nonlocal bytes_out
            for lines, ((size, line_count),) in chunks:
                delivery.records += line_count
                bytes_out += size
                yield bytes(lines[:size])

        delivery.write(blocks(), 0)
        return TaskResult(0, b"", 0, bytes_out, 0, delivery.records)


def _clear_frames(error: BaseException) -> None:
    import traceback

    traceback.clear_frames(error.__traceback__)

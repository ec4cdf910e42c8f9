"""The map task of a non-fused stage: runs its input through the operators, and writes a run file or a part file.

Native row kernels run the operators that the planner could fuse. Everything else goes through a chain of Python
functions, which the task builds when the first element needs it.

The output determines the outer function: ``_run_part``, ``_run_pairs`` or ``_run_row_shuffle`` creates a *sink*. The
input determines the inner function: ``_run_text``, ``_run_rows`` or ``_run_elements`` reads records into a *feed*,
which pushes them through the chain into the sink.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import heapq
import os
import sys
from typing import cast

from msgspec.structs import replace

from mrcore.base.findings import FALLBACK_RECORDS, PYTHON_ROWS, TRANSLATED_RECORDS, report
from mrcore.engine.context import Context
from mrcore.engine.minimum_memory import top_filter_bytes
from mrcore.engine.operators.program import BatchFunction
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, PythonFunction
from mrcore.engine.parts import open_part
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.python.record_progress import RecordProgress, SteppedElementFeed, row_places
from mrcore.engine.python.user_code import (
    Enough,
    UserCode,
    UserErrors,
    exit_if_forked,
    is_record_failure,
    raised_by_us,
    set_up,
)
from mrcore.engine.record_page import RecordPage, offsets_of
from mrcore.engine.scan.unpacking import feed_text, held_by_unpacking, sequential
from mrcore.engine.skipped_rows import OFFSET, REPORT_BYTES, SkippedRow, failure_reason
from mrcore.engine.spec import (
    NO_DOCUMENT,
    ElementSource,
    PartWrite,
    RowSource,
    RunSource,
    ShuffleWrite,
    Span,
    TaskResult,
    TextSource,
)
from mrcore.engine.task_plan import read_plan
from mrcore.engine.value_pickles import dumps, loads
from mrcore.errors import BadRecordError, shown
from mrcore.formats.discovery.message_ranges import unit_of
from mrcore.formats.row_form import FOR_FRAME, Columnar, ColumnFiles, Csv, Parquet
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import KeyCodec, ValueCodec
from mrcore.kernels.python.output import elements_of
from mrcore.kernels.python.pairs import ElementFeed
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.program import Program, RowPairing, RowShuffle, RowWriting
    from mrcore.engine.python.row_batches import RowBatches
    from mrcore.engine.python.row_feed import RowFeed
    from mrcore.engine.python.row_output import RowTaker
    from mrcore.engine.python.text_records import TextFeed
    from mrcore.engine.scan.parquet_rows import ParquetReader
    from mrcore.engine.spec import TaskSpec
    from mrcore.engine.text.keys import KeyFeed
    from mrcore.formats.row_form import Column
    from mrcore.kernels.groupby.top_rows import TopPacker
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.kernels.python.chain import Sink
    from mrcore.kernels.values.columns import Columns

    Feed = TextFeed | ElementFeed | RowBatches | RowFeed

TOP_BYTES = 192 << 20  # the memory limit for the groups of a top-N; only the pages in use are touched


class _ForkSafeRunWriter(RunWriter):
    """A run writer that makes any child forked by a user function exit before it can write to the task's file."""

    pid: int

    def begin(self) -> None:
        exit_if_forked(self.pid)
        super().begin()


class MapTask:
    """The state of a running map task: its plan, user context, current record and counters."""

    def __init__(self, spec: TaskSpec, env: TaskEnv) -> None:
        assert spec.code is not None
        self.spec = spec
        self.env = env
        self.plan = read_plan(spec.code, env.file(spec.code.name), env.definitions)
        env.contain(spec.code)
        self.ctx = Context.of_task(spec, env, "map")
        self.page = env.page or RecordPage.private()
        self.skipped = 0
        self._listed_bytes = 0  # the size of the failed records in the report of skipped rows
        self.pruned = 0
        self.rows: RowTaker | None = None  # runs the operators natively, in place of the Python functions
        self.output: PythonOutput | None = None  # set only if the output is a data frame's table with nested columns
        self.progress = RecordProgress(env, spec, has_batches=self.plan.has_batches)

    @functools.cached_property
    def program(self) -> Program:
        """The Python functions of the operators."""
        return self.plan.compile_map_task()

    @property
    def first_offset(self) -> int:
        """The index of the task's first item if it reads items of ``from_items()``; else 0."""
        source = self.spec.source
        return max(0, source.segments[0].first) if isinstance(source, ElementSource) else 0

    def open(self, span: Span, offset: Callable[[], int]) -> None:
        """Records in the user context that the next records come from ``span``. ``offset`` returns their position."""
        is_intermediate = span.document == NO_DOCUMENT
        path = None if is_intermediate else span.path
        self.ctx.open(path, offset, continues=span.continues, is_left=is_intermediate or bool(span.left))

    def native_rows(self) -> RowSource | None:
        """Returns a description of the rows on which native steps can run, or None if the input is not rows.

        The rows come from the task's batch function if it has one, and otherwise from its input files.
        """
        if self.plan.row_batches is not None:
            return RowSource((), Csv(), self.plan.row_batches.columns)
        return self.spec.source if isinstance(self.spec.source, RowSource) else None

    def where(self) -> str:
        """Returns the location of the current record and the task's number, for an error message."""
        record = self.ctx.input
        place = "no record yet"
        if record.path is not None:
            place = f"{shown(record.path)}, {unit_of(record.path)} {record.position}"
        if self.spec.spans and self.spec.spans[0].document == NO_DOCUMENT:
            unit = "row" if isinstance(self.spec.source, RowSource) else "byte"
            place = f"{unit} {record.position} of the previous stage's output"
        if isinstance(self.spec.source, ElementSource) and record.path is None:
            is_item = self.spec.source.segments[0].first >= 0
            place = f"item {record.position} of from_items" if is_item else f"element {record.position} of its input"
        return f"{place}, map task {self.spec.task}"

    def position(self) -> str:
        """Returns the current record's location in its input file, or :meth:`where` if it has no such file."""
        record = self.ctx.input
        if record.path is None:
            return self.where()
        return f"{shown(record.path)}, {unit_of(record.path)} {record.position}"

    def guard(self) -> UserCode:
        """Returns a context manager that attributes an error in a user function to the current record."""
        return UserCode(self.where, self.spec.memory, self.page.read, self.position)

    def begin_input(self, number: int, path: bytes, feed: Feed) -> None:
        """Tells the page and the feed that the next records come from the task's input ``number``."""
        self.page.open(path)
        feed.skip = offsets_of(path, self.env.skip)
        if (task_pass := self.env.current_pass) is None:
            return
        page = self.page
        progress = self.env.progress

        def on_failure(error: BaseException) -> bool:
            if not is_record_failure(error):
                return False
            # A scan for map_partitions() is ahead of the functions. This lets them catch up, or end without the record.
            offset = page.cell[0]
            progress(0)
            page.cell[0] = offset
            return task_pass.handle(error, page)

        feed.record_filter = task_pass.open(number, on_failure)

    def check_clean(self) -> None:
        """Ends a pass in which records have failed; see :mod:`mrcore.engine.task_pass`."""
        if self.env.current_pass is not None:
            self.env.current_pass.check_clean()

    def note_failed(self, path: bytes, feed: Feed, skipped_before: int) -> None:
        """Logs the records of a file that were skipped because user functions had failed on them. Batches are not.

        Args:
            skipped_before: the feed's count of skipped records before this span.
        """
        task_pass = self.env.current_pass
        crashed = [(offset, "") for offset in sorted(feed.skip or ())]
        count = len(crashed) + (0 if task_pass is None else sum(1 for _ in task_pass.omitted()))
        if feed.skipped - skipped_before != count:
            return
        if task_pass is not None and count:
            task_pass.has_reported = True
        is_message = any(span.messages is not None for span in self.spec.spans[:1])
        for offset, exception in heapq.merge(crashed, () if task_pass is None else task_pass.omitted()):
            if self._listed_bytes > REPORT_BYTES:
                break
            byte, unit = (-1, OFFSET) if is_message else (offset, "row")
            row = SkippedRow(path, offset, byte, -1, unit, "", failure_reason(exception), b"")
            self.env.left_out.add(row)
            self._listed_bytes += row.size


def run_operator_map(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a map task from its plan file; see :func:`mrcore.engine.task.run_task`."""
    if env.definitions is not None:
        env.definitions.begin_task("map")
    task = MapTask(spec, env)
    try:
        with task.ctx.as_current(), contextlib.ExitStack() as stack:
            if any(isinstance(operator, PythonFunction) and operator.teardown for operator in task.plan.operators):
                from mrcore.engine.python.task_globals import globals_emitted_once

                teardown = stack.enter_context(globals_emitted_once(task.program.teardown, env.definitions))
                task.program = task.program._replace(teardown=teardown)
            if isinstance(spec.target, PartWrite):
                return _run_part(task, spec.target)
            assert isinstance(spec.target, ShuffleWrite)
            if task.plan.row_shuffle is not None:
                return _run_row_shuffle(task, spec.target, task.plan.row_shuffle)
            return _run_pairs(task, spec.target)
    finally:
        # The context and the feed refer to each other, which would keep the buffers until a garbage collection.
        task.ctx.open(None, lambda: 0)


def run_on_batches(spec: TaskSpec, env: TaskEnv, columns: tuple[Column, ...], batches: Iterable[Columns]) -> TaskResult:
    """Runs an all-native map task on the caller's ``batches``, as if they had been read from a column file."""
    task = MapTask(spec, env)
    assert task.plan.writing is not None and isinstance(spec.target, PartWrite)
    needed_columns = task.plan.writing.columns
    task.spec = replace(spec, source=RowSource((Span(b"", 0, 0, 0, NO_DOCUMENT),), ColumnFiles(), needed_columns))
    if [column.name for column in needed_columns] != [column.name for column in columns]:
        from mrcore.engine.operators.row_spec import selection_of
        from mrcore.engine.operators.row_steps import RowProgram

        batches = map(RowProgram(columns, (selection_of(needed_columns),)).run, batches)
    try:
        with task.ctx.as_current(), contextlib.closing(task.page):
            return _run_part(task, spec.target, batches)
    finally:
        task.ctx.open(None, lambda: 0)


def _run_batches(task: MapTask, batches: Iterable[Columns], sink: Sink) -> tuple[int, int]:
    """Runs ``batches`` through the task's native steps, falling back to Python for any batch that they reject.

    Like :func:`_run_source`, returns the bytes read (always 0) and the number of rows.
    """
    assert task.rows is not None and isinstance(task.spec.source, RowSource)
    names = tuple([column.name for column in task.spec.source.columns])
    feed = ElementFeed(_fallback(task, sink), cell=task.page.cell)
    task.open(task.spec.spans[0], lambda: feed.offset)
    task.page.open(task.env.output)
    errors = UserErrors(task.where, task.spec.memory, task.page.read)
    position = 0
    for batch in batches:
        rows = batch.rows
        with errors:
            ran_natively = task.rows.take(batch)
        if not ran_natively:
            with task.guard():
                feed.feed(batch.dicts(names), list(range(position, position + rows)))
        position += rows
    _report_python_rows(task, feed)
    return 0, position


def _run_part(task: MapTask, target: PartWrite, batches: Iterable[Columns] | None = None) -> TaskResult:
    """Runs a task of a stage without a shuffle, which writes a part file."""
    spec = task.spec
    env = task.env
    with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
        output = PythonOutput(part, task.plan.columns, may_fork=task.plan.calls_user)
        sink = output.sink
        # If the kernels can run all operators, batches go directly to the output, and Python is only a fallback.
        if (writing := task.plan.writing) is not None and (rows := task.native_rows()):
            from mrcore.engine.python.row_output import RowTaker, writer_to

            write_batch = writer_to(writing, output)
            if target.table and any(column.arrow.startswith(FOR_FRAME) for column in target.table.columns):
                task.output = output
            ctx = task.ctx if writing.leaves_keys else None
            task.rows = RowTaker(writing, rows, write_batch, env, _tables(task, writing), ctx)
        bytes_in = 0
        records_in = 0
        with contextlib.suppress(Enough):
            bytes_in, records_in = _run_source(task, sink) if batches is None else _run_batches(task, batches, sink)
        task.check_clean()  # the task may have ended at its limit
        output.finish()
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        part.size,
        records_in,
        output.records,
        part.check,
        counters=task.ctx.counts(),
        types=output.types,
        payload=sink.payload_bytes,
        skipped=task.skipped,
        pruned=task.pruned,
        raw_bytes=part.raw_bytes,
        sizes=part.sizes,
    )


def _held_by_input(spec: TaskSpec) -> int:
    """Returns the memory in bytes to reserve for decompressors and the pages of columnar files."""
    source = spec.source
    if isinstance(source, RowSource) and isinstance(source.form, Columnar):
        from mrcore.engine.scan.row_reader import held_by_reader

        return min(held_by_reader(source.form, source.spans, spec.memory), spec.memory * 3 // 4)
    return 0 if isinstance(source, ElementSource | RunSource) else held_by_unpacking(source, spec.memory)


def _run_pairs(task: MapTask, target: ShuffleWrite) -> TaskResult:
    """Collects the key-value pairs that Python functions produce, and writes them to a run file."""
    from mrcore.engine.python.collector import Collector, PairStore, scheme_of

    spec = task.spec
    env = task.env
    scheme = scheme_of(task.program, target.partitions, spec.memory - _held_by_input(spec))
    store = env.take(PairStore, scheme)
    assert task.plan.reducer is not None
    with RunWriter(
        env.output,
        target.partitions,
        kind="values",
        sync=spec.sync,
        disk=env.disk,
        samples=target.samples,
        seed=spec.task,
        counted_ones=task.plan.reducer.shuffles_all_values,
    ) as run:
        keys = KeyCodec("", task.plan.reducer.order.descending)
        collector = Collector(store, task.program, task.ctx, run, task.where, keys=keys)
        with contextlib.closing(collector):
            bytes_in, records_in = _run_source(task, collector.sink)
            with UserCode(task.where, spec.memory):
                collector.finish()
            pairs = collector.writer.pairs
    env.give(store)
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run.size,
        records_in,
        run.records,
        run.check,
        pairs,
        collector.spills,
        memory=collector.memory_peak,
        key_type=collector.keys.type,
        counters=task.ctx.counts(),
        skipped=task.skipped,
        pruned=task.pruned,
        raw_bytes=run.raw_bytes,
        samples=run.samples,
    )


def _run_row_shuffle(task: MapTask, target: ShuffleWrite, shuffle: RowShuffle) -> TaskResult:
    """Packs the rows of a sort, a top-N or a join into shuffle records, and writes them to a run file by partition."""
    from mrcore.engine.python.row_output import RowTaker
    from mrcore.kernels.shuffle.buckets import BucketWriter
    from mrcore.kernels.shuffle.flat_rows import PairPacker, RowLayout, RowPacker

    spec = task.spec
    env = task.env
    pairing = task.plan.pairing
    packer: RowPacker | TopPacker | None = None
    tables = () if pairing is None else _tables(task, pairing)
    memory = spec.memory - _held_by_input(spec) - sum(table.memory_bytes for table in tables)
    top_bytes = min(TOP_BYTES, memory // 3) if shuffle.best else 0
    # The buckets get the memory that the top-N groups do not, less a reserve of a sixteenth.
    writer = env.take(BucketWriter, (target.partitions, memory - memory // 16 - top_bytes))
    run = _ForkSafeRunWriter(
        env.output,
        target.partitions,
        kind="buckets",
        sync=spec.sync,
        disk=env.disk,
        samples=target.samples,
        seed=spec.task,
        compress=target.compress,
    )
    with run:
        run.pid = os.getpid()
        writer.begin(run)
        if pairing is not None and (rows := task.native_rows()):
            layout = RowLayout(*shuffle.layouts[shuffle.own])
            limit = min(pairing.first, sys.maxsize)
            if shuffle.best:
                from mrcore.kernels.groupby import top_rows

                packer = top_rows.TopPacker(writer, layout, pairing.order, limit, top_bytes)
            else:
                packer = RowPacker(writer, layout, limit)
            task.rows = RowTaker(pairing, rows, packer.add, env, tables)
            if pairing.first and not shuffle.best:
                # The filter fits in the reserved sixteenth of the memory.
                task.rows.keep_first(pairing.keys, limit, top_filter_bytes(memory) // 2)
        # Rows that fall back to Python reach the same writer through the PairPacker.
        bytes_in, records_in = _run_source(task, PairPacker(writer, ValueCodec(dumps, loads), packer))
        if packer is not None:
            packer.trim()
        exit_if_forked(run.pid)
        writer.finish()
    env.give(writer)
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run.size,
        records_in,
        run.records,
        run.check,
        run.records,
        writer.spills,
        memory=writer.memory_peak,
        key_type="b" if run.records else "",
        counters=task.ctx.counts(),
        skipped=task.skipped,
        pruned=task.pruned,
        raw_bytes=run.raw_bytes,
        samples=run.samples,
    )


def _tables(task: MapTask, native: RowPairing | RowWriting) -> Sequence[LookupTable]:
    """Returns the hash tables of the broadcast joins and runtime filters among the native steps."""
    source = task.spec.source
    if not isinstance(source, RowSource) or not source.sides:
        return ()
    from mrcore.engine.rows.row_pipeline import tables_of

    return tables_of(native.steps, source.sides, task.spec.memory, task.env)


def _run_source(task: MapTask, sink: Sink) -> tuple[int, int]:
    """Runs the task's whole input through its operators into ``sink``, including any setup and teardown.

    Returns the numbers of bytes and records read.
    """
    source = task.spec.source
    ctx = task.ctx
    if isinstance(source, RowSource) and (feed := _native_feed(task, source, sink)) is not None:
        with contextlib.closing(task.page):
            counts = _run_rows(task, source, feed)
        task.check_clean()
        return counts
    program = task.program
    with UserCode(task.where):
        set_up(program.setup, ctx)
    # Elements that teardown emits pass only through the steps from this index on.
    teardown_index = len(program.steps) - task.plan.steps_after_hooks
    with contextlib.closing(task.page):
        if any(kind == MAP_PARTITIONS for kind, _ in program.steps):
            return _run_partition(task, teardown_index, sink)
        counts = _scan(task, program, sink)
    task.check_clean()
    if program.teardown is not None:
        with UserCode(task.where, task.spec.memory):
            last_elements = program.teardown(ctx)
            if last_elements is not None:
                Chain(program.steps[teardown_index:], sink, ctx).push_all(last_elements, "teardown")
    return counts


def _scan(task: MapTask, program: Program, sink: Sink) -> tuple[int, int]:
    """Pushes the task's input through the steps of ``program``, and returns the bytes and records read."""
    source = task.spec.source
    ctx = task.ctx
    if isinstance(source, TextSource):
        return _run_text(task, program, source, sink)
    chain = Chain(program.steps, sink, ctx)
    if not isinstance(source, RowSource):
        return _run_elements(task, chain)
    if task.plan.function_sources is not None:
        from mrcore.stages.operators.translated_feeds import translated_column_feed

        if (column_feed := translated_column_feed(task, source, chain, sink)) is not None:
            # For whole rows, pyarrow's reader makes only Python objects, and leaves the columns empty.
            in_columns = replace(source, whole=False) if isinstance(source.form, Columnar) else source
            counts = _run_rows(task, in_columns, column_feed)
            _report_translation(task, column_feed.rejected_rows + column_feed.passed_rows, column_feed.translated)
            return counts
    feed: ElementFeed | RowBatches | RowFeed
    if (feeding := task.plan.feeding) is None:
        feed = _row_feed(task, chain)
    else:
        from mrcore.engine.python.row_feed import RowFeed

        # The kernels run the leading steps. A batch that they reject goes through the whole Python chain instead.
        remaining_chain = Chain(program.steps[len(feeding.steps) :], sink, ctx)
        rest = SteppedElementFeed(remaining_chain, task.progress, cell=task.page.cell)
        feed = RowFeed(feeding, source, chain, rest, task.page.cell, task.progress)
    counts = _run_rows(task, source, feed)
    _report_translation(task, feed.records, 0)
    return counts


def _run_partition(task: MapTask, teardown_index: int, sink: Sink) -> tuple[int, int]:
    """Runs a task with ``map_partitions()``, whose functions pull their input from a scan in another thread.

    Returns the numbers of bytes and records read.
    """
    from mrcore.engine.python.partition_steps import run_partition, teardown_step
    from mrcore.engine.python.scan_thread import ScanThread

    program = task.program
    steps = list(program.steps)
    if program.teardown is not None:
        steps.insert(teardown_index, teardown_step(program.teardown, task.ctx))
    # The leading steps, which the scan runs natively.
    native_count = 0 if task.plan.feeding is None else len(task.plan.feeding.steps)
    scan = ScanThread(
        lambda: _scan(task, program._replace(steps=program.steps[:native_count]), scan.elements),
        task.env.progress,
        task.ctx,
        task.page.cell,
        task.first_offset,
    )
    # The scan modifies its environment, so give it a copy: a blocked read may outlast the task.
    task.env = copy.copy(task.env)
    task.env.progress = scan.pause
    task.progress = RecordProgress(task.env, task.spec, has_batches=False)
    task_pass = task.env.current_pass

    def on_failure(error: BaseException) -> bool:
        assert task_pass is not None
        return task_pass.handle(error, task.page, (scan.elements.offset, scan.elements.previous_offset))

    with contextlib.closing(scan), task.guard():
        run_partition(
            scan.elements,
            steps[native_count:],
            sink,
            task.ctx,
            task.page.cell,
            on_failure=None if task_pass is None else on_failure,
            on_end=None if task_pass is None else task_pass.check_clean,
        )
    task.check_clean()  # a function may not have read its partition to the end
    return scan.read


def _native_feed(task: MapTask, source: RowSource, sink: Sink) -> ElementFeed | RowFeed | None:
    """Returns the consumer of the task's input rows (its feed) if all operators can run natively, or else None."""
    plan = task.plan
    if task.rows is not None and plan.row_batches is None:
        return SteppedElementFeed(_fallback(task, sink), task.progress, cell=task.page.cell)
    if plan.feeding is None or len(plan.feeding.steps) < len(plan.operators) or plan.reducer is not None:
        return None
    from mrcore.engine.python.row_feed import RowFeed

    output = SteppedElementFeed(Chain((), sink, task.ctx), task.progress, cell=task.page.cell)
    return RowFeed(plan.feeding, source, _fallback(task, sink), output, task.page.cell, task.progress)


def _fallback(task: MapTask, sink: Sink) -> Chain:
    """Returns the Python chain for rows that the kernels reject. It compiles the functions on the first such row."""

    @functools.cache
    def functions() -> Chain:
        return Chain(task.program.steps, sink, task.ctx)

    # push() returns None, so nothing passes this filter.
    return Chain([("filter", lambda row: functions().push(row))], sink, task.ctx)


def _run_rows(task: MapTask, source: RowSource, feed: ElementFeed | RowBatches | RowFeed) -> tuple[int, int]:
    """Reads the task's rows in batches, and passes them to the native steps or else to ``feed``.

    Returns the numbers of bytes and records read.
    """
    from mrcore.engine.scan.row_reader import reader_of

    # With a batch function, rows that the reader has counted may still be waiting for their batch to fill.
    on_read = task.progress.on_read_ahead if task.plan.has_batches else task.progress.on_processed
    reader = reader_of(source, task.spec.memory, on_read, task.env.left_out, task.env.folder)
    task.ctx.open(None, lambda: feed.offset)
    bytes_in = 0
    errors = UserErrors(task.where, task.spec.memory, task.page.read)
    native = task.rows if isinstance(feed, ElementFeed) else None
    # Push the predicates of any native steps down into the Parquet reader.
    pushdown_source: RowTaker | RowFeed | None = native
    if not native and task.plan.feeding is not None:
        pushdown_source = cast("RowFeed", feed)
    is_parquet = isinstance(source.form, Parquet)
    if is_parquet and pushdown_source is not None:
        pushdown_source.push_down(reader)
    if native and task.output and task.plan.writing and hasattr(reader, "pass_arrays"):
        from mrcore.engine.python.passed_arrays import pass_arrays

        reader.pass_arrays = functools.partial(pass_arrays, task.plan.writing, task.output)
    try:
        for number, span in enumerate(map(task.env.located, source.spans)):
            is_intermediate = span.document == NO_DOCUMENT
            task.open(span, lambda: feed.offset)
            task.begin_input(number, span.path, feed)
            skipped_before = feed.skipped
            with task.progress.reading(span, on_read), sequential(span, source, task.env, task.progress.resize) as text:
                # Native steps are fast enough that the reader's byte count suffices as progress.
                places = row_places(text, source.form) if native is None else range(0)
                task.progress.open(text.start, text.stop, places)
                for columns in reader.batches(text):
                    if native is not None:
                        with errors:
                            if native.take(columns):
                                continue
                    # The operators are not all native, or the kernels rejected this batch.
                    with task.guard():
                        if isinstance(feed, ElementFeed):
                            feed.feed(*reader.rows_at())
                        else:
                            feed.take(reader, columns)
                _finish_batches(task, feed)
            bytes_in += text.stop - text.start
            if not is_intermediate:
                task.note_failed(span.path, feed, skipped_before)
    finally:
        task.skipped = feed.skipped + reader.skipped
        task.pruned = reader.pruned
    _report_python_rows(task, feed)
    filtered_rows = cast("ParquetReader", reader).filtered if is_parquet else 0
    return bytes_in, feed.records + filtered_rows + (0 if native is None else native.rows)


def _report_python_rows(task: MapTask, feed: ElementFeed | RowBatches | RowFeed) -> None:
    """Reports how many rows fell back to Python. Merely converting result rows to Python objects does not count."""
    plan = task.plan
    if plan.calls_user or not plan.operators:
        return
    rows = feed.records
    if plan.feeding is not None:
        row_feed = cast("RowFeed", feed)
        rows = row_feed.rejected_rows
        if len(plan.feeding.steps) < len(plan.operators):
            rows += row_feed.passed_rows
    if rows:
        report(PYTHON_ROWS, rows)


def _row_feed(task: MapTask, chain: Chain) -> ElementFeed | RowBatches:
    """Returns the feed that passes the task's rows or elements to ``chain``, singly or through a batch function."""
    if not isinstance(task.program.batches, BatchFunction):
        return SteppedElementFeed(chain, task.progress, cell=task.page.cell)
    from mrcore.engine.python.row_batches import RowBatches

    source = task.spec.source if isinstance(task.spec.source, RowSource) else None
    return RowBatches(task.program.batches, chain, task.rows, source, task.page.cell, task.ctx, task.progress)


def _finish_batches(task: MapTask, feed: ElementFeed | RowBatches | RowFeed) -> None:
    """Passes the last, partial batch to the task's batch function, if it has one."""
    if task.plan.row_batches is not None:
        with task.guard():
            cast("RowBatches", feed).finish()


def _run_text(task: MapTask, program: Program, source: TextSource, output: Sink) -> tuple[int, int]:
    """Runs the text of a task through the steps of a program; returns the bytes and the records that it read."""
    from mrcore.engine.python.text_records import RecordSink, SteppedKeyFeed, record_feed, record_steps
    from mrcore.engine.text.keys import is_plain

    chain = Chain(record_steps(program, task.ctx), output, task.ctx)
    mapper_feed = None
    if task.plan.function_sources is not None:
        from mrcore.stages.operators.translated_feeds import translated_text_feed

        mapper_feed = translated_text_feed(task, source, chain)
    feed = mapper_feed or record_feed(task.program, source.keys, chain, task.page.cell)
    sink = RecordSink(feed, task.spec.memory, not is_plain(source.keys))
    keys = SteppedKeyFeed(source.keys, sink, task.progress, is_whole=task.plan.has_batches)
    bytes_in = 0
    try:
        for number, span in enumerate(map(task.env.located, source.spans)):
            sink.open(span.path)
            task.begin_input(number, span.path, feed)
            bytes_in += _run_span(task, feed, keys, span, source)
    finally:
        task.skipped = feed.skipped + keys.skipped
    _report_translation(task, feed.records, 0 if mapper_feed is None else mapper_feed.translated)
    return bytes_in, feed.records


def _report_translation(task: MapTask, record_count: int, translated_count: int) -> None:
    """Reports how many records ran natively and how many did not, if the driver has asked for translation."""
    if task.plan.function_sources is not None:
        report(TRANSLATED_RECORDS, translated_count)
        report(FALLBACK_RECORDS, record_count - translated_count)


def _run_span(task: MapTask, feed: TextFeed, keys: KeyFeed, span: Span, source: TextSource) -> int:
    """Feeds the text of one span through the task's functions, and returns the bytes read."""
    task.open(span, lambda: feed.offset)
    skipped_before = feed.skipped
    # Text counts as progress when it is read, but rows only after they are processed.
    on_read = task.progress.on_read_ahead if source.rows is None else task.progress.on_processed
    with task.progress.reading(span, on_read), task.guard():
        try:
            bytes_read = feed_text(keys, span, source, task.env, copied=True, on_open=task.progress.open)
        except UnicodeDecodeError as error:
            if not raised_by_us(error):
                raise
            remedy = task.plan.decoding_remedy or "pass errors='replace' to read_text()"
            bad_record = BadRecordError(
                f"not {task.program.encoding or error.encoding}: {shown(span.path)}, byte {feed.offset + error.start}: "
                f"give another encoding, or omit it to read bytes, or {remedy}"
            )
            bad_record.record = task.page.read()
            raise bad_record from error
    if feed.skipped > skipped_before and span.document != NO_DOCUMENT:
        if source.rows is None:
            task.env.left_out.begin(span.path, goes_on=False)
        task.note_failed(span.path, feed, skipped_before)
    return bytes_read


def _run_elements(task: MapTask, chain: Chain) -> tuple[int, int]:
    """Feeds Python objects from intermediate files through ``chain``, and returns the bytes and records read."""
    feed = _row_feed(task, chain)
    bytes_in = 0
    assert isinstance(task.spec.source, ElementSource)
    first_offset = task.first_offset
    is_intermediate = task.spec.source.segments[0].first < 0
    task.ctx.open(None, lambda: first_offset + feed.offset, is_left=is_intermediate)
    try:
        for number, source in enumerate(task.spec.source.segments):
            task.begin_input(number, task.env.file(source.name), feed)
            with RunReader(task.env.run_file(source.name, source.partition)) as reader:
                for segment in reader.segments(source.partition):
                    for block in reader.blocks(segment):
                        elements = elements_of(block, loads)
                        with task.guard():
                            feed.feed(elements)
                        task.env.progress(len(block))
                    bytes_in += segment.size
            _finish_batches(task, feed)
    finally:
        task.skipped = feed.skipped
    return bytes_in, feed.records

"""The reduce task of a non-fused stage: merges one partition of all runs, applies operators, and writes a part."""

from __future__ import annotations

import contextlib
import functools
from typing import Any

from msgspec.structs import replace

from mrcore.base.findings import PYTHON_ROWS, report
from mrcore.engine.aggregates import folder_of
from mrcore.engine.aggregates.function_aggregates import Reduce
from mrcore.engine.context import Context
from mrcore.engine.functions.folder_rows import FolderRow
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.program import Shuffle
from mrcore.engine.operators.user_functions import MAP_PARTITIONS, unwrap
from mrcore.engine.parts import open_part
from mrcore.engine.python.program_input import open_input
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.python.row_output import write_merged
from mrcore.engine.python.sum_detection import is_addition, is_group_sum
from mrcore.engine.python.user_code import Enough, UserCode, report_second_loop, set_up, shown_value
from mrcore.engine.python.verification import is_verifiable, tried_again
from mrcore.engine.record_page import RecordPage
from mrcore.engine.rows.spilled_rows import HeldRows, HoldsRows
from mrcore.engine.spec import PartWrite, RunSource, TaskResult
from mrcore.engine.task_plan import read_plan
from mrcore.engine.value_pickles import dumps, loads
from mrcore.kernels.python.chain import Calls, Chain
from mrcore.kernels.python.codec import KeyCodec, ValueCodec
from mrcore.kernels.python.pairs import PREFIX_BYTES
from mrcore.kernels.python.reduce import GroupingReducer, Reducer
from mrcore.kernels.python.rows import NotRows
from mrcore.kernels.python.user_folds import BinaryFolder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.program import Program
    from mrcore.engine.python.program_input import ProgramInput
    from mrcore.engine.spec import TaskSpec
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.kernels.python.record_filter import RecordFilter

GROUPS_PER_CALL = 1000  # groups that are reduced between two reports of progress


def run_operator_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task from its plan file; see :func:`mrcore.engine.task.run_task`."""
    env.drop()  # frees the buffers that were kept for map tasks
    assert spec.code is not None and isinstance(spec.target, PartWrite)
    if env.definitions is not None:
        env.definitions.begin_task("reduce")
    plan = read_plan(spec.code, env.file(spec.code.name), env.definitions)
    env.contain(spec.code)  # limits the memory of user functions
    if plan.merging is not None and spec.target.form == "lines" and not env.skip:
        # Try the kernels first. If they read a record that only Python can decode, the task starts over in Python.
        with contextlib.suppress(NotRows):
            return write_rows(spec, spec.target, plan, env)
    return write_rows(spec, spec.target, replace(plan, merging=None), env)


def write_rows(
    spec: TaskSpec, target: PartWrite, plan: TaskPlan, env: TaskEnv, path: bytes | None = None
) -> TaskResult:
    """Reduces the partition and writes a part: natively if the plan has ``merging``, else with Python functions.

    Args:
        path: the file to write; by default the output of this task attempt.

    Raises:
        NotRows: the kernels read a record that only Python can decode. Call it again without ``merging``.
    """
    ctx = Context.of_task(spec, env, "reduce")
    with (
        open_input(spec, env, spec.memory, plan.row_shuffle, rereads_groups=_rereads_groups(plan)) as records,
        open_part(path or env.output, target, sync=spec.sync, disk=env.disk) as part,
    ):
        output = PythonOutput(part, plan.columns)
        skipped = 0
        if plan.merging is None:
            with ctx.as_current(), _teardown_of(plan, env) as teardown:
                skipped = _reduce(spec, plan, ctx, env, records, output, teardown)
        else:
            with contextlib.suppress(Enough):
                write_merged(records.rows(plan.merging[0]), plan.merging[1], output, env.progress, target.folders)
        output.finish()
    if plan.merging is None and plan.row_shuffle is not None and records.records and not plan.calls_user:
        report(PYTHON_ROWS, records.records)
    merging = records.merging
    return TaskResult(
        spec.task,
        path or env.output,
        merging.bytes_in,
        part.size,
        records.records,
        output.records,
        part.check,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
        counters=ctx.counts(),
        types=output.types,
        payload=output.sink.payload_bytes,
        skipped=skipped,
        samples=part.samples,
        raw_bytes=part.raw_bytes,
    )


def _teardown_of(plan: TaskPlan, env: TaskEnv) -> contextlib.AbstractContextManager[Callable[[Context], Any] | None]:
    """Returns a context manager that yields the reducer's ``teardown`` function, or None if there is none."""
    if plan.reducer is None or plan.reducer.teardown is None:
        return contextlib.nullcontext()
    from mrcore.engine.python.task_globals import globals_emitted_once

    return globals_emitted_once(unwrap(plan.reducer.teardown), env.definitions)


def _reduce(
    spec: TaskSpec,
    plan: TaskPlan,
    ctx: Context,
    env: TaskEnv,
    records: ProgramInput,
    output: PythonOutput,
    teardown: Callable[[Context], Any] | None,
) -> int:
    """Runs the Python reducer and the subsequent operators on a partition. Returns the number of skipped groups."""
    program = plan.compile()
    grouping = plan.reducer or GroupPairs()
    # Connect the functions that buffer rows to the spill file, and those that partition the output to the writer.
    functions: list[object] = [function for _, function in program.after]
    for function in functions:
        if isinstance(function, HoldsRows):
            function.held = HeldRows(records.spill, records.held_max)
    folder_rows = [function for function in functions if isinstance(function, FolderRow)]
    for row in folder_rows:
        row.end_folder = output.end_folder
    # map_partitions() pulls elements from the reducer. Otherwise the reducer pushes them through the chain.
    is_pulled = any(kind == MAP_PARTITIONS for kind, _ in program.after)
    calls = Calls(len(program.after) + 1) if _passes_groups(plan) else None  # one more step for teardown
    chain = Chain(() if is_pulled else program.after, output.sink, ctx, calls)
    page = env.page or RecordPage.private()
    task_pass = env.current_pass
    group_filter = None if task_pass is None else task_pass.open(0, functools.partial(task_pass.handle, page=page))
    reducer = _reducer(spec, program, grouping, ctx, env, records, chain, output, page, calls, group_filter)
    check_clean: Callable[[], None] = (lambda: None) if task_pass is None else task_pass.check_clean
    # A user function after the shuffle may still read ``ctx.input``, so mark the input as intermediate data.
    if any(operator.calls_user for operator in plan.after):
        ctx.open(None, lambda: 0, is_left=True)
    with UserCode(lambda: f"reduce task {spec.task}"):
        set_up(unwrap(grouping.setup), ctx)
    page.open(b"", spec.task)
    with (
        contextlib.closing(page),
        contextlib.nullcontext() if calls is None else contextlib.closing(calls),
        contextlib.suppress(Enough),
        UserCode(lambda: f"key {shown_value(reducer.key)}, reduce task {spec.task}", spec.memory, page.read),
    ):
        if is_pulled:
            from mrcore.engine.python.partition_steps import run_partition, teardown_step

            steps = program.after if teardown is None else (teardown_step(teardown, ctx), *program.after)
            elements = functools.partial(reducer.elements, GROUPS_PER_CALL, lambda: env.progress(0))
            if group_filter is None:
                run_partition(elements(), steps, output.sink, ctx, page.cell, calls)
            else:
                on_failure = group_filter.on_failure
                source = _resumed_after_failures(elements, on_failure)
                run_partition(
                    source, steps, output.sink, ctx, page.cell, calls, on_failure=on_failure, on_end=check_clean
                )
        else:
            while _run_groups(reducer, group_filter):
                env.progress(0)
            check_clean()
            if teardown is not None and (last_elements := teardown(ctx)) is not None:
                chain.push_all(last_elements, "teardown")
        for row in folder_rows:
            if row.folder:
                output.end_folder(row.folder)
    check_clean()  # the task may have ended before its last group
    return reducer.skipped


def _run_groups(reducer: Reducer, group_filter: RecordFilter | None) -> bool:
    """Reduces the next groups, up to one whose failure the filter accepts. Returns False at the end of the input."""
    try:
        return reducer.run(GROUPS_PER_CALL)
    except BaseException as error:
        if group_filter is None or not group_filter.on_failure(error):
            raise
    return True


def _resumed_after_failures(
    elements: Callable[[], Iterator[Any]], on_failure: Callable[[BaseException], bool]
) -> Iterator[Any]:
    """Yields from ``elements()``, which is called again for the remaining groups after each accepted failure."""
    while True:
        try:
            yield from elements()
        except BaseException as error:
            if isinstance(error, GeneratorExit) or not on_failure(error):
                raise
        else:
            return


def _passes_groups(plan: TaskPlan) -> bool:
    """Returns whether a user function may receive a group's values."""
    grouping = plan.reducer
    if grouping is None or grouping.is_ungrouped or plan.row_shuffle is not None:
        return False
    if grouping.reduce is not None:
        return True
    return grouping.aggregate is None and any(operator.calls_user for operator in plan.after)


def _rereads_groups(plan: TaskPlan) -> bool:
    """Returns whether a group's values may be read more than once.

    That can happen if several user functions receive the group. It can also happen with ``filter`` or ``key_by``, which
    read the group and then pass it on.
    """
    if plan.reducer is None or not _passes_groups(plan):
        return False
    methods = [operator.method for operator in (plan.reducer, *plan.after) if operator.calls_user]
    return len(methods) > 1 or "filter" in methods or "key_by" in methods


def _reducer(
    spec: TaskSpec,
    program: Program,
    grouping: GroupPairs,
    ctx: Context,
    env: TaskEnv,
    records: ProgramInput,
    chain: Chain,
    output: PythonOutput,
    page: RecordPage,
    calls: Calls | None,
    group_filter: RecordFilter | None,
) -> Reducer:
    """Returns the reducer, which groups the records and passes the groups to the chain."""
    shuffle = program.shuffle if isinstance(program.shuffle, Shuffle) else Shuffle()
    assert isinstance(spec.source, RunSource)
    values = ValueCodec(dumps, loads)
    aggregate: Any = shuffle.aggregate
    check = None
    # Verify the combiner again, because each map task could test it only on its own values.
    if program.verify and is_verifiable(shuffle):
        check = functools.partial(tried_again, shuffle, ctx=ctx)
    fields = grouping.order.grouping_fields
    # Choose how a group's values are folded, and detect a plain sum, which the kernel can compute by itself.
    fold: Any = None
    fold_adds = False
    if type(aggregate) is Reduce and check is None:
        fold_adds = is_addition(aggregate.function)
        fold = BinaryFolder(aggregate.function, values, fold_adds)
    elif aggregate is not None:
        fold = folder_of(aggregate, values) or aggregate.result
        fold_adds = aggregate.native == "sum"
    if grouping.reduce is None:
        is_sum = fold_adds
    else:
        is_sum = (fold is None or fold_adds) and is_group_sum(unwrap(grouping.reduce))
    make_reducer = functools.partial(GroupingReducer, fields) if fields and grouping.reduce is not None else Reducer
    return make_reducer(
        records.pairs(),
        KeyCodec(spec.source.key_type, grouping.order.descending),
        values,
        chain,
        output.sink,
        prefix=PREFIX_BYTES if shuffle.place is not None else 0,
        orders_by_prefix=not fields,
        check=check,
        fold=fold,
        counted_ones=grouping.shuffles_all_values,
        is_sum=is_sum and check is None and not fields,
        reduce=unwrap(grouping.reduce),
        allows_none=grouping.teardown is not None,
        ctx=ctx,
        each=shuffle.each,
        page=page.name,
        calls=calls,
        held_bytes_max=0 if calls is None or fields else records.group_bytes_max,
        on_second_loop=report_second_loop,
        skip=frozenset(name for name, partition in env.skip if partition == spec.task) or None,
        group_filter=group_filter,
    )

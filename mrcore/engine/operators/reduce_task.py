"""A reduce task of a stage that is not fused: merges one partition of every run, runs operators, and writes a part."""

from __future__ import annotations

import contextlib
from typing import Any, cast

from msgspec.structs import replace

from mrcore.engine.aggregates import folder_of
from mrcore.engine.aggregates.verification import is_tried, tried_again
from mrcore.engine.context import Context
from mrcore.engine.functions.folder_rows import FolderRow
from mrcore.engine.operators.task_plan import read_plan
from mrcore.engine.parts import open_part
from mrcore.engine.python.program import Shuffle
from mrcore.engine.python.program_input import open_input
from mrcore.engine.python.python_output import PythonOutput
from mrcore.engine.python.record_page import RecordPage
from mrcore.engine.python.user_code import Enough, UserCode, set_up, shown_value
from mrcore.engine.python.value_pickles import dumps, loads
from mrcore.engine.rows.row_output import write_merged
from mrcore.engine.rows.spilled_rows import HeldRows, HoldsRows
from mrcore.engine.spec import PartWrite, RunSource, TaskResult
from mrcore.findings import PYTHON_ROWS, report
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import KeyCodec, ValueCodec
from mrcore.kernels.python.pairs import PREFIX_BYTES
from mrcore.kernels.python.reduce import Reducer
from mrcore.kernels.python.rows import NotRows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.operators.task_plan import TaskPlan
    from mrcore.engine.python.program import Program
    from mrcore.engine.python.program_input import ProgramInput
    from mrcore.engine.spec import TaskSpec

GROUPS_A_CALL = 1000  # groups that are reduced between two reports of progress


def run_operator_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a reduce task from its plan file; see :func:`mrcore.engine.task.run_task`."""
    env.drop()  # frees the buffers that were kept for map tasks
    assert spec.code is not None and isinstance(spec.target, PartWrite)
    plan = read_plan(spec.code, env.file(spec.code.name), env.definitions)
    env.contain(spec.code)  # limits the memory of user functions
    if plan.merging is not None and spec.target.form == "lines" and not env.skip:
        # Try the kernels first. If they meet a record that only Python can decode, the task starts over in Python.
        with contextlib.suppress(NotRows):
            return write_rows(spec, spec.target, plan, env)
    return write_rows(spec, spec.target, replace(plan, merging=None), env)


def write_rows(
    spec: TaskSpec, target: PartWrite, plan: TaskPlan, env: TaskEnv, path: bytes | None = None
) -> TaskResult:
    """Reduces the partition and writes a part: natively if the plan has ``merging``, else with Python functions.

    Args:
        path: of the file to write; by default the output of this task attempt.

    Raises:
        NotRows: the kernels have met a record that only Python can decode. Call it again without ``merging``.
    """
    ctx = Context(spec.task, "reduce", env.note, env.traceparent)
    with (
        open_input(spec, env, spec.memory, plan.row_shuffle) as records,
        open_part(path or env.output, target, sync=spec.sync, disk=env.disk) as part,
    ):
        output = PythonOutput(part, plan.columns)
        skipped = 0
        if plan.merging is None:
            skipped = _reduce(spec, plan.compile(), ctx, env, records, output)
        else:
            with contextlib.suppress(Enough):
                write_merged(records.rows(plan.merging[0]), plan.merging[1], output, env.progress, target.folders)
        output.finish()
    if plan.merging is None and plan.row_shuffle is not None and records.records and not plan.calls_user:
        report(PYTHON_ROWS, records.records)
    merging = records.merging
    return TaskResult(
        spec.task, path or env.output, merging.bytes_in, part.size, records.records, output.records, part.check,
        passes=merging.passes, merged_bytes=merging.merged_bytes, memory=merging.memory_peak,
        counters=ctx.counts(), types=output.sink.types, payload=output.sink.payload_bytes,
        skipped=skipped, samples=part.samples, raw_bytes=part.raw_bytes,
    )  # fmt: skip


def _reduce(
    spec: TaskSpec, program: Program, ctx: Context, env: TaskEnv, records: ProgramInput, output: PythonOutput
) -> int:
    """Reduces the partition's groups, and returns how many it skipped."""
    shuffle = program.shuffle if isinstance(program.shuffle, Shuffle) else Shuffle()
    assert isinstance(spec.source, RunSource)
    values = ValueCodec(dumps, loads)
    chain = Chain(program.after, output.sink, ctx)
    codes: list[object] = [code for _, code in program.after]
    for code in codes:
        if isinstance(code, HoldsRows):
            code.held = HeldRows(records.spill, records.held_max)
    fold = None
    if shuffle.aggregate is not None:
        aggregate: Any = shuffle.aggregate
        fold = folder_of(aggregate, values) or aggregate.result
    reduce = shuffle.reduce
    if program.verify and is_tried(shuffle):  # map tasks have tested only the values that each of them had
        fold, reduce = _trying(shuffle, cast("Callable[[Any], Any] | None", fold), ctx, lambda: reducer.key)
    page = env.page or RecordPage.private()
    skip = frozenset(name for name, partition in env.skip if partition == spec.task) or None
    reducer = Reducer(
        records.pairs(), KeyCodec(spec.source.key_type), values, chain, output.sink,
        prefix=PREFIX_BYTES if shuffle.place is not None else 0, fold=fold, reduce=reduce, ctx=ctx,
        each=shuffle.each, skip=skip, page=page.name,
    )  # fmt: skip
    with UserCode(lambda: f"reduce task {spec.task}"):
        set_up(program.setup, ctx)
    page.open(b"", spec.task)
    try:
        with (
            contextlib.suppress(Enough),
            UserCode(lambda: f"key {shown_value(reducer.key)}, reduce task {spec.task}", spec.memory, page.read),
        ):
            rows = [code for _, code in program.after if isinstance(code, FolderRow)]
            for row in rows:
                row.end_folder = output.end_folder
            while reducer.run(GROUPS_A_CALL):
                env.progress(0)
            for row in rows:
                if row.folder:
                    output.end_folder(row.folder)
            if program.teardown is not None:
                last_elements = program.teardown(ctx)
                if last_elements is not None:
                    chain.push_all(last_elements, "teardown")
    finally:
        page.close()
    return reducer.skipped


def _trying(
    shuffle: Shuffle, fold: Callable[[Any], Any] | None, ctx: Context, key_at_work: Callable[[], Any]
) -> tuple[Callable[[Any], Any] | None, Callable[..., Any] | None]:
    """Wraps the fold, or else the reducer, so that it first verifies the combiner on values of several map tasks."""
    own = shuffle.reduce
    if fold is not None:
        finish = fold
        return lambda values: finish(tried_again(shuffle, key_at_work(), values, ctx)), own
    assert own is not None  # a shuffle with a combiner has a reducer
    return None, lambda key, values, ctx: own(key, tried_again(shuffle, key, values, ctx), ctx)

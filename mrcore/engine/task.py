"""The only entry point to a task: ``run_task(spec, env)``."""

from __future__ import annotations

import errno
import importlib

import msgspec

from mrcore.base.findings import Findings
from mrcore.engine.skipped_rows import SkipLog
from mrcore.engine.spec import (
    NO_KEYS,
    AnalyticTask,
    BuildTable,
    CopyText,
    CorpusTask,
    CountKeys,
    FindRows,
    FindSessions,
    GroupPartitions,
    GroupRows,
    IndexKeys,
    KeyedTask,
    MergeLines,
    RunOperators,
    RunSource,
    SortLines,
    StreamingTask,
    TaskResult,
    WriteRows,
)
from mrcore.errors import BudgetError
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.storage.filesystem.files import write_error
from mrcore.storage.inputs.remote_files import is_object

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec

RUNNERS: dict[tuple[object, ...], str] = {
    ("map", CountKeys): "mrcore.stages.text.tasks.run_map",
    ("map", IndexKeys): "mrcore.stages.text.tasks.run_map",
    ("map", SortLines): "mrcore.stages.text.sort_map.run_sort_map",
    ("map", GroupRows): "mrcore.stages.aggregate.tasks.run_group_map",
    ("map", GroupPartitions, GroupRows): "mrcore.stages.aggregate.partition_groups.run_partition_groups",
    ("map", RunOperators): "mrcore.stages.operators.map_task.run_operator_map",
    ("map", WriteRows): "mrcore.engine.rows.join_tasks.run_write_rows",
    ("map", BuildTable): "mrcore.engine.rows.join_tasks.run_build_table",
    ("map", AnalyticTask): "mrcore.stages.analytic.tasks.run_analytic_task",
    ("map", KeyedTask): "mrcore.stages.keyed.tasks.run_keyed_task",
    ("map", CopyText): "mrcore.engine.copy_task.run_copy",
    ("map", FindRows): "mrcore.engine.scan.boundary_task.run_find_rows",
    ("map", CorpusTask): "mrcore.stages.corpus.tasks.run_corpus_task",
    ("map", StreamingTask): "mrcore.stages.hadoop.map_task.run_streaming_map",
    ("reduce", StreamingTask): "mrcore.stages.hadoop.reduce_task.run_streaming_reduce",
    ("reduce", CountKeys): "mrcore.stages.text.reduce_task.run_reduce",
    ("reduce", IndexKeys): "mrcore.stages.text.reduce_task.run_reduce",
    ("reduce", SortLines): "mrcore.stages.text.reduce_task.run_reduce",
    ("reduce", MergeLines): "mrcore.engine.shuffle.line_merge.run_line_merge",
    ("reduce", GroupRows): "mrcore.stages.aggregate.tasks.run_group_reduce",
    ("reduce", GroupRows, FindSessions): "mrcore.stages.aggregate.session_merge.run_session_merge",
    ("reduce", RunOperators): "mrcore.stages.operators.reduce_task.run_operator_reduce",
    ("reduce", RunOperators, GroupRows): "mrcore.stages.operators.grouped_merge.run_grouped_merge",
}
"""The function that runs a task, by the task's phase and the types of its operators.

A runner is imported when its first task runs, so that a job loads only the code that it needs.
"""


def run_task(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs one attempt to its end. When it returns, the output file is written, and synced if the spec says so.

    On any error the attempt's file is removed. The error is an :class:`~mrcore.errors.MrcoreError`, unless it comes
    from a defect in mrcore.
    """
    if spec.keys == NO_KEYS:
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, keys=NO_KEYS)
    if env.disk is not None:
        env.disk.begin()
    env.left_out = SkipLog()
    token = TASK_MEMORY.set(spec.memory)
    try:
        if any(span.left for span in spec.spans):
            spec = _with_intermediate_files(spec, env)
        with Findings() as findings:
            if spec.upload or any(is_object(span.copy) for span in spec.spans):
                from mrcore.engine.store_tasks import run_with_stores

                result = run_with_stores(_runner_of(spec), spec, env)
            else:
                result = _runner_of(spec)(spec, env)
        return msgspec.structs.replace(result, left_out=env.left_out.report(), findings=findings.take(), keys=spec.keys)
    except MemoryError as error:
        raise BudgetError(f"out of memory: {_phase_of(spec)} task {spec.task}: lower --memory or -j") from error
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):  # of a library that writes, such as pyarrow
            raise write_error(env.output, error) from error
        raise
    finally:
        TASK_MEMORY.reset(token)


def _with_intermediate_files(spec: TaskSpec, env: TaskEnv) -> TaskSpec:
    """Returns a spec whose spans say where this process finds the files that an earlier stage has left."""
    from mrcore.engine.copy_task import checked_path
    from mrcore.engine.needs import with_spans

    return with_spans(spec, lambda span: msgspec.structs.replace(span, copy=checked_path(span.left, span.size, env)))


def _runner_of(spec: TaskSpec) -> Callable[[TaskSpec, TaskEnv], TaskResult]:
    module, _, name = RUNNERS[_phase_of(spec), *map(type, spec.operators)].rpartition(".")
    return getattr(importlib.import_module(module), name)  # type: ignore[no-any-return]


def _phase_of(spec: TaskSpec) -> str:
    return "reduce" if isinstance(spec.source, RunSource) else "map"

"""The only entry point to a task: ``run_task(spec, env)``."""

from __future__ import annotations

import errno
import importlib
from typing import cast

import msgspec

from mrcore import stages
from mrcore.base.findings import Findings
from mrcore.engine.skipped_rows import SkipLog
from mrcore.engine.spec import (
    NO_KEYS,
    BuildTable,
    CopyText,
    CustomTask,
    DivideElements,
    EncodeRows,
    FindRows,
    MergeLines,
    RunSource,
    TaskResult,
    WriteRows,
)
from mrcore.errors import BudgetError, UsageError
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.storage.filesystem.files import write_error
from mrcore.storage.inputs.remote_files import is_object

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec

    Runner = Callable[[TaskSpec, TaskEnv], TaskResult]

COMMON_RUNNERS: dict[type, str] = {
    CopyText: "mrcore.engine.copy_task.run_copy",
    EncodeRows: "mrcore.engine.row_group_task.run_encode_rows",
    FindRows: "mrcore.engine.scan.boundary_task.run_find_rows",
    WriteRows: "mrcore.engine.rows.join_tasks.run_write_rows",
    BuildTable: "mrcore.engine.rows.join_tasks.run_build_table",
    MergeLines: "mrcore.engine.shuffle.line_merge.run_line_merge",
    DivideElements: "mrcore.engine.python.divide_task.run_divide",
}
"""The functions that run the tasks common to all kinds of stage. Each is imported on first use."""
_FOLDER_OF_TAG: dict[object, str] = {tag: folder for folder, kind in stages.KINDS.items() for tag in kind.tags}


def run_task(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs one attempt to its end. When it returns, the output file is written, and synced if the spec says so.

    On any error the attempt's file is removed. The error is an :class:`~mrcore.errors.MrcoreError`, unless it comes
    from a defect in mrcore.
    """
    if spec.is_uploaded:
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, uploaded=0)
    if spec.keys == NO_KEYS:
        return TaskResult(spec.task, env.output, 0, 0, 0, 0, keys=NO_KEYS)
    if env.disk is not None:
        env.disk.begin()
    has_skip_limit = spec.code is not None and spec.code.skips > 0
    if has_skip_limit and not any(span.is_stream for span in spec.spans):  # a pipe can be read only once
        from mrcore.engine.python.skip_search import run_skipping

        return run_skipping(lambda: _run_once(spec, env), spec, env)
    return _run_once(spec, env)


def _run_once(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Makes one pass over a task's input. A pass that fails leaves no file, counter or finding."""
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
        if error.errno in (errno.ENOSPC, errno.EDQUOT):  # raised by a library that writes files itself, such as pyarrow
            raise write_error(env.output, error) from error
        raise
    finally:
        TASK_MEMORY.reset(token)


def _with_intermediate_files(spec: TaskSpec, env: TaskEnv) -> TaskSpec:
    """Returns the spec with its spans of intermediate files resolved to local paths."""
    from mrcore.engine.copy_task import checked_path
    from mrcore.engine.needs import with_spans

    return with_spans(spec, lambda span: msgspec.structs.replace(span, copy=checked_path(span.left, span.size, env)))


def _runner_of(spec: TaskSpec) -> Runner:
    """Returns the function that runs a task: a common runner, or the ``run`` function of its kind of stage."""
    operator = spec.operator
    if type(operator) in COMMON_RUNNERS:
        module, _, name = COMMON_RUNNERS[type(operator)].rpartition(".")
        return cast("Runner", getattr(importlib.import_module(module), name))
    stage_kind = operator.folder if isinstance(operator, CustomTask) else _FOLDER_OF_TAG[operator.__struct_config__.tag]
    if stage_kind not in stages.KINDS:
        raise UsageError(
            f"unknown kind of stage: {stage_kind!r}: install the same mrcore on the driver and the workers"
        )
    return cast("Runner", stages.load(stage_kind, "tasks").run)


def _phase_of(spec: TaskSpec) -> str:
    return "reduce" if isinstance(spec.source, RunSource) else "map"

"""The only entry point to a task: ``run_task(spec, env)``."""

from __future__ import annotations

import errno

import msgspec

from mrcore.engine.skipped_rows import SkipLog
from mrcore.engine.spec import CopyText, FindSessions, GroupRows, RunSource
from mrcore.engine.text.map_task import run_map
from mrcore.engine.text.reduce_task import run_reduce
from mrcore.errors import BudgetError
from mrcore.findings import Findings
from mrcore.storage.files import write_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskResult, TaskSpec


def run_task(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs one attempt to its end. When it returns, the output file is written, and synced if the spec says so.

    On any error the attempt's file is removed. The error is an :class:`~mrcore.errors.MrcoreError`, unless it comes
    from a defect in mrcore.
    """
    if env.disk is not None:
        env.disk.begin()
    env.left_out = SkipLog()
    try:
        with Findings() as findings:
            result = _run(spec, env)
        return msgspec.structs.replace(result, left_out=env.left_out.report(), findings=findings.take())
    except MemoryError as error:
        kind = "reduce" if isinstance(spec.source, RunSource) else "map"
        raise BudgetError(f"out of memory: {kind} task {spec.task}: lower --memory or -j") from error
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):  # of a library that writes, such as pyarrow
            raise write_error(env.output, error) from error
        raise


def _run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    is_reduce = isinstance(spec.source, RunSource)
    if isinstance(spec.operator, GroupRows):
        if is_reduce and isinstance(spec.operators[-1], FindSessions):
            from mrcore.engine.rows.session_merge import run_session_merge

            return run_session_merge(spec, env)
        from mrcore.engine.rows.group_tasks import run_group_map, run_group_reduce

        return run_group_reduce(spec, env) if is_reduce else run_group_map(spec, env)
    if isinstance(spec.operator, CopyText):
        from mrcore.engine.copy_task import run_copy

        return run_copy(spec, env)
    if spec.code is None:
        return run_reduce(spec, env) if is_reduce else run_map(spec, env)
    # These are imported only when they are needed, because native jobs have to start quickly.
    if is_reduce and len(spec.operators) > 1:
        from mrcore.engine.rows.grouped_merge import run_grouped_merge

        return run_grouped_merge(spec, env)
    if is_reduce:
        from mrcore.engine.python.python_reduce import run_python_reduce

        return run_python_reduce(spec, env)
    from mrcore.engine.python.python_map import run_python_map

    return run_python_map(spec, env)

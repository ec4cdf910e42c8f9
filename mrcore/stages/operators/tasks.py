"""Dispatches the tasks of non-fused stages. Each phase is imported on demand, as many jobs have no shuffle."""

from __future__ import annotations

from mrcore.engine.spec import AnalyticTask, CustomTask, RunSource

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskResult, TaskSpec


def run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of either phase; see :func:`mrcore.engine.task.run_task`."""
    if isinstance(spec.operator, CustomTask):
        from mrcore.stages.operators.sorted_join_task import run_sorted_join

        return run_sorted_join(spec, env)
    if isinstance(spec.operators[-1], AnalyticTask):
        from mrcore.stages.analytic.tasks import run_pipelined
        from mrcore.stages.operators.map_task import run_on_batches

        return run_pipelined(spec, env, lambda columns, batches: run_on_batches(spec, env, columns, batches))
    if not isinstance(spec.source, RunSource):
        from mrcore.stages.operators.map_task import run_operator_map

        return run_operator_map(spec, env)
    if len(spec.operators) > 1:  # the second operator pre-aggregates the rows for the next stage
        from mrcore.stages.operators.grouped_merge import run_grouped_merge

        return run_grouped_merge(spec, env)
    from mrcore.stages.operators.reduce_task import run_operator_reduce

    return run_operator_reduce(spec, env)

"""The entry point for the tasks of a Hadoop Streaming job."""

from __future__ import annotations

from mrcore.engine.environment import TaskEnv
from mrcore.engine.spec import RunSource, TaskResult, TaskSpec
from mrcore.stages.hadoop.map_task import run_streaming_map
from mrcore.stages.hadoop.reduce_task import run_streaming_reduce


def run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of either phase; see :func:`mrcore.engine.task.run_task`."""
    return run_streaming_reduce(spec, env) if isinstance(spec.source, RunSource) else run_streaming_map(spec, env)

"""The task that merges one key range of the reduce tasks' keyed lines, to produce a result in key order."""

from __future__ import annotations

from mrcore.engine.parts import open_part
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.kernels.python.output import lines_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec


def run_line_merge(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Merges keyed lines, and writes them to a part file without their keys.

    The output count is the number of rows for a column file. For text it is the number of merged records, each of which
    may hold several lines. See :func:`mrcore.engine.task.run_task`.
    """
    env.drop()
    assert isinstance(spec.target, PartWrite)
    with (
        open_merge(spec, env, spec.memory, "values") as merging,
        open_part(env.output, spec.target, sync=spec.sync, disk=env.disk) as part,
    ):
        merge = merging.final("records", None)
        for chunk in merge:
            part.write(lines_of(chunk))
            env.progress(0)
    return TaskResult(
        spec.task,
        env.output,
        merging.bytes_in,
        part.size,
        merge.records_in,
        part.rows or merge.records_out,
        part.check,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
        payload=part.payload,
        raw_bytes=part.raw_bytes,
    )

"""A task that merges a key range of the keyed lines that reduce tasks wrote, for a result in key order."""

from __future__ import annotations

from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import PartWrite, TaskResult
from mrcore.kernels.output import lines_of
from mrcore.storage.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec
    from mrcore.formats.row_form import Column


def run_line_merge(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Writes the lines without their keys; see :func:`mrcore.engine.task.run_task`. It counts records, not lines."""
    env.drop()
    assert isinstance(spec.target, PartWrite)
    if spec.target.columns is not None:
        return _merge_rows(spec, spec.target.columns, env)
    with (
        open_merge(spec, env, spec.memory, "values") as merging,
        PartWriter(env.output, sync=spec.sync, disk=env.disk) as part,
    ):
        merge = merging.final("records", None)
        for chunk in merge:
            part.write(lines_of(chunk))
            env.progress(0)
    return TaskResult(
        spec.task, env.output, merging.bytes_in, part.size, merge.records_in, merge.records_out, part.check,
        passes=merging.passes, merged_bytes=merging.merged_bytes, memory=merging.memory_peak,
    )  # fmt: skip


def _merge_rows(spec: TaskSpec, columns: tuple[Column, ...], env: TaskEnv) -> TaskResult:
    """Writes lines of CSV into a column file, and counts its rows."""
    from mrcore.engine.rows.column_part import ColumnPart

    with (
        open_merge(spec, env, spec.memory, "values") as merging,
        ColumnPart(env.output, columns, sync=spec.sync, disk=env.disk) as part,
    ):
        merge = merging.final("records", None)
        for chunk in merge:
            part.write(lines_of(chunk))
            env.progress(0)
        part.finish()
    return TaskResult(
        spec.task, env.output, merging.bytes_in, part.size, merge.records_in, part.rows, part.check,
        passes=merging.passes, merged_bytes=merging.merged_bytes, memory=merging.memory_peak, payload=part.text_bytes,
        raw_bytes=part.raw_bytes,
    )  # fmt: skip

"""The modules that the workers of a job load. One process imports them before it is cloned, so that no clone has to.

A module that is missing here is still imported when a task needs it, but then once in every worker.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import StageGraph

PYARROW = "pyarrow"
"""Stands for that library; all other names are relative to ``mrcore``."""
EVERY_JOB = ("executors.attempt_runner", "executors.worker_client")
ROWS = ("engine.rows.group_tasks", "engine.scan.row_reader", "engine.aggregates.registry", "storage.run_index")
COLUMNAR = (PYARROW, *ROWS, "engine.scan.parquet_rows")
FUNCTIONS = (
    "engine.python.python_map", "engine.python.python_reduce", "engine.shuffle.line_merge", "storage.run_index",
)  # fmt: skip


def load_protocol() -> None:
    """Imports what both the coordinator and its workers need, so that a fork that follows has it."""
    from mrcore.net import process_clock  # noqa: F401
    from mrcore.wire import cluster_messages, handshake, stamped_frames  # noqa: F401


def modules_of(graph: StageGraph, *, has_user_code: bool) -> tuple[str, ...]:
    """Returns the modules that the tasks of a graph need."""
    from mrcore.formats.row_form import Columnar

    names = [*EVERY_JOB]
    if any(read.form is not None for read in graph.inputs) or any(stage.grouping for stage in graph.stages):
        names += ROWS
    if any(isinstance(read.form, Columnar) for read in graph.inputs):
        names += COLUMNAR
    if any(stage.line_order is not None for stage in graph.stages):
        names += ["engine.text.sort_map"]
    if not all(stage.is_native for stage in graph.stages):
        names += FUNCTIONS
    if has_user_code:  # which needs pyarrow with NumPy, whose threads prevent cloning
        names = [name for name in names if name != PYARROW]
    return tuple(dict.fromkeys(names))

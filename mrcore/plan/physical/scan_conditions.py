"""Finds the conditions by which a scan can skip row groups and partition directories (predicate pushdown)."""

from __future__ import annotations

from mrcore.formats.row_form import Columnar, file_format
from mrcore.plan.physical.scans import Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.physical.stages import Source, Stage


def conditions_on(stage: Stage, source: Source) -> tuple[Expression, ...]:
    """Returns the conditions to push into a source's reader, or ``()`` if the reader cannot use any."""
    read = source.read
    has_statistics = (
        isinstance(read, Rows) and isinstance(read.form, Columnar) and file_format(read.form).has_statistics
    )
    if not isinstance(read, Rows) or not (has_statistics or any(column.in_path for column in read.columns)):
        return ()
    from mrcore.engine.scan.pruning import conditions_of

    partition_names = [column.name for column in read.columns if column.in_path]
    if stage.kind.steps_run_in_scan or source.row_batches is not None:
        return conditions_of(source.leading_steps, partition_names)
    from mrcore.plan.physical.fusion import native_prefix

    return conditions_of(native_prefix(source.operators, read.columns).steps, partition_names)

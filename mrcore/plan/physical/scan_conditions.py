"""Finds the conditions with which a scan skips row groups and folders (predicate pushdown)."""

from __future__ import annotations

from mrcore.formats.row_form import Columnar, file_format
from mrcore.plan.physical.scans import Rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.physical.stages import Source, Stage


def conditions_on(stage: Stage, source: Source) -> tuple[Expression, ...]:
    """Returns conditions that all wanted rows of a source meet; none if its reader can make no use of them."""
    read = source.read
    has_ranges = isinstance(read, Rows) and isinstance(read.form, Columnar) and file_format(read.form).has_statistics
    if not isinstance(read, Rows) or not (has_ranges or any(column.in_path for column in read.columns)):
        return ()
    from mrcore.engine.scan.pruning import conditions_of

    by_folder = [column.name for column in read.columns if column.in_path]
    if stage.kind.steps_run_in_scan or source.row_batches is not None:
        return conditions_of(source.leading_steps, by_folder)
    from mrcore.plan.physical.fusion import native_prefix

    return conditions_of(native_prefix(source.operators, read.columns).steps, by_folder)

"""Deferred rows: a scan followed by native steps, which a later stage runs inside its own tasks."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Lookup, Select, Where, columns_after
from mrcore.engine.spec import RowSource
from mrcore.formats.row_form import ColumnFiles
from mrcore.plan.selectivity import selectivity
from mrcore.runtime.stages.materialized_splits import equal_splits
from mrcore.runtime.stages.stage_outputs import spans_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import Column
    from mrcore.plan.table_statistics import Bounds, TableStatistics
    from mrcore.runtime.stages.stage_outputs import MaterializedPart
    from mrcore.runtime.stages.table_steps import Table

VALUE_BYTES = 8  # the assumed size of one value, as in ``MaterializedPart.raw_bytes``


class Pipeline(NamedTuple):
    """A scan and its native steps that have not run yet, with size estimates for planning joins.

    Attributes:
        scan: the row source of every task, without its spans.
        splits: the spans of each task for input files, or one whole-file span per column file.
        rows: the number of output rows; an estimate unless :attr:`is_plain` is true.
        raw_bytes: the uncompressed size of the values read from column files.
        fraction: the estimated fraction of the input files' rows that pass the filters and joins.
        origin: the stage whose column files are read; None if the files come from elsewhere.
        table_bytes: the total size of the hash tables of its joins.
    """

    scan: RowSource
    splits: tuple[tuple[Span, ...], ...]
    rows: float
    raw_bytes: int = 0
    fraction: float = 1.0
    origin: int | None = None
    table_bytes: int = 0

    @property
    def columns(self) -> tuple[Column, ...]:
        """The pipeline's output columns."""
        return columns_after(self.scan.columns, self.scan.steps)

    @property
    def reads_input(self) -> bool:
        """Whether the pipeline reads the job's input rather than intermediate files."""
        return not self.reads_columns and not any(span.left for spans in self.splits for span in spans)

    @property
    def reads_columns(self) -> bool:
        """Whether the pipeline reads column files."""
        return isinstance(self.scan.form, ColumnFiles)

    @property
    def is_plain(self) -> bool:
        """Whether the pipeline only reads column files, without any steps."""
        return self.reads_columns and not self.scan.steps

    def then(
        self, steps: Sequence[RowStep], tables: Sequence[Table] = (), statistics: TableStatistics | None = None
    ) -> Pipeline:
        """Returns the pipeline extended by ``steps``, with updated size estimates.

        Args:
            tables: the hash tables of the lookups among ``steps``, indexed by their ``side``.
            statistics: the statistics of the scanned files, if the steps directly follow the scan.
        """
        # The scanned columns that no step has overwritten.
        scanned = {column.name: column for column in self.scan.columns}

        def bounds_of(name: str) -> Bounds | None:
            return statistics.bounds(scanned[name]) if statistics is not None and name in scanned else None

        side_offset = len(self.scan.sides)
        pass_fraction = 1.0
        all_steps = [*self.scan.steps]
        for step in steps:
            if isinstance(step, Where):
                guess = selectivity(step.condition)
                estimate = guess if statistics is None else selectivity(step.condition, bounds_of)
                # Dampen a guess without statistics, so that it does not outweigh known sizes.
                pass_fraction *= guess**0.5 if estimate == guess else estimate
            elif isinstance(step, Select):
                for name, value in step.columns:
                    if value != Col(name):
                        scanned.pop(name, None)
            elif isinstance(step, Lookup):
                pass_fraction *= 1.0 if step.how in ("left", "anti") else tables[step.side].fraction
                step = replace(step, side=side_offset + step.side)
            all_steps.append(step)
        scan = replace(self.scan, steps=tuple(all_steps), sides=(*self.scan.sides, *[table.source for table in tables]))
        table_bytes = self.table_bytes + sum(table.size for table in tables)
        return self._replace(
            scan=scan, rows=self.rows * pass_fraction, fraction=self.fraction * pass_fraction, table_bytes=table_bytes
        )

    def sources(self, slots: int) -> list[RowSource]:
        """Returns the row source of each task, in row order. There is at least one task."""
        splits = self.splits
        if self.reads_columns:  # count the join tables as work: a large table means cache misses or many matches
            files = [span for (span,) in splits]
            splits = tuple(equal_splits(files, self.raw_bytes + self.table_bytes, slots, is_native=True))
        return [replace(self.scan, spans=spans) for spans in splits or ((),)]


def stored_rows(parts: Sequence[MaterializedPart], columns: tuple[Column, ...], origin: int | None = None) -> Pipeline:
    """Returns a pipeline that reads the given columns from materialized column files."""
    splits = tuple([(span,) for span in spans_of(parts)])
    rows = sum(part.rows for part in parts)
    raw_bytes = sum(part.raw_bytes for part in parts)
    return Pipeline(RowSource((), ColumnFiles(), columns), splits, rows, raw_bytes, origin=origin)

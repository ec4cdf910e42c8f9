"""Rows that are not computed yet: a scan and the native steps on it, which a later stage runs in its own tasks."""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import Lookup, Select, Where, columns_after
from mrcore.engine.spec import RowSource
from mrcore.formats.row_form import ColumnFiles
from mrcore.plan.selectivity import selectivity
from mrcore.runtime.stages.left_parts import spans_of
from mrcore.runtime.stages.left_splits import equal_splits

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.operators.row_spec import RowStep
    from mrcore.engine.spec import Span
    from mrcore.formats.row_form import Column
    from mrcore.plan.table_statistics import Bounds, TableStatistics
    from mrcore.runtime.stages.left_parts import LeftPart
    from mrcore.runtime.stages.table_steps import Table

VALUE_BYTES = 8  # assumed of each value, as in LeftPart.raw_bytes


class Pipeline(NamedTuple):
    """See the module.

    Attributes:
        scan: what each task reads and does, without spans.
        splits: the spans of each task in input files; of column files, each whole file.
        rows: how many come out; an estimate, unless the pipeline :attr:`is_plain`.
        raw_bytes: of the values that are read from column files.
        fraction: an estimate of the share of the input files' rows that conditions and joins keep.
        origin: the stage whose column files it reads; None: it reads others.
        table_bytes: of the tables of its joins.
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
        """The columns that come out."""
        return columns_after(self.scan.columns, self.scan.steps)

    @property
    def reads_input(self) -> bool:
        """Whether it reads the job's input."""
        return not self.reads_columns and not any(span.left for spans in self.splits for span in spans)

    @property
    def reads_columns(self) -> bool:
        """Whether it reads column files."""
        return isinstance(self.scan.form, ColumnFiles)

    @property
    def is_plain(self) -> bool:
        """Whether its rows are in column files as they are."""
        return self.reads_columns and not self.scan.steps

    def then(
        self, steps: Sequence[RowStep], tables: Sequence[Table] = (), statistics: TableStatistics | None = None
    ) -> Pipeline:
        """Returns the pipeline with further steps, whose lookups have these tables by the numbers of their sides.

        Args:
            statistics: of the files, if the steps directly follow their scan.
        """
        scanned = {column.name: column for column in self.scan.columns}  # those that no step has replaced

        def bounds_of(name: str) -> Bounds | None:
            return statistics.bounds(scanned[name]) if statistics is not None and name in scanned else None

        first = len(self.scan.sides)
        kept = 1.0
        all_steps = [*self.scan.steps]
        for step in steps:
            if isinstance(step, Where):
                guess = selectivity(step.condition)
                estimate = guess if statistics is None else selectivity(step.condition, bounds_of)
                kept *= guess**0.5 if estimate == guess else estimate  # a guess must not outweigh known sizes
            elif isinstance(step, Select):
                for name, value in step.columns:
                    if value != Col(name):
                        scanned.pop(name, None)
            elif isinstance(step, Lookup):
                kept *= 1.0 if step.how in ("left", "anti") else tables[step.side].fraction
                step = replace(step, side=first + step.side)
            all_steps.append(step)
        scan = replace(self.scan, steps=tuple(all_steps), sides=(*self.scan.sides, *[table.source for table in tables]))
        table_bytes = self.table_bytes + sum(table.size for table in tables)
        return self._replace(scan=scan, rows=self.rows * kept, fraction=self.fraction * kept, table_bytes=table_bytes)

    def sources(self, slots: int) -> list[RowSource]:
        """Returns what each task reads and does, in the order of the rows. There is at least one task."""
        splits = self.splits
        if self.reads_columns:  # a large table means cache misses, or many partners
            files = [span for (span,) in splits]
            splits = tuple(equal_splits(files, self.raw_bytes + self.table_bytes, slots, is_native=True))
        return [replace(self.scan, spans=spans) for spans in splits or ((),)]


def stored_rows(parts: Sequence[LeftPart], columns: tuple[Column, ...], origin: int | None = None) -> Pipeline:
    """Returns the pipeline that reads some columns of column files."""
    splits = tuple([(span,) for span in spans_of(parts)])
    rows = sum(part.rows for part in parts)
    raw_bytes = sum(part.raw_bytes for part in parts)
    return Pipeline(RowSource((), ColumnFiles(), columns), splits, rows, raw_bytes, origin=origin)

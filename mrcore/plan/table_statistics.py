"""Estimates the row count of a table and the ranges of its columns, for the optimizer and for join strategies.

Parquet statistics come from the footers of a few files. Other formats are estimated from their size. Results must never
depend on these estimates: only some files are sampled, and they may change before they are read.
"""

from __future__ import annotations

from mrcore.errors import InputError, StoreUnavailableError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.row_form import Parquet
from mrcore.kernels.values.value import DECIMALS
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import TypeVar

    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.row_form import Column, RowForm
    from mrcore.plan.nodes import Table

    T = TypeVar("T")

Bounds = tuple[int, int]
"""The minimum and maximum value, in the int64 representation that batches use."""

SAMPLE = 3  # files sampled, and row groups per file: the first and last (the extremes of sorted data) and one between
VALUE_BYTES = 8  # the assumed size of a value in a text format, including its separator
_INT64_TYPES = ("int", "date", "timestamp", *DECIMALS)
_MICROSECONDS = {"ms": 1000, "us": 1, "ns": 0.001}


class TableStatistics:
    """The statistics of a table that are available without reading its rows.

    Attributes:
        rows: the estimated row count, or None if there is no estimate.
    """

    def __init__(self, rows: float | None, footers: Sequence[Footer] = ()) -> None:
        self.rows = rows
        self._footers = footers
        self._bounds: dict[str, Bounds | None] = {}

    def bounds(self, column: Column) -> Bounds | None:
        """Returns the approximate range of an int, decimal or time column, or None if it is unknown."""
        if column.name not in self._bounds:
            try:
                self._bounds[column.name] = self._find_bounds(column) if column.type in _INT64_TYPES else None
            except StoreUnavailableError:
                raise
            except InputError:  # the job reports the corruption if it reads that part
                self._bounds[column.name] = None
        return self._bounds[column.name]

    def _find_bounds(self, column: Column) -> Bounds | None:
        """Returns a column's minimum and maximum over the sampled row groups, or None if they are not recorded."""
        extremes: list[int] = []
        for footer in self._footers:
            from mrcore.formats.parquet.parquet_statistics import integer_bounds

            leaf = footer.schema.columns.get(column.name)
            if leaf is None or leaf.type is None or leaf.type.kind != column.type:
                return None
            for group in _sample_of(footer.row_groups):
                counts = integer_bounds(footer.statistics(group, leaf), leaf) or ()
                extremes += [int(count * _MICROSECONDS.get(leaf.unit, 1)) for count in counts]
        return (min(extremes), max(extremes)) if extremes else None


def statistics_of_table(table: Table) -> TableStatistics:
    """Returns the statistics of a scan in a plan."""
    if not isinstance(table.form, Parquet):
        return TableStatistics(None if table.size is None else table.size / (VALUE_BYTES * max(1, len(table.columns))))
    try:
        return statistics_of_files(find_inputs(table.paths), table.form)
    except StoreUnavailableError:
        raise
    except InputError:  # the job reports it
        return TableStatistics(None)


def statistics_of_files(inputs: Sequence[Input], form: RowForm) -> TableStatistics:
    """Returns statistics extrapolated from a sample of Parquet footers, or empty statistics for other inputs."""
    if not isinstance(form, Parquet) or any(source.is_stream for source in inputs):
        return TableStatistics(None)
    from mrcore.formats.parquet.parquet_footer import expect_footers, open_footer

    sample = _sample_of(inputs)
    footers = []
    try:
        with expect_footers(sample):
            for source in sample:
                with open_input(source.path) as fd, reading(source.path):
                    footers.append(open_footer(fd, source.path, form))
        rows = sum(group.rows for footer in footers for group in footer.row_groups)
    except StoreUnavailableError:
        raise
    except InputError:
        return TableStatistics(None)
    sampled_bytes = sum(source.bytes for source in sample)
    return TableStatistics(rows * sum(source.bytes for source in inputs) / max(1, sampled_bytes), footers)


def _sample_of(items: Sequence[T]) -> Sequence[T]:
    """Returns up to ``SAMPLE`` evenly spaced items, including the first and the last."""
    if len(items) <= SAMPLE:
        return items
    return [items[index * (len(items) - 1) // (SAMPLE - 1)] for index in range(SAMPLE)]

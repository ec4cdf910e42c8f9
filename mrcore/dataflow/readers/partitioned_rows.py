"""Reads a partitioned table in an object store, and postpones schema inference until the columns are needed.

A filter that follows the reader can then restrict sampling to the matching partitions
(:mod:`mrcore.plan.partition_filter`).
"""

from __future__ import annotations

import time
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import explains_calls
from mrcore.dataflow.dataset import Dataset
from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.placeholders import placeholders_in
from mrcore.formats.discovery.paths import options_of, with_options_of
from mrcore.plan.partition_filter import conditions_on, filtered_table, partition_table
from mrcore.plan.reader_flags import naming_arguments

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.object_listing import ObjectListing
    from mrcore.formats.discovery.paths import Paths
    from mrcore.plan.nodes import Node, Table

LISTING_S = 5.0  # for this many seconds, sampling reuses the object listing that found the partitions


def read_objects(paths: Paths, infer: Callable[[Paths], Table], types: Mapping[str, str]) -> Dataset[Any]:
    """Returns the dataset for paths that are all URLs. For a partitioned table, schema inference is postponed."""
    listing: list[ObjectListing] = []
    paths.listing = listing
    try:
        if (partitions := partition_table(paths, types)) is None:
            return Dataset(infer(paths))
    finally:
        paths.listing = None
    return _deferred(_Source(paths, infer, partitions, listing, time.monotonic()))


class _Source(NamedTuple):
    """A partitioned table whose schema is not inferred yet, with the filters applied to it so far."""

    paths: Paths
    infer: Callable[[Paths], Table]
    partitions: Table
    listing: list[ObjectListing]
    listed_at: float
    filters: tuple[Expr, ...] = ()
    conditions: tuple[Expression, ...] = ()  # the terms of the filters that need only partition columns

    def plan(self) -> Node:
        """Infers the schema from the partitions that pass the filters, and returns the filtered plan."""
        paths = with_options_of(self.paths, self.paths)
        paths.listing = self.listing if time.monotonic() - self.listed_at < LISTING_S else []
        with naming_arguments():
            table = filtered_table(paths, self.infer, self.partitions, self.conditions)
        options_of(table.paths).listing = None  # each job lists the objects anew
        rows = Dataset[Any](table)
        for condition in self.filters:
            rows = rows.where(condition)
        return rows.plan


class PartitionedRows(Dataset[Any]):
    """A dataset that builds its plan on first use. Its filters behave the same before and after that."""

    __slots__ = ("_source",)
    _source: _Source

    def __getattr__(self, name: str) -> Any:
        if name != "_plan":
            return super().__getattr__(name)  # type: ignore[misc]
        self._plan = self._source.plan()
        return self._plan

    def __reduce__(self) -> tuple[Any, ...]:
        return Dataset, (self._plan,)

    @explains_calls()
    def where(self, condition: Expr | Callable[[Any], object]) -> Dataset[Any]:
        """Filters as :meth:`mrcore.Dataset.where` does, and prunes partitions before the schema is inferred."""
        source = getattr(self, "_source", None)
        # An aggregate or a window in a condition needs the rows of all partitions.
        if source is None or not isinstance(condition, Expr) or placeholders_in(condition.unresolved):
            return super().where(condition)
        terms, is_complete = conditions_on(source.partitions, condition.made)
        if not terms:
            return super().where(condition)
        source = source._replace(filters=(*source.filters, condition), conditions=(*source.conditions, *terms))
        if not is_complete:
            return Dataset(source.plan())
        return _deferred(source)


def _deferred(source: _Source) -> PartitionedRows:
    """Returns a dataset over ``source`` whose plan is not built yet."""
    rows = object.__new__(PartitionedRows)
    rows._source = source
    return rows

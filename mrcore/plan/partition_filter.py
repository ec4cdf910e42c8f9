"""Applies a filter on partition columns to the paths of a table in a store, before any object is fetched.

Finding the columns of a table takes samples of up to 64 objects, each a request of up to a megabyte. With a filter on
the paths, these samples, all statistics and the tasks see only the partitions that it may keep. The filter itself
stays in the plan, so it need not be exact.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Expression, columns_in
from mrcore.engine.expr.predicates import conjuncts
from mrcore.errors import InputError, UsageError, suppress_unless_outage
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import like
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.folder_columns import find_folder_columns, wanted_folders
from mrcore.plan.nodes import Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.formats.discovery.paths import Paths


class PartitionFilter(msgspec.Struct, frozen=True):
    """Conditions on the columns of folders; see :attr:`mrcore.formats.discovery.paths.Paths.partition_filter`."""

    columns: tuple[Column, ...]
    conditions: tuple[Expression, ...]

    def __call__(self, folders: Iterable[bytes]) -> set[bytes]:
        """Returns the folders that may have a row for which all conditions are true."""
        return wanted_folders(folders, self.columns, self.conditions)


def partition_table(paths: Paths, types: Mapping[str, str]) -> Table | None:
    """Returns a table that has only the partition columns of some URLs, from their listing; None if they have none.

    It serves to check conditions, and is never read.
    """
    with suppress_unless_outage(InputError):  # the reader reports it
        columns = find_folder_columns(paths, find_inputs(paths, raw=True), types)
        if columns:
            return Table(paths, JsonLines(), tuple([msgspec.structs.replace(one, optional=False) for one in columns]))
    return None


def conditions_on(partitions: Table, condition: Expression) -> tuple[list[Expression], bool]:
    """Returns the terms of a conjunction that need only partition columns, and whether these are all its terms."""
    from mrcore.plan.coercion import fit_expression

    names = {column.name for column in partitions.columns}
    terms = conjuncts(condition)
    usable = []
    for term in terms:
        if columns_in(term) and names.issuperset(columns_in(term)):
            with suppress_unless_outage(UsageError):  # the filter itself reports it, or the files give other types
                usable.append(fit_expression(partitions, term))
    return usable, len(usable) == len(terms)


def filtered_table(
    paths: Paths, infer: Callable[[Paths], Table], partitions: Table, conditions: Sequence[Expression]
) -> Table:
    """Returns the table of those partitions that may meet some conditions; the caller has to apply these above it.

    Args:
        infer: looks at the files of some paths.
        partitions: see :func:`partition_table`.
    """
    if conditions:
        narrow_paths = like(paths, paths)
        narrow_paths.partition_filter = PartitionFilter(partitions.columns, tuple(conditions))
        table = infer(narrow_paths)
        in_folders = {column.name: column.type for column in table.columns if column.in_path}
        used = {name for condition in conditions for name in columns_in(condition)}
        # A column in the files, or a schema, may give a partition column another type, or take its place.
        if all(in_folders.get(column.name) == column.type for column in partitions.columns if column.name in used):
            return table
    return infer(paths)

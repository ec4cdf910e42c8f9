"""Prunes the partitions of a table in an object store before any object is fetched.

Schema inference samples up to 64 objects, each with a request of up to a megabyte. With a filter on the paths, these
samples, all statistics and the tasks see only the partitions that may match. The original filter stays in the plan, so
pruning need not be exact.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Expression, columns_in
from mrcore.engine.expr.predicates import conjuncts
from mrcore.errors import InputError, UsageError, suppress_unless_outage
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.discovery.paths import with_options_of
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.folder_columns import find_folder_columns, wanted_folders
from mrcore.plan.nodes import Table

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.formats.discovery.paths import Paths


class PartitionFilter(msgspec.Struct, frozen=True):
    """Conditions on partition columns; see :attr:`mrcore.formats.discovery.paths.Paths.partition_filter`."""

    columns: tuple[Column, ...]
    conditions: tuple[Expression, ...]

    def __call__(self, folders: Iterable[bytes]) -> set[bytes]:
        """Returns the directories that may hold a row that satisfies all conditions."""
        return wanted_folders(folders, self.columns, self.conditions)


def partition_table(paths: Paths, types: Mapping[str, str]) -> Table | None:
    """Lists the URLs and returns a table with only their partition columns, or None if they have none.

    The table is used to check conditions and is never read.
    """
    with suppress_unless_outage(InputError):  # the reader reports it
        columns = find_folder_columns(paths, find_inputs(paths, raw=True), types)
        if columns:
            return Table(
                paths, JsonLines(), tuple([msgspec.structs.replace(column, optional=False) for column in columns])
            )
    return None


def conditions_on(partitions: Table, condition: Expression) -> tuple[list[Expression], bool]:
    """Returns the conjuncts of ``condition`` that use only partition columns, and whether that covers all of them."""
    from mrcore.plan.coercion import fit_expression

    names = {column.name for column in partitions.columns}
    terms = conjuncts(condition)
    usable = []
    for term in terms:
        if columns_in(term) and names.issuperset(columns_in(term)):
            # The filter reports the error later, unless the files give other types.
            with suppress_unless_outage(UsageError):
                usable.append(fit_expression(partitions, term))
    return usable, len(usable) == len(terms)


def filtered_table(
    paths: Paths, infer: Callable[[Paths], Table], partitions: Table, conditions: Sequence[Expression]
) -> Table:
    """Returns a table of the partitions that may satisfy the conditions. The caller must still filter its rows.

    Args:
        infer: infers the schema of the files at the given paths and returns their table.
        partitions: the result of :func:`partition_table`.
    """
    if conditions:
        filtered_paths = with_options_of(paths, paths)
        filtered_paths.partition_filter = PartitionFilter(partitions.columns, tuple(conditions))
        table = infer(filtered_paths)
        partition_types = {column.name: column.type for column in table.columns if column.in_path}
        used_names = {name for condition in conditions for name in columns_in(condition)}
        # A column in the files, or a schema, may give a partition column another type, or take its place.
        if all(
            partition_types.get(column.name) == column.type
            for column in partitions.columns
            if column.name in used_names
        ):
            return table
    return infer(paths)

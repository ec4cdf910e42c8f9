"""Plans unions of rows: gives the branches the same column types and order, so that they form one table."""

from __future__ import annotations

from mrcore.engine.expr.expression_types import common, converted
from mrcore.engine.expr.expressions import Col
from mrcore.errors import wrong_column_type
from mrcore.plan.coercion import fit_units
from mrcore.plan.nodes import Select, SelectRemaining, Union
from mrcore.plan.properties import columns_of, has_all_columns, producer_of
from mrcore.plan.text_numbers import fit_branches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node


def union_of(branches: Sequence[Node]) -> Union:
    """Returns the union of the branches, converted to a common schema where possible.

    An int column becomes float if another branch has floats in it; otherwise 2 and 2.0 would form two groups. Branches
    with different columns or incompatible types are left unchanged, and :func:`union_mismatch` explains the mismatch.
    """
    branches = fit_branches(fit_units(branches))
    return Union(_with_common_schema(branches, [columns_of(branch) for branch in branches]))


def _with_common_schema(
    branches: Sequence[Node], branch_columns: Sequence[tuple[Column, ...] | None]
) -> tuple[Node, ...]:
    """Returns the branches converted to common types and column order, or unchanged if they are incompatible."""
    first = branch_columns[0]
    if first is None:
        return tuple(branches)
    common_types = {column.name: column.type for column in first}
    new_branches = []
    for columns in branch_columns:
        if columns is None or {column.name for column in columns} != common_types.keys():
            return tuple(branches)
        common_types = {column.name: common([common_types[column.name], column.type]) or "" for column in columns}
    if not all(common_types.values()):
        return tuple(branches)
    for branch, columns in zip(branches, branch_columns, strict=True):
        types = {column.name: column.type for column in columns or ()}
        projection = {
            column.name: converted(Col(column.name), types[column.name], common_types[column.name]) for column in first
        }
        if [*types] != [*projection] and has_all_columns(branch):  # reordering would drop any unknown columns
            branch = SelectRemaining(branch, tuple(projection.items()))
        elif conversions := tuple(
            [(name, value) for name, value in projection.items() if types[name] != common_types[name]]
        ):
            branch = Select(branch, conversions, True)
        new_branches.append(branch)
    return tuple(new_branches)


def check_one_schema(method: str, rows: Node) -> None:
    """Raises UsageError for a union of different schemas, which ``method`` would mistake for text or objects."""
    if columns_of(rows) is None and (reason := union_mismatch(rows)):
        raise wrong_column_type(f"{method}() needs rows with one schema: {reason}")


def union_mismatch(node: Node) -> str:
    """Returns message text on why the branches of a union have no common schema, or "" if that is not the problem."""
    producer = producer_of(node)
    branch_columns = [columns_of(branch) for branch in producer.branches] if isinstance(producer, Union) else []
    branch_types = [
        {column.name: column.type for column in columns} for columns in branch_columns if columns is not None
    ]
    if len(branch_types) < max(len(branch_columns), 2):
        return ""
    for other in branch_types[1:]:
        for name in {**branch_types[0], **other}:
            kinds = [types.get(name, "missing") for types in (branch_types[0], other)]
            if "missing" in kinds and any(
                column.name == name and column.in_path for columns in branch_columns for column in columns or ()
            ):
                return f"column {name!r} is a partition column in one dataset: read it with hive_partitioning=False"
            if common(kinds) is None:
                remedy = f"apply cast({{{name!r}: str}}) to each"
                if "missing" in kinds:
                    remedy = "mr.concat() with how='diagonal' fills it with nulls"
                elif "json" in kinds:
                    remedy = f"apply drop({name!r}) to each, or take a scalar with .list or .struct"
                return f"column {name!r} is {kinds[0]} in one dataset of the union, and {kinds[1]} in another: {remedy}"
    return "the datasets of the union have different column orders"

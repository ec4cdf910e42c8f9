"""Unions of rows: columns of the same names get the same types and order, so that the rows are of one table."""

from __future__ import annotations

from mrcore.engine.expr.expression_types import common, converted
from mrcore.engine.expr.expressions import Col
from mrcore.errors import UsageError
from mrcore.plan.coercion import fit_units
from mrcore.plan.nodes import Select, Union
from mrcore.plan.properties import columns_of, has_all_columns, maker_of
from mrcore.plan.text_numbers import fit_branches

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Node


def union_of(branches: Sequence[Node]) -> Union:
    """Returns the union of branches, with steps that give their rows the same columns, where that can be.

    An int becomes a float if another branch has floats in its column. Otherwise 2 and 2.0 would be two groups. Rows of
    other columns, and of types that do not go together, stay as they are; :func:`difference` names them.
    """
    branches = fit_branches(fit_units(branches))
    return Union(_alike(branches, [columns_of(branch) for branch in branches]))


def _alike(branches: Sequence[Node], found: Sequence[tuple[Column, ...] | None]) -> tuple[Node, ...]:
    first = found[0]
    if first is None:
        return tuple(branches)
    kinds = {one.name: one.type for one in first}
    made = []
    for columns in found:
        if columns is None or {one.name for one in columns} != kinds.keys():
            return tuple(branches)
        kinds = {one.name: common([kinds[one.name], one.type]) or "" for one in columns}
    if not all(kinds.values()):
        return tuple(branches)
    for branch, columns in zip(branches, found, strict=True):
        types = {one.name: one.type for one in columns or ()}
        new = {one.name: converted(Col(one.name), types[one.name], kinds[one.name]) for one in first}
        if [*types] != [*new] and has_all_columns(branch):  # else the step would leave out the others
            branch = Select(branch, tuple(new.items()))
        elif changed := tuple([(name, one) for name, one in new.items() if types[name] != kinds[name]]):
            branch = Select(branch, changed, True)
        made.append(branch)
    return tuple(made)


def check_one_schema(method: str, rows: Node) -> None:
    """Refuses a union of rows with different columns, which a method would otherwise take for text or for objects."""
    if columns_of(rows) is None and (reason := difference(rows)):
        raise UsageError(f"{method}() needs rows with one schema: {reason}")


def difference(node: Node) -> str:
    """Returns why the rows of a union have no known columns, as the end of a message; empty if that is not why."""
    maker = maker_of(node)
    found = [columns_of(branch) for branch in maker.branches] if isinstance(maker, Union) else []
    known = [{one.name: one.type for one in columns} for columns in found if columns is not None]
    if len(known) < max(len(found), 2):
        return ""
    for other in known[1:]:
        for name in {**known[0], **other}:
            kinds = [types.get(name, "missing") for types in (known[0], other)]
            if "missing" in kinds and any(one.name == name and one.in_path for some in found for one in some or ()):
                return f"column {name!r} is a partition column in one dataset: read it with hive_partitioning=False"
            if common(kinds) is None:
                remedy = f"apply cast({{{name!r}: str}}) to each"
                if "missing" in kinds:
                    remedy = "mr.concat() with how='diagonal' fills it with nulls"
                elif "json" in kinds:
                    remedy = f"apply drop({name!r}) to each, or take a scalar with .list or .struct"
                return f"column {name!r} is {kinds[0]} in one dataset of the union, and {kinds[1]} in another: {remedy}"
    return "the datasets of the union have different column orders"

"""Logical properties of joins: their kinds, output columns and key types."""

from __future__ import annotations

import msgspec

from mrcore.errors import UsageError
from mrcore.formats.arrow.arrow_types import narrow_type
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Join

HOWS = ("inner", "left", "right", "outer", "semi", "anti")
JOINED_TYPES = ("json", "int", "float", "string", "bool")  # key types that can be joined with a json key
SPARED = {
    "inner": ("left", "right"), "left": ("right",), "right": ("left",), "outer": (), "semi": ("left", "right"),
    "anti": ("right",), "cross": (),
}  # fmt: skip
"""For each join, the inputs whose unmatched rows do not affect the result."""


def side_that_keeps_order(maintain_order: object, how: str) -> str:
    """Returns ``maintain_order`` of a :class:`~mrcore.plan.nodes.Join`, given the argument of ``join()``.

    Raises:
        UsageError: the argument has none of its values.
    """
    if maintain_order is None or maintain_order is False or maintain_order == "none":
        return ""
    if maintain_order is True or maintain_order in ("left", "left_right"):
        return "left"
    if maintain_order in ("right", "right_left"):
        return "left" if how in ("semi", "anti") else "right"  # these have only left rows
    choices = "'none', 'left', 'right', 'left_right', 'right_left'"
    raise UsageError(f"join(maintain_order={maintain_order!r}): use one of {choices}")


def joined_columns(node: Join, left: Sequence[Column], right: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the columns of a join: those of the left rows, then those of the right ones without the key.

    Raises:
        UsageError: two columns have one name, also with the suffix; or keys of right rows have no column to stand in.
    """
    made = {column.name: column for column in left}
    if node.how in ("semi", "anti"):
        return tuple(made.values())
    types = {column.name: column for column in right}
    if node.how in ("right", "outer"):  # keys of right rows stand in the left columns: ints beside floats are floats
        for a, b in zip(node.left_on, node.right_on, strict=True):
            if a not in made or b not in types:
                inner = a if a not in made else b
                remedy = "make a column of it with select()"
                raise UsageError(f"how={node.how!r} for a join on {inner!r}, which is inside an object: {remedy}")
            if {made[a].type, types[b].type} == {"int", "float"}:
                made[a] = msgspec.structs.replace(made[a], type="float")
            elif types[b].type == "json":
                made[a] = msgspec.structs.replace(made[a], type="json")
    for name, old in renamed(node, [column.name for column in left], [column.name for column in right]):
        if name in made:
            raise UsageError(f"duplicate column name in a join: {name!r}: rename one with select(), or write suffix=")
        made[name] = msgspec.structs.replace(types[old], name=name, path=())
    return tuple(made.values())


def renamed(node: Join, left: Iterable[str], right: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Returns the new and the old name of each column that comes from the right rows."""
    known = dict.fromkeys(left)
    return tuple([(name + node.suffix if name in known else name, name) for name in right if name not in node.right_on])


def check_keys(left: dict[str, str], right: dict[str, str], node: Join) -> tuple[bool, ...]:
    """Returns for each column of the key whether it pairs ints with floats, which are then compared as floats.

    Raises:
        UsageError: values of two columns can never be equal, because their types differ.
    """
    found = []
    for a, b in zip(node.left_on, node.right_on, strict=True):
        kinds = left.get(a), right.get(b)
        if node.how not in ("right", "outer") or kinds[0] in WIDE_TYPES:  # keys of wide values are those of narrow ones
            kinds = narrow_type(left.get(a, "")), narrow_type(right.get(b, ""))
        if kinds[0] != kinds[1] and not all(kind in (JOINED_TYPES if "json" in kinds else NUMBERS) for kind in kinds):
            other = b if kinds[0] == "string" else a
            kind = "string"
            if "bool" in kinds and "string" in kinds:  # true and false of CSV
                other = a if kinds[0] == "string" else b
                kind = "bool"
            are_numbers = all(str(own).startswith((*NUMBERS, "bool", "decimal")) for own in kinds)
            common = "float" if are_numbers else "str"  # as texts, 1 and 1.00 would differ
            raise UsageError(
                f"join keys differ in type: {a!r} is {kinds[0]}, and {b!r} is {kinds[1]}: declare one type for both "
                f"where the files are read, as in --type {other}={kind} or types={{{other!r}: {kind!r}}}; for Parquet "
                f"and Arrow, in the schema= of each; or apply cast({{{a!r}: {common}}}) to the left rows, and "
                f"cast({{{b!r}: {common}}}) to the right ones"
            )
        found.append(kinds[0] != kinds[1])
    return tuple(found)

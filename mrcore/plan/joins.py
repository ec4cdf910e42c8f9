"""Logical properties of joins: their kinds, output columns and key types."""

from __future__ import annotations

import msgspec

from mrcore.base.shell import quote_option
from mrcore.errors import UsageError, wrong_column_type
from mrcore.formats.arrow.arrow_types import narrow_type
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Join

HOWS = ("inner", "left", "right", "outer", "semi", "anti")
JOINED_TYPES = ("json", "int", "float", "string", "bool")  # key types that can be joined with a json key
FILTERABLE_SIDES = {
    "inner": ("left", "right"), "left": ("right",), "right": ("left",), "outer": (), "semi": ("left", "right"),
    "anti": ("right",), "cross": (),
}  # fmt: skip
"""For each join, the inputs whose unmatched rows do not affect the result."""


def side_that_keeps_order(maintain_order: object, how: str) -> str:
    """Returns the side whose row order a join keeps ("left", "right" or ""), given the argument of ``join()``.

    Raises:
        UsageError: the argument is not one of the accepted values.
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
    """Returns the output columns of a join: the left columns, then the right columns without the keys.

    Raises:
        UsageError: two columns have the same name even after adding the suffix, or a right or outer join has a key
            inside an object, which leaves no column for the keys of unmatched right rows.
    """
    output = {column.name: column for column in left}
    if node.how in ("semi", "anti"):
        return tuple(output.values())
    right_columns = {column.name: column for column in right}
    if node.how in ("right", "outer"):  # the left key columns also receive right keys, so widen their types
        for left_key, right_key in zip(node.left_on, node.right_on, strict=True):
            if left_key not in output or right_key not in right_columns:
                nested_key = left_key if left_key not in output else right_key
                remedy = "extract it into a column with select()"
                raise UsageError(
                    f"cannot use how={node.how!r} for a join on {nested_key!r}, which is inside an object: {remedy}"
                )
            if {output[left_key].type, right_columns[right_key].type} == {"int", "float"}:
                output[left_key] = msgspec.structs.replace(output[left_key], type="float")
            elif right_columns[right_key].type == "json":
                output[left_key] = msgspec.structs.replace(output[left_key], type="json")
    for name, old_name in right_output_names(node, [column.name for column in left], [column.name for column in right]):
        if name in output:
            raise UsageError(f"duplicate column name in a join: {name!r}: rename one with select(), or write suffix=")
        output[name] = msgspec.structs.replace(right_columns[old_name], name=name, path=())
    return tuple(output.values())


def right_output_names(node: Join, left: Iterable[str], right: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Returns ``(output name, input name)`` for each non-key column of a join's right input."""
    left_names = dict.fromkeys(left)
    return tuple(
        [(name + node.suffix if name in left_names else name, name) for name in right if name not in node.right_on]
    )


def check_keys(left: dict[str, str], right: dict[str, str], node: Join) -> tuple[bool, ...]:
    """Validates the key types of a join, and returns for each key whether it pairs ints with floats.

    Such keys are compared as floats. ``left`` and ``right`` map column names to types.

    Raises:
        UsageError: values of two columns can never be equal, because their types differ.
    """
    compares_as_float = []
    for left_key, right_key in zip(node.left_on, node.right_on, strict=True):
        kinds = left.get(left_key), right.get(right_key)
        if node.how not in ("right", "outer") or kinds[0] in WIDE_TYPES:  # wide and narrow values produce the same keys
            kinds = narrow_type(left.get(left_key, "")), narrow_type(right.get(right_key, ""))
        if kinds[0] != kinds[1] and not all(kind in (JOINED_TYPES if "json" in kinds else NUMBERS) for kind in kinds):
            column_to_retype = right_key if kinds[0] == "string" else left_key
            kind = "string"
            if "bool" in kinds and "string" in kinds:  # CSV reads true and false as text
                column_to_retype = left_key if kinds[0] == "string" else right_key
                kind = "bool"
            are_numbers = all(str(key_type).startswith((*NUMBERS, "bool", "decimal")) for key_type in kinds)
            cast_type = "float" if are_numbers else "str"  # as text, 1 and 1.00 would differ
            raise wrong_column_type(
                f"join keys differ in type: {left_key!r} is {kinds[0]}, and {right_key!r} is {kinds[1]}: declare one "
                "type for both where the files are read, as in "
                f"{quote_option('--type', f'{column_to_retype}={kind}')} or "
                f"types={{{column_to_retype!r}: {kind!r}}}; for Parquet and Arrow, in the schema= of each; or apply "
                f"cast({{{left_key!r}: {cast_type}}}) to the left rows, and cast({{{right_key!r}: {cast_type}}}) to "
                "the right ones",
                left_key,
                right_key,
            )
        compares_as_float.append(kinds[0] != kinds[1])
    return tuple(compares_as_float)

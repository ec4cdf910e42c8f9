"""Builds the join in which null equals null.

The operators never match a null key. So for ``nulls_equal=True`` each key becomes two temporary columns without nulls:
whether it has a value, and that value or a zero. Every strategy and rewrite of joins then applies unchanged.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, Expression, Lit
from mrcore.plan import nodes
from mrcore.plan.clocks import has_event_time
from mrcore.plan.json_keys import without_extra_keys
from mrcore.plan.properties import columns_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA, unused_name

# The operations that turn objects into keys and back, and the type of those keys.
_TIMEDELTAS = ("dt.to_microseconds", "dt.from_microseconds", "int")
_JSON_VALUES = ("json_key", "json_of_key", "string")
_ZEROS = {"string": Lit(""), "binary": Lit("", "binary"), "bool": Lit(False), "uuid": Lit("0" * 32)}


def null_safe_join(join: nodes.Join, *, keeps_keys: bool) -> nodes.Node:
    """Returns a join in which null keys match and sort first; with ``keeps_keys``, it has the keys of both sides."""
    left, right = [schema_of(side) or NO_COLUMNS for side in join.inputs]
    left_temporaries: dict[str, Expression] = {}
    right_temporaries: dict[str, Expression] = {}
    merged: dict[str, Expression] = {}  # the output keys, rebuilt from the temporary columns
    for number, (left_key, right_key) in enumerate(zip(join.left_on, join.right_on, strict=True), 1):
        flag = unused_name(f"has key {number}", (*left, *right))
        filled = unused_name(f"key {number}", (*left, *right))
        is_object = "json" in (left[left_key].type, right[right_key].type)
        encode, decode, encoded_type = _TIMEDELTAS if left.logical_type(left_key).unit == TIMEDELTA else _JSON_VALUES
        for columns, key in ((left_temporaries, left[left_key]), (right_temporaries, right[right_key])):
            value = Call(encode, (Col(key.name),)) if is_object else Col(key.name)
            kind = encoded_type if is_object else key.type
            zero = Lit(0, kind) if kind in ("date", "timestamp") else _ZEROS.get(kind, Lit(0))
            columns[flag] = Call("choose", (Call("is_null", (value,)), Lit(0), Lit(1)))
            columns[filled] = Call("choose", (Call("is_null", (value,)), zero, value))
        value = Call("choose", (Call("equal", (Col(flag), Lit(1))), Col(filled), Lit(None)))
        merged[left_key] = Call(decode, (value,)) if is_object else value

    left_rows = nodes.Select(join.left, tuple(left_temporaries.items()), keeps=True)
    right_rows = nodes.Select(join.right, tuple(right_temporaries.items()), keeps=True)
    right_columns = () if join.how in ("semi", "anti") else right.columns
    right_names = [column.name for column in right_columns if keeps_keys or column.name not in join.right_on]
    right_rows = _projected(right_rows, [*right_names, *right_temporaries])
    rows = replace(
        join, left=left_rows, right=right_rows, left_on=tuple(left_temporaries), right_on=tuple(left_temporaries)
    )
    names = [column.name for column in columns_of(rows) or () if column.name not in left_temporaries]
    if join.how in ("right", "outer") and not keeps_keys:
        return _projected(nodes.Select(rows, tuple(merged.items()), keeps=True), names)
    return _projected(rows, names)


def _projected(rows: nodes.Node, names: list[str]) -> nodes.Select:
    """Projects rows to the named columns. JSON keys outside the schema are handled as by ``drop()``."""
    is_timed = not rows.is_bounded or has_event_time(rows)  # the step that prints the note would lose the event times
    source = rows if is_timed else without_extra_keys(rows, columns_of(rows) or ())
    return nodes.SelectRemaining(source, tuple([(name, Col(name)) for name in names]))

"""Lets ``json`` columns, in which each value may have a different type, be used as keys, numbers and operands.

Aggregations and joins support only plain types. A ``json`` key is therefore encoded as a string before them and decoded
afterwards (:mod:`mrcore.engine.expr.json_values`). Likewise, a timedelta is encoded as integer microseconds for keys
and aggregates.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.expr.expressions import PARSES, Call, Col, Lit, fold
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.row_form import JsonLines
from mrcore.plan.json_keys import select_with_keys
from mrcore.plan.nodes import (
    Best,
    Changes,
    Clocked,
    GroupBy,
    InSessions,
    InWindows,
    Join,
    Node,
    Select,
    Table,
    Where,
    rebuild,
)
from mrcore.plan.properties import columns_of, fields_of, schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from mrcore.engine.expr.expressions import Expression


def key_json_values(plan: Node) -> Node:
    """Returns a plan that encodes ``json`` keys as strings, and has readers parse the numbers that are aggregated."""
    decoding_steps: dict[bytes, None] = {}

    def change(node: Node) -> Node:
        # changes() must directly follow the aggregation.
        if isinstance(node, Changes) and node.input.digest in decoding_steps:
            return node.input.with_inputs((node.with_inputs(node.input.inputs),))
        if isinstance(node, GroupBy):
            node = _parsed_by_reader(node)
            if (rewritten := _with_encoded_json(node, spares_first_and_last=plan.is_bounded)) is not node:
                decoding_steps[rewritten.digest] = None
            return rewritten
        if isinstance(node, Best) and (names := _json_names(node.input, node.by)):
            return _restored(node.with_inputs((_keyed(node.input, names),)), node, names)
        return _join(node) if isinstance(node, Join) else node

    return rebuild(plan, change)


def _parsed_by_reader(groups: GroupBy) -> GroupBy:
    """Returns the aggregation with its JSON reader set to parse the mixed columns that are used only as numbers.

    Unlike a later step, the reader can report the position of a bad line, and skip it.
    """
    steps = list[Node]()
    below = groups.input
    while isinstance(below, Select | Where | Clocked | InWindows | InSessions):
        steps.append(below)
        below = below.input
    if not isinstance(below, Table) or not isinstance(below.form, JsonLines):
        return groups
    mixed_columns = {
        column.name: column for column in below.columns if column.type == "json" and (column.numbers or column.unseen)
    }
    if not mixed_columns:
        return groups
    parsed_names = dict[str, None]()
    other_uses = dict(columns_used(groups.by, groups.aggregates))  # names that are used in another way

    def of_call(call: Call, names: list[str]) -> str:
        (parsed_names if call.operation in PARSES else other_uses).update(dict.fromkeys(names))
        return ""

    for step in steps:
        if isinstance(step, Select | Where):
            for name, value in step.columns if isinstance(step, Select) else (("", step.condition),):
                copied = fold(value, lambda leaf: leaf.name if isinstance(leaf, Col) else "", of_call)
                other_uses |= dict.fromkeys((name, copied))
        elif isinstance(step, Clocked):
            other_uses |= dict.fromkeys((step.step.time, *step.step.ids))
    excluded_names = {name.partition(".")[0] for name in other_uses} | other_uses.keys()
    if not (names := {name for name in parsed_names if name in mixed_columns and name not in excluded_names}):
        return groups
    rows: Node = msgspec.structs.replace(
        below,
        columns=tuple(
            [
                msgspec.structs.replace(column, type=column.numbers or "float", numbers=column.numbers or "float")
                if column.name in names
                else column
                for column in below.columns
            ]
        ),
    )
    for step in reversed(steps):
        rows = step.with_inputs((rows,))
    return msgspec.structs.replace(groups, input=rows)


def key_first_and_last(groups: Node, pickled: Collection[str]) -> Node:
    """Encodes the ``json`` inputs of ``first`` and ``last`` as keys, in an aggregation of a bounded plan.

    :func:`key_json_values` skips these aggregates so that the cell rewrite can handle them first.

    Args:
        pickled: the columns to pickle instead, because JSON may be unable to represent their values.
    """
    assert isinstance(groups, GroupBy)
    return _with_encoded_json(groups, pickled, spares_first_and_last=False)


def _with_encoded_json(node: GroupBy, pickled: Collection[str] = (), *, spares_first_and_last: bool) -> Node:
    """Returns an aggregation between projections that encode and decode its ``json`` keys and inputs.

    Args:
        pickled: the columns to pickle instead of encoding them as keys.
        spares_first_and_last: leave the inputs of ``first`` and ``last`` unencoded.
    """
    skipped_functions = ("first", "last") if spares_first_and_last else ()
    encoded_aggregates = [
        aggregate
        for aggregate in node.aggregates
        if aggregate.function != "count"
        and (
            (aggregate.definition.takes == "any" and aggregate.function not in skipped_functions)
            or aggregate.column in pickled
            or _is_timedelta(node.input, aggregate.column)
        )
    ]
    names = _json_names(node.input, (*node.by, *[aggregate.column for aggregate in encoded_aggregates]))
    if not names:
        return node
    from mrcore.plan.schemas import unused_name

    used_names = tuple(columns_used(node.by, node.aggregates))
    reserved_names = (*used_names, *[aggregate.name for aggregate in node.aggregates])
    keys = {name: unused_name(f"key of {name}", reserved_names) for name in names}

    def renamed(column_names: Iterable[str]) -> tuple[str, ...]:
        return tuple([keys.get(name, name) for name in column_names])

    aggregates = tuple(
        [
            msgspec.structs.replace(aggregate, column=keys.get(aggregate.column, aggregate.column))
            if aggregate in encoded_aggregates
            else aggregate
            for aggregate in node.aggregates
        ]
    )
    windows = node.input if isinstance(node.input, InWindows | InSessions) else None
    plain_names = [name for name in columns_used(renamed(node.by), aggregates) if name not in keys.values()]
    if windows is not None:
        plain_names = [*[name for name in plain_names if name not in BOUNDS], *TIMES]
    columns: list[tuple[str, Expression]] = [(name, Col(name)) for name in plain_names]
    for name, key in keys.items():
        value = Call("cells.pickled", (Col(name), Lit("binary"))) if name in pickled else _key(node.input, name)
        columns.append((key, value))
    rows: Node = Select((windows or node).input, tuple(columns))
    if isinstance(windows, InSessions):
        windows = msgspec.structs.replace(windows, by=renamed(windows.by))
    rows = rows if windows is None else windows.with_inputs((rows,))
    results = [(name, _value(node, name, keys[name]) if name in keys else Col(name)) for name in node.shown or node.by]
    for aggregate in node.aggregates:
        is_key = aggregate in encoded_aggregates and aggregate.definition.returns != "int" and aggregate.column in keys
        if is_key and aggregate.column in pickled:
            results.append((aggregate.name, Call("cells.unpickled", (Col(aggregate.name), Lit("json")))))
        else:
            results.append(
                (
                    aggregate.name,
                    _value(node.input, aggregate.column, aggregate.name) if is_key else Col(aggregate.name),
                )
            )
    return Select(GroupBy(rows, renamed(node.by), aggregates, shown=renamed(node.shown)), tuple(results))


def _join(node: Join) -> Node:
    """Returns a join with its ``json`` keys encoded before it and decoded after it."""
    json_keys = _json_names(node.left, node.left_on), _json_names(node.right, node.right_on)
    if not any(json_keys):
        return node
    types = {column.name: column.type for column in fields_of(node.left) or ()}
    left_names = list[str]()
    right_conversions: dict[str, Expression] = {}
    for left_key, right_key in zip(node.left_on, node.right_on, strict=True):
        if left_key in json_keys[0] or (right_key in json_keys[1] and node.how in ("right", "outer")):
            left_names.append(left_key)
            right_conversions[right_key] = _key(node.right, right_key)
        elif right_key in json_keys[1]:  # the left key keeps its type, and right values of other types match nothing
            right_conversions[right_key] = Call(f"json_if_{types[left_key]}", (Col(right_key),))
    join = node.with_inputs(
        (_keyed(node.left, left_names), Select(node.right, tuple(right_conversions.items()), keeps=True))
    )
    return _restored(join, node, left_names)


def _json_names(rows: Node, names: Iterable[str]) -> list[str]:
    """Returns the distinct ``names`` that are columns or nested fields of type ``json``."""
    json_columns = {column.name for column in fields_of(rows) or () if column.type == "json"}
    return [name for name in dict.fromkeys(names) if name in json_columns]


def _is_timedelta(rows: Node, name: str) -> bool:
    return (schema_of(rows) or NO_COLUMNS).logical_type(name).unit == TIMEDELTA


def _key(rows: Node, name: str) -> Expression:
    """Returns the expression that encodes a ``json`` column as a string key, or a timedelta as microseconds."""
    return Call("dt.to_microseconds" if _is_timedelta(rows, name) else "json_key", (Col(name),))


def _value(rows: Node, name: str, key: str) -> Expression:
    """Returns the expression that decodes column ``key`` back to the values of column ``name`` of ``rows``."""
    return Call("dt.from_microseconds" if _is_timedelta(rows, name) else "json_of_key", (Col(key),))


def _keyed(rows: Node, names: list[str]) -> Node:
    """Returns a plan that replaces the named ``json`` columns with their encoded keys."""
    return Select(rows, tuple([(name, _key(rows, name)) for name in names]), keeps=True) if names else rows


def _restored(rows: Node, original: Node, names: list[str]) -> Node:
    """Returns a plan that decodes the keys ``names`` and has the columns of ``original``.

    Temporary columns that held nested keys are dropped.
    """
    output_names = dict.fromkeys(column.name for column in columns_of(original) or ())
    if all(name in output_names for name in names):
        return (
            Select(rows, tuple([(name, _value(original, name, name)) for name in names]), keeps=True) if names else rows
        )
    return select_with_keys(
        rows, tuple([(name, _value(original, name, name) if name in names else Col(name)) for name in output_names])
    )

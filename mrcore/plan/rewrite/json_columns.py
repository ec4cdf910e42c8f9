"""Lets columns of type ``json``, whose values may each have another type, be keys, numbers and operands.

Groups and joins know only plain types. So such a key is a string while they work, and becomes its value again behind
them (:mod:`mrcore.engine.expr.json_values`). Likewise a timedelta is an int of microseconds, for keys and aggregates.
"""

from __future__ import annotations

import msgspec

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.expr.expressions import PARSES, Call, Col, Lit, fold
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.row_form import JsonLines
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
    """Returns the plan with strings in place of the keys of type ``json``, whose readers parse numbers for groups."""
    restoring: dict[bytes, None] = {}

    def change(node: Node) -> Node:
        if isinstance(node, Changes) and node.input.digest in restoring:  # it must follow groups directly
            return node.input.reading((node.reading(node.input.inputs),))
        if isinstance(node, GroupBy):
            node = _parsed_by_reader(node)
            if (made := _groups(node, spares_first_and_last=plan.is_bounded)) is not node:
                restoring[made.digest] = None
            return made
        if isinstance(node, Best) and (names := _of_json(node.input, node.by)):
            return _restored(node.reading((_keyed(node.input, names),)), node, names)
        return _join(node) if isinstance(node, Join) else node

    return rebuild(plan, change)


def _parsed_by_reader(groups: GroupBy) -> GroupBy:
    """Has the reader parse columns that are used only as numbers: it can name a faulty line, and leave it out."""
    steps = list[Node]()
    below = groups.input
    while isinstance(below, Select | Where | Clocked | InWindows | InSessions):
        steps.append(below)
        below = below.input
    if not isinstance(below, Table) or not isinstance(below.form, JsonLines):
        return groups
    mixed = {one.name: one for one in below.columns if one.type == "json" and (one.numbers or one.unseen)}
    if not mixed:
        return groups
    parsed = dict[str, None]()
    others = dict(columns_used(groups.by, groups.aggregates))  # names that are used in another way

    def of_call(call: Call, names: list[str]) -> str:
        (parsed if call.operation in PARSES else others).update(dict.fromkeys(names))
        return ""

    for step in steps:
        if isinstance(step, Select | Where):
            for name, one in step.columns if isinstance(step, Select) else (("", step.condition),):
                copied = fold(one, lambda leaf: leaf.name if isinstance(leaf, Col) else "", of_call)
                others |= dict.fromkeys((name, copied))
        elif isinstance(step, Clocked):
            others |= dict.fromkeys((step.step.time, *step.step.ids))
    outer = {name.partition(".")[0] for name in others} | others.keys()
    if not (names := {name for name in parsed if name in mixed and name not in outer}):
        return groups
    made: Node = msgspec.structs.replace(
        below,
        columns=tuple(
            [
                msgspec.structs.replace(one, type=one.numbers or "float", numbers=one.numbers or "float")
                if one.name in names
                else one
                for one in below.columns
            ]
        ),
    )
    for step in reversed(steps):
        made = step.reading((made,))
    return msgspec.structs.replace(groups, input=made)


def key_first_and_last(groups: Node, pickled: Collection[str]) -> Node:
    """Gives keys to ``first`` and ``last`` of a bounded plan, which :func:`key_json_values` leaves for cells.

    Args:
        pickled: columns that may have values which JSON lacks.
    """
    assert isinstance(groups, GroupBy)
    return _groups(groups, pickled, spares_first_and_last=False)


def _groups(node: GroupBy, pickled: Collection[str] = (), *, spares_first_and_last: bool) -> Node:
    spared = ("first", "last") if spares_first_and_last else ()
    keyed = [
        one
        for one in node.aggregates
        if one.function != "count"
        and (
            (one.definition.takes == "any" and one.function not in spared)
            or one.column in pickled
            or _is_timedelta(node.input, one.column)
        )
    ]
    names = _of_json(node.input, (*node.by, *[one.column for one in keyed]))
    if not names:
        return node
    from mrcore.plan.schemas import unused_name

    used = tuple(columns_used(node.by, node.aggregates))
    taken = (*used, *[one.name for one in node.aggregates])
    keys = {name: unused_name(f"key of {name}", taken) for name in names}

    def renamed(some: Iterable[str]) -> tuple[str, ...]:
        return tuple([keys.get(name, name) for name in some])

    aggregates = tuple(
        [
            msgspec.structs.replace(one, column=keys.get(one.column, one.column)) if one in keyed else one
            for one in node.aggregates
        ]
    )
    windows = node.input if isinstance(node.input, InWindows | InSessions) else None
    kept = [name for name in columns_used(renamed(node.by), aggregates) if name not in keys.values()]
    if windows is not None:
        kept = [*[name for name in kept if name not in BOUNDS], *TIMES]
    columns: list[tuple[str, Expression]] = [(name, Col(name)) for name in kept]
    for name, key in keys.items():
        value = Call("cells.pickled", (Col(name), Lit("binary"))) if name in pickled else _key(node.input, name)
        columns.append((key, value))
    rows: Node = Select((windows or node).input, tuple(columns))
    if isinstance(windows, InSessions):
        windows = msgspec.structs.replace(windows, by=renamed(windows.by))
    rows = rows if windows is None else windows.reading((rows,))
    results = [(name, _value(node, name, keys[name]) if name in keys else Col(name)) for name in node.shown or node.by]
    for one in node.aggregates:
        is_key = one in keyed and one.definition.returns != "int" and one.column in keys
        if is_key and one.column in pickled:
            results.append((one.name, Call("cells.unpickled", (Col(one.name), Lit("json")))))
        else:
            results.append((one.name, _value(node.input, one.column, one.name) if is_key else Col(one.name)))
    return Select(GroupBy(rows, renamed(node.by), aggregates, shown=renamed(node.shown)), tuple(results))


def _join(node: Join) -> Node:
    mixed = _of_json(node.left, node.left_on), _of_json(node.right, node.right_on)
    if not any(mixed):
        return node
    types = {column.name: column.type for column in fields_of(node.left) or ()}
    left = list[str]()
    right: dict[str, Expression] = {}
    for a, b in zip(node.left_on, node.right_on, strict=True):
        if a in mixed[0] or (b in mixed[1] and node.how in ("right", "outer")):
            left.append(a)
            right[b] = _key(node.right, b)
        elif b in mixed[1]:  # the left key keeps its type, and values of other types have no partner
            right[b] = Call(f"json_if_{types[a]}", (Col(b),))
    made = node.reading((_keyed(node.left, left), Select(node.right, tuple(right.items()), keeps=True)))
    return _restored(made, node, left)


def _of_json(rows: Node, names: Iterable[str]) -> list[str]:
    found = {column.name for column in fields_of(rows) or () if column.type == "json"}
    return [name for name in dict.fromkeys(names) if name in found]


def _is_timedelta(rows: Node, name: str) -> bool:
    return (schema_of(rows) or NO_COLUMNS).logical_type(name).unit == TIMEDELTA


def _key(rows: Node, name: str) -> Expression:
    return Call("dt.to_microseconds" if _is_timedelta(rows, name) else "json_key", (Col(name),))


def _value(rows: Node, name: str, key: str) -> Expression:
    """Returns the values of a column of some rows, given the column that has their keys."""
    return Call("dt.from_microseconds" if _is_timedelta(rows, name) else "json_of_key", (Col(key),))


def _keyed(rows: Node, names: list[str]) -> Node:
    return Select(rows, tuple([(name, _key(rows, name)) for name in names]), keeps=True) if names else rows


def _restored(rows: Node, meant: Node, names: list[str]) -> Node:
    """Returns rows with the columns of ``meant``. A key from inside an object was a column only for a while."""
    wanted = dict.fromkeys(column.name for column in columns_of(meant) or ())
    if all(name in wanted for name in names):
        return Select(rows, tuple([(name, _value(meant, name, name)) for name in names]), keeps=True) if names else rows
    return Select(rows, tuple([(name, _value(meant, name, name) if name in names else Col(name)) for name in wanted]))

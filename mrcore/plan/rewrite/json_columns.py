"""Lets columns of type ``json``, whose values may each have another type, be keys.

Groups and joins know only plain types. So such a key is a string while they work, and becomes its value again behind
them (:mod:`mrcore.engine.json_values`).
"""

from __future__ import annotations

import msgspec

from mrcore.engine.expressions import Call, Col
from mrcore.engine.row_spec import BOUNDS, TIMES, columns_used
from mrcore.plan.nodes import GroupBy, Join, Node, Select, rebuild
from mrcore.plan.part_nodes import Best
from mrcore.plan.properties import columns_of, fields_of
from mrcore.plan.time_nodes import Changes, InSessions, InWindows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.expressions import Expression

OF_ANY_VALUES = ("distinct", "approx_distinct", "first", "last")
"""The aggregates that take values of type ``json``, beside ``count``."""


def key_json_values(plan: Node) -> Node:
    """Returns the plan with strings in place of the keys of type ``json``."""
    restoring: dict[bytes, None] = {}

    def change(node: Node) -> Node:
        if isinstance(node, Changes) and node.input.digest in restoring:  # it must follow groups directly
            return node.input.reading((node.reading(node.input.inputs),))
        if isinstance(node, GroupBy) and (made := _groups(node)) is not node:
            restoring[made.digest] = None
            return made
        if isinstance(node, Best) and (names := _of_json(node.input, node.by)):
            return _restored(node.reading((_keyed(node.input, names),)), node, names)
        return _join(node) if isinstance(node, Join) else node

    return rebuild(plan, change)


def _groups(node: GroupBy) -> Node:
    compared = [one.column for one in node.aggregates if one.function in OF_ANY_VALUES]
    names = _of_json(node.input, (*node.by, *compared))
    if not names:
        return node
    from mrcore.plan.other_keys import unused_name

    used = tuple(columns_used(node.by, node.aggregates))
    taken = (*used, *[one.name for one in node.aggregates])
    keys = {name: unused_name(f"key of {name}", taken) for name in names}

    def renamed(some: Iterable[str]) -> tuple[str, ...]:
        return tuple([keys.get(name, name) for name in some])

    aggregates = tuple([
        msgspec.structs.replace(one, column=keys.get(one.column, one.column)) if one.function in OF_ANY_VALUES else one
        for one in node.aggregates
    ])  # fmt: skip
    windows = node.input if isinstance(node.input, InWindows | InSessions) else None
    kept = [name for name in columns_used(renamed(node.by), aggregates) if name not in keys.values()]
    if windows is not None:
        kept = [*[name for name in kept if name not in BOUNDS], *TIMES]
    columns = [(name, Col(name)) for name in kept], [(key, _key(name)) for name, key in keys.items()]
    rows: Node = Select((windows or node).input, (*columns[0], *columns[1]))
    if isinstance(windows, InSessions):
        windows = msgspec.structs.replace(windows, by=renamed(windows.by))
    rows = rows if windows is None else windows.reading((rows,))
    results = [(name, _value(keys[name]) if name in keys else Col(name)) for name in node.shown or node.by]
    for one in node.aggregates:
        is_key = one.function in ("first", "last") and one.column in keys
        results.append((one.name, _value(one.name) if is_key else Col(one.name)))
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
            right[b] = _key(b)
        elif b in mixed[1]:  # the left key keeps its type, and values of other types have no partner
            right[b] = Call(f"json_if_{types[a]}", (Col(b),))
    made = node.reading((_keyed(node.left, left), Select(node.right, tuple(right.items()), keeps=True)))
    return _restored(made, node, left)


def _of_json(rows: Node, names: Iterable[str]) -> list[str]:
    found = {column.name for column in fields_of(rows) or () if column.type == "json"}
    return [name for name in dict.fromkeys(names) if name in found]


def _key(name: str) -> Expression:
    return Call("json_key", (Col(name),))


def _value(name: str) -> Expression:
    return Call("json_of_key", (Col(name),))


def _keyed(rows: Node, names: list[str]) -> Node:
    return Select(rows, tuple([(name, _key(name)) for name in names]), keeps=True) if names else rows


def _restored(rows: Node, meant: Node, names: list[str]) -> Node:
    """Returns rows with the columns of ``meant``. A key from inside an object was a column only for a while."""
    wanted = dict.fromkeys(column.name for column in columns_of(meant) or ())
    if all(name in wanted for name in names):
        return Select(rows, tuple([(name, _value(name)) for name in names]), keeps=True) if names else rows
    return Select(rows, tuple([(name, _value(name) if name in names else Col(name)) for name in wanted]))

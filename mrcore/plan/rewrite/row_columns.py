"""Records input schemas in the row operators of a plan, before other rules and caches make them unavailable."""

from __future__ import annotations

import msgspec

from mrcore.engine.expr.expressions import Col
from mrcore.engine.operators.row_spec import TypesOf
from mrcore.plan.nodes import (
    Apply,
    Best,
    Cache,
    Checkpoint,
    Collect,
    EvenRowParts,
    GroupBy,
    Join,
    Keyed,
    Node,
    Order,
    Over,
    RowIndex,
    Select,
    SelectWithKeys,
    Slice,
    Where,
    rebuild,
    walk,
)
from mrcore.plan.properties import columns_of, fields_of, has_all_columns, schema_of

_KEEPERS = Cache | Checkpoint | Collect | RowIndex | Slice  # nodes whose rows may be stored in column files


def state_columns(plan: Node) -> Node:
    """Returns a plan with typed expressions, and input schemas recorded in nodes that shuffle or store rows."""
    needs_columns = GroupBy | Join | Order | Best | RowIndex | Select | Where | EvenRowParts
    if not any(isinstance(node, needs_columns) for node in walk(plan)):
        return plan

    def change(node: Node) -> Node:
        if isinstance(node, Join) and node.columns is None:
            sides = columns_of(node.left), columns_of(node.right)
            if sides[0] is None or sides[1] is None:
                return node
            kinds = [{column.name: column.type for column in fields_of(side) or ()} for side in (node.left, node.right)]
            from mrcore.plan.joins import check_keys

            floats = check_keys(kinds[0], kinds[1], node)
            whole = has_all_columns(node.left), has_all_columns(node.right)
            return msgspec.structs.replace(node, columns=(sides[0], sides[1]), floats=floats, whole=whole)
        if isinstance(node, Over) and not node.columns:
            return msgspec.structs.replace(node, columns=tuple([columns_of(rows) or () for rows in node.inputs]))
        if isinstance(node, Keyed):
            return _with_input_columns(node)
        if isinstance(node, GroupBy):
            return msgspec.structs.replace(node, columns=node.columns or fields_of(node.input) or ())
        if isinstance(node, Order | Best) and not node.names:
            columns = columns_of(node.input) or ()
            with_names = msgspec.structs.replace(node, names=tuple([column.name for column in columns]))
            if has_all_columns(node.input):
                return msgspec.structs.replace(with_names, columns=columns)
            return msgspec.structs.replace(with_names, known=columns)
        if isinstance(node, _KEEPERS) and not node.columns and has_all_columns(node.input):
            return msgspec.structs.replace(node, columns=columns_of(node.input) or ())
        if isinstance(node, SelectWithKeys):  # rules may have added temporary columns
            names = [column.name for column in columns_of(node.input) or ()]
            node = msgspec.structs.replace(node, known=tuple(dict.fromkeys([*node.known, *names])))
        return _typed_step(node)

    return rebuild(plan, change)


def _with_input_columns(keyed: Keyed) -> Keyed:
    """Returns a keyed operator with its inputs' current columns recorded, unless a cache makes them unknown."""
    replace = msgspec.structs.replace
    input_columns = tuple([columns_of(rows) or () for rows in keyed.branches])
    if not all(input_columns):
        return keyed
    sides = []
    for number, side in enumerate(keyed.step.sides):
        types = {column.name: column.type for column in input_columns[keyed.step.input_sides.index(number)]}
        sides.append(
            replace(side, columns=tuple([replace(column, type=types[column.name]) for column in side.columns]))
        )
    return replace(keyed, step=replace(keyed.step, sides=tuple(sides)), columns=input_columns)


def type_expressions(plan: Node) -> Node:
    """Returns a plan with operations resolved by operand type: for example, ``date + int`` then adds days."""
    return rebuild(plan, _typed_step) if any(isinstance(node, Select | Where) for node in walk(plan)) else plan


def _typed_step(node: Node) -> Node:
    """Returns a filter or projection with typed expressions, if its input schema is known."""
    from mrcore.engine.expr.expression_types import typed

    if not isinstance(node, Where | Select) or (schema := schema_of(node.input)) is None:
        return node
    types = TypesOf(schema)
    if isinstance(node, Where):
        return msgspec.structs.replace(node, condition=typed(node.condition, types))
    if all(isinstance(expression, Col) for _, expression in node.columns):
        return node
    columns = tuple([(name, typed(expression, types)) for name, expression in node.columns])
    return msgspec.structs.replace(node, columns=columns)


def only_drops_other_keys(node: Node) -> bool:
    """Whether a node is the step of ``rename()`` and ``drop()`` that leaves out keys of JSON outside the schema."""
    if not isinstance(node, Apply):
        return False
    from mrcore.engine.functions.known_columns import KnownColumns

    return isinstance(node.code, KnownColumns)

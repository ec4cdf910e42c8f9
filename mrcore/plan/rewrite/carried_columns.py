"""Takes columns from a scan to the output in the form in which their files store them.

Parquet output uses this for the values that native code has no type for, and copies of CSV for the spelling of numbers.
The stored form ends at a step that cannot take it along, such as a function or a group.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.analytic.steps import SingleJoin
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.formats.row_form import Column
from mrcore.plan.joins import renamed
from mrcore.plan.nodes import (
    Best,
    Clocked,
    EventTime,
    Explode,
    Join,
    LateForDays,
    Limit,
    Node,
    Order,
    Over,
    RowIndex,
    Sample,
    Select,
    Slice,
    Table,
    Union,
    Where,
    walk,
)
from mrcore.plan.properties import columns_of
from mrcore.plan.unions import union_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

_CARRIERS = Where | Order | Best | Limit | Slice | RowIndex | Sample | EventTime | Clocked | LateForDays
"""The steps that take hidden columns along."""


class Carried(NamedTuple):
    """The rows of a node, with some columns in their stored form.

    Attributes:
        node: makes them with the hidden columns.
        stored: for each of these, the hidden column that has the stored form; without a name if it is in that form.
    """

    node: Node
    stored: dict[str, Column]


def carry_columns(rows: Node, read: Callable[[Table, Mapping[str, bool]], Carried], seen: Iterable[str]) -> Carried:
    """Returns rows whose steps take some columns along in their stored form, as far as these steps can.

    Args:
        read: returns a table with these columns. It also gets the names that steps use, each with whether a step may
            look at the values. Such a column must be read in both forms.
        seen: the columns at whose values the consumer of the rows looks.
    """
    nodes = walk(rows)
    named = _named(nodes, seen)
    carried: dict[Node, Carried] = {}
    for node in nodes:
        if isinstance(node, Table):
            carried[node] = read(node, named)
        else:
            carried[node] = _carried(node, [carried[below] for below in node.inputs])
    return carried[rows]


def _named(nodes: list[Node], at_end: Iterable[str]) -> dict[str, bool]:
    """Returns the names of the columns that steps name, each with whether one, or the end, may look at its values."""
    named = dict.fromkeys(at_end, True)
    for node in reversed(nodes):
        read = list[str]()
        passed = list[str]()
        if isinstance(node, Select):
            for name, one in node.columns:
                if isinstance(one, Col) and not named.get(name):
                    passed.append(one.name)
                    named.setdefault(one.name, False)
                else:
                    read += columns_in(one)
        elif isinstance(node, Where):
            read += columns_in(node.condition)
        elif isinstance(node, Explode):
            read += node.step.names
        elif isinstance(node, Order):
            read += [name for name, _ in node.by]
        elif isinstance(node, Best):
            read += [*node.by, *[name for name, _ in node.order]]
        elif isinstance(node, EventTime | Clocked):
            clock = node.clock if isinstance(node, EventTime) else node.step
            read += [clock.time, *clock.ids]
        elif isinstance(node, Over):
            read += node.step.operands
            if isinstance(node.step, SingleJoin):
                read += [*node.step.right_operands, *[old for new, old in node.step.taken if named.get(new)]]
        elif isinstance(node, Join):
            read += [*node.left_on, *node.right_on, *[name.removesuffix(node.suffix) for name in named if named[name]]]
        named |= dict.fromkeys(read, True)
        named |= dict.fromkeys([name.partition(".")[0] for name in (*read, *passed) if "." in name], True)
    return named


def _carried(node: Node, inputs: list[Carried]) -> Carried:
    """Returns a node that takes the stored columns of its inputs along; the node itself if it cannot."""
    if not any(rows.stored for rows in inputs):
        return Carried(node, {})
    if isinstance(node, Join):
        return _joined(node, *inputs)
    if isinstance(node, Over):
        return _windowed(node, inputs)
    if isinstance(node, Union):
        return _united(node, inputs)
    rows = inputs[0]
    if isinstance(node, Select):
        return _selected(node, rows)
    if isinstance(node, Order):  # nanoseconds are in their order, too
        times = {name: one.name for name, one in rows.stored.items() if one.type == "int" and one.name}
        by = tuple([(times.get(name, name), descends) for name, descends in node.by])
        return rows._replace(node=replace(node, input=rows.node, by=by))
    return rows._replace(node=node.reading((rows.node,))) if isinstance(node, _CARRIERS) else Carried(node, {})


def _selected(node: Select, rows: Carried) -> Carried:
    made = dict(node.columns)
    stored = {name: column for name, column in rows.stored.items() if node.keeps and name not in made}
    for name, expression in made.items():
        if isinstance(expression, Col) and expression.name in rows.stored:
            stored[name] = rows.stored[expression.name]
    if not stored:
        return Carried(node, {})
    hidden = {} if node.keeps else {one.name: Col(one.name) for one in stored.values() if one.name}
    return Carried(replace(node, input=rows.node, columns=(*node.columns, *hidden.items())), stored)


def _joined(node: Join, left: Carried, right: Carried) -> Carried:
    if node.how in ("semi", "anti"):
        return left._replace(node=node.reading((left.node, node.right)))
    stored = dict(left.stored)
    sides = [[column.name for column in columns_of(side.node) or ()] for side in (left, right)]
    names = {old: new for new, old in renamed(node, *sides)}
    for old, column in right.stored.items():
        outer, point, inner = (old, "", "") if old in names else old.partition(".")
        if outer in names:
            stored[names[outer] + point + inner] = replace(column, name=column.name and names[column.name])
    if node.how in ("right", "outer"):  # keys of right rows stand in the left columns
        stored = {name: column for name, column in stored.items() if name not in node.left_on}
    if not stored or not set(names.values()).isdisjoint(sides[0]):  # two hidden columns would have one name
        return Carried(node, {})
    return Carried(node.reading((left.node, right.node)), stored)


def _windowed(node: Over, inputs: list[Carried]) -> Carried:
    step = node.step
    stored = {name: column for name, column in inputs[0].stored.items() if name in step.kept}
    kept = tuple(dict.fromkeys([*step.kept, *[column.name for column in stored.values() if column.name]]))
    step = replace(step, kept=kept)
    if isinstance(step, SingleJoin):
        taken = dict(step.taken)
        for new, old in step.taken:
            if (column := inputs[1].stored.get(old)) is not None:
                stored[new] = replace(column, name=column.name and f"{HIDDEN}stored right {new}")
                taken |= {stored[new].name: column.name} if column.name else {}
        step = replace(step, taken=tuple(taken.items()))
    return Carried(Over(tuple([rows.node for rows in inputs]), step), stored) if stored else Carried(node, {})


def _united(node: Union, branches: list[Carried]) -> Carried:
    stored = [{name: (one.name, one.arrow) for name, one in rows.stored.items()} for rows in branches]
    if all(one == stored[0] for one in stored):
        union = union_of([rows.node for rows in branches])
        if columns_of(union) is not None:
            return Carried(union, branches[0].stored)
    return Carried(node, {})

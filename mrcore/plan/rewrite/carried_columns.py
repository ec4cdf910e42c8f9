"""Carries columns from a scan to the output in their *stored form*, exactly as the input files hold them.

Parquet output uses this for values that native code has no type for, and CSV copies use it to preserve the spelling of
numbers. The stored form is lost at a step that cannot pass it through, such as a user function or an aggregation.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.analytic.steps import SingleJoin
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.formats.row_form import Column
from mrcore.plan.joins import right_output_names
from mrcore.plan.nodes import (
    Best,
    Clocked,
    EvenRowParts,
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

_CARRIERS = Where | Order | Best | Limit | Slice | RowIndex | Sample | EventTime | Clocked | LateForDays | EvenRowParts
"""The steps that pass hidden columns through unchanged."""


class Carried(NamedTuple):
    """A plan that carries some columns in their stored form.

    Attributes:
        node: the plan, including the hidden columns.
        stored: for each carried column, the hidden column that holds its stored form. The hidden column's name is empty
            if the visible column itself is in stored form.
    """

    node: Node
    stored: dict[str, Column]


def carry_columns(
    rows: Node, read: Callable[[Table, Mapping[str, bool]], Carried], inspected_names: Iterable[str]
) -> Carried:
    """Returns the plan rewritten to carry columns in their stored form as far as its steps allow.

    Args:
        read: rewrites a table scan to read the stored forms. Its second argument maps each column that a step mentions
            to whether a step may inspect its values. Such a column must be read in both forms.
        inspected_names: the columns whose values the consumer of ``rows`` inspects.
    """
    nodes = walk(rows)
    is_inspected = _column_uses(nodes, inspected_names)
    carried: dict[Node, Carried] = {}
    for node in nodes:
        if isinstance(node, Table):
            carried[node] = read(node, is_inspected)
        else:
            carried[node] = _carry_through(node, [carried[source] for source in node.inputs])
    return carried[rows]


def _column_uses(nodes: list[Node], inspected_by_sink: Iterable[str]) -> dict[str, bool]:
    """Returns, for each column that a step mentions, whether any step or the sink may inspect its values."""
    is_inspected = dict.fromkeys(inspected_by_sink, True)
    for node in reversed(nodes):
        inspected = list[str]()
        copied = list[str]()
        if isinstance(node, Select):
            for name, value in node.columns:
                if isinstance(value, Col) and not is_inspected.get(name):
                    copied.append(value.name)
                    is_inspected.setdefault(value.name, False)
                else:
                    inspected += columns_in(value)
        elif isinstance(node, Where):
            inspected += columns_in(node.condition)
        elif isinstance(node, Explode):
            inspected += node.step.names
        elif isinstance(node, Order):
            inspected += [name for name, _ in node.by]
        elif isinstance(node, Best):
            inspected += [*node.by, *[name for name, _ in node.order]]
        elif isinstance(node, EventTime | Clocked):
            clock = node.clock if isinstance(node, EventTime) else node.step
            inspected += [clock.time, *clock.ids]
        elif isinstance(node, Over):
            inspected += node.step.operands
            if isinstance(node.step, SingleJoin):
                inspected += [
                    *node.step.right_operands,
                    *[old for new, old in node.step.taken if is_inspected.get(new)],
                ]
        elif isinstance(node, Join):
            inspected += [
                *node.left_on,
                *node.right_on,
                *[name.removesuffix(node.suffix) for name in is_inspected if is_inspected[name]],
            ]
        is_inspected |= dict.fromkeys(inspected, True)
        is_inspected |= dict.fromkeys([name.partition(".")[0] for name in (*inspected, *copied) if "." in name], True)
    return is_inspected


def _carry_through(node: Node, inputs: list[Carried]) -> Carried:
    """Returns the node rewritten to pass on the columns that its inputs carry exactly as stored in the files.

    A node that cannot pass them on is returned unchanged, with no stored columns.
    """
    if not any(rows.stored for rows in inputs):
        return Carried(node, {})
    if isinstance(node, Join):
        return _carry_through_join(node, *inputs)
    if isinstance(node, Over):
        return _carry_through_window(node, inputs)
    if isinstance(node, Union):
        return _carry_through_union(node, inputs)
    rows = inputs[0]
    if isinstance(node, Select):
        return _carry_through_select(node, rows)
    if isinstance(node, Order):  # sort timestamps by their stored form, which keeps the nanoseconds
        stored_times = {
            name: column.name for name, column in rows.stored.items() if column.type == "int" and column.name
        }
        by = tuple([(stored_times.get(name, name), descends) for name, descends in node.by])
        return rows._replace(node=replace(node, input=rows.node, by=by))
    return rows._replace(node=node.with_inputs((rows.node,))) if isinstance(node, _CARRIERS) else Carried(node, {})


def _carry_through_select(node: Select, rows: Carried) -> Carried:
    """Returns a projection that also keeps the stored form (as in the input files) of the columns that it copies."""
    expressions = dict(node.columns)
    stored = {name: column for name, column in rows.stored.items() if node.keeps and name not in expressions}
    for name, expression in expressions.items():
        if isinstance(expression, Col) and expression.name in rows.stored:
            stored[name] = rows.stored[expression.name]
    if not stored:
        return Carried(node, {})
    hidden = {} if node.keeps else {column.name: Col(column.name) for column in stored.values() if column.name}
    return Carried(replace(node, input=rows.node, columns=(*node.columns, *hidden.items())), stored)


def _carry_through_join(node: Join, left: Carried, right: Carried) -> Carried:
    """Returns a join that passes on both sides' stored columns (as in the input files), under their output names."""
    if node.how in ("semi", "anti"):
        return left._replace(node=node.with_inputs((left.node, node.right)))
    stored = dict(left.stored)
    sides = [[column.name for column in columns_of(side.node) or ()] for side in (left, right)]
    output_names = {old: new for new, old in right_output_names(node, *sides)}
    for old, column in right.stored.items():
        outer, dot, inner = (old, "", "") if old in output_names else old.partition(".")
        if outer in output_names:
            stored[output_names[outer] + dot + inner] = replace(column, name=column.name and output_names[column.name])
    if node.how in ("right", "outer"):  # the left key columns may hold keys of right rows
        stored = {name: column for name, column in stored.items() if name not in node.left_on}
    if not stored or not set(output_names.values()).isdisjoint(sides[0]):  # two hidden columns would have one name
        return Carried(node, {})
    return Carried(node.with_inputs((left.node, right.node)), stored)


def _carry_through_window(node: Over, inputs: list[Carried]) -> Carried:
    """Returns a window step, or its join, that also outputs its kept columns exactly as the input files store them."""
    step = node.step
    stored = {name: column for name, column in inputs[0].stored.items() if name in step.kept}
    kept_names = tuple(dict.fromkeys([*step.kept, *[column.name for column in stored.values() if column.name]]))
    step = replace(step, kept=kept_names)
    if isinstance(step, SingleJoin):
        right_columns = dict(step.taken)
        for new, old in step.taken:
            if (column := inputs[1].stored.get(old)) is not None:
                stored[new] = replace(column, name=column.name and f"{HIDDEN}stored right {new}")
                right_columns |= {stored[new].name: column.name} if column.name else {}
        step = replace(step, taken=tuple(right_columns.items()))
    return Carried(Over(tuple([rows.node for rows in inputs]), step), stored) if stored else Carried(node, {})


def _carry_through_union(node: Union, branches: list[Carried]) -> Carried:
    """Returns a union that passes on stored columns (as in the input files), if all branches carry the same ones."""
    stored = [{name: (column.name, column.arrow) for name, column in rows.stored.items()} for rows in branches]
    if all(branch_stored == stored[0] for branch_stored in stored):
        union = union_of([rows.node for rows in branches])
        if columns_of(union) is not None:
            return Carried(union, branches[0].stored)
    return Carried(node, {})

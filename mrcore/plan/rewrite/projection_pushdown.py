"""Leaves columns that nobody reads out of rows, so that no shuffle and no file between stages carries them."""

from __future__ import annotations

from mrcore.engine.column_names import BOUNDS, TIMES
from mrcore.engine.expr.expressions import Col, columns_in
from mrcore.engine.row_spec import columns_used
from mrcore.formats.row_form import Columnar, Csv
from mrcore.plan.nodes import (
    Best,
    Explode,
    GroupBy,
    InSessions,
    Join,
    Limit,
    Node,
    Order,
    RowIndex,
    Select,
    Table,
    Union,
    Where,
    walk,
)
from mrcore.plan.properties import columns_of, has_all_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    Names = dict[str, None]
    Wanted = Names | None  # names of columns; None: all that there are

_SHUFFLES = Join, Order, Best, InSessions


def leave_out_columns(plan: Node) -> Node:
    """Returns the plan with a ``select()`` in front of joins, sorts, unions and limits with unwanted columns.

    Unions and limits of text files keep theirs: ``skip_bad`` must skip the rows with bad values in any of them.
    """
    nodes = walk(plan)
    is_typed = all(isinstance(node.form, Columnar) for node in nodes if isinstance(node, Table))
    narrowed: tuple[type[Node], ...] = (*_SHUFFLES, Union, Limit) if is_typed else _SHUFFLES
    if not any(isinstance(node, Table) and isinstance(node.form, Csv) for node in nodes):
        narrowed = (*narrowed, RowIndex)
    if not any(isinstance(node, narrowed) for node in nodes):
        return plan
    wanted: dict[bytes, Wanted] = {plan.digest: None}  # of each node, by all of its readers together
    edges: dict[tuple[bytes, int], Wanted] = {}
    for node in reversed(nodes):
        here = None if isinstance(node, Union | RowIndex) and not isinstance(node, narrowed) else wanted[node.digest]
        for index, (below, names) in enumerate(zip(node.inputs, _wanted_below(node, here), strict=True)):
            known = wanted.get(below.digest, {})
            wanted[below.digest] = None if known is None or names is None else known | names
            edges[node.digest, index] = names
    made: dict[bytes, Node] = {}
    for node in nodes:
        inputs = [made[below.digest] for below in node.inputs]
        if isinstance(node, narrowed):
            closes = isinstance(node, RowIndex)
            inputs = [_only(below, edges[node.digest, index], closes=closes) for index, below in enumerate(inputs)]
        made[node.digest] = node.reading(tuple(inputs))
    return made[plan.digest]


def _wanted_below(node: Node, wanted: Wanted) -> list[Wanted]:
    """Returns which columns of each input a node reads, if these are wanted of it."""
    if isinstance(node, GroupBy):
        return [columns_used(node.by, node.aggregates)]
    if isinstance(node, InSessions):
        left = None if wanted is None else {name: None for name in wanted if name not in BOUNDS}
        return [None if left is None else left | _named([*node.by, *TIMES])]
    if isinstance(node, Select):
        read = {name: None for _, one in node.columns for name in columns_in(one)}
        if not node.keeps:
            return [read]
        computed = dict(node.columns)
        return [None if wanted is None else read | {name: None for name in wanted if name not in computed}]
    if isinstance(node, Explode):
        fields = {column.name for column in node.inner}
        return [None if wanted is None else _named([*node.step.names, *[one for one in wanted if one not in fields]])]
    if isinstance(node, Join):
        return _wanted_of_sides(node, wanted)
    if isinstance(node, Union | Limit) and wanted is not None and (columns := columns_of(node)):
        return [wanted or {columns[0].name: None}] * len(node.inputs)
    if isinstance(node, RowIndex) and wanted is not None and (columns := columns_of(node.input)):
        return [{name: None for name in wanted if name != node.name} or {columns[0].name: None}]
    if wanted is None or not isinstance(node, Where | Order | Best):
        return [None] * len(node.inputs)
    if isinstance(node, Best):
        return [wanted | _named([*node.by, *[name for name, _ in node.order]])]
    return [wanted | (columns_in(node.condition) if isinstance(node, Where) else _named(name for name, _ in node.by))]


def _wanted_of_sides(node: Join, wanted: Wanted) -> list[Wanted]:
    from mrcore.plan.joins import renamed

    on = _named(node.left_on), _named(node.right_on)
    if node.how in ("semi", "anti"):
        return [None if wanted is None else wanted | on[0], on[1]]
    left, right = columns_of(node.left), columns_of(node.right)
    if wanted is None or left is None or right is None:
        return [None, None]
    names = _named(column.name for column in left)
    others = [pair for pair in renamed(node, names, [column.name for column in right]) if pair[0] in wanted]
    own = [name for name in wanted if name in names]
    if len(own) + len(others) < len(wanted):  # a value inside an object
        return [None, None]
    taken = _named(old for new, old in others if new != old)  # a column has another name as long as its own is taken
    return [_named(own) | taken | on[0], _named(old for _, old in others) | on[1]]


def _only(rows: Node, wanted: Wanted, *, closes: bool) -> Node:
    """Returns rows with the wanted columns alone, unless one of these is a value inside an object.

    Args:
        closes: keys of JSON that no column has are left out even if all columns are wanted.
    """
    columns = columns_of(rows)
    names = _named(column.name for column in columns or ())
    if wanted is None or not all(name in names for name in wanted):
        return rows
    if len(wanted) == len(names) and not (closes and not has_all_columns(rows)):
        return rows
    return Select(rows, tuple([(name, Col(name)) for name in names if name in wanted]), keeps=False)


def _named(names: Iterable[str]) -> Names:
    return dict.fromkeys(names)

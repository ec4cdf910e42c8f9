"""Leaves rows out before they are joined, grouped or sorted, if a condition behind that needs only their own columns.

A condition that may fail, as an int may leave its range, stays where it is: it could fail for a row without partner.
Floats that are equal, 0.0 and -0.0, may differ for a condition, so one on a float key stays behind its groups, too.
"""

from __future__ import annotations

import functools
from collections import Counter

from mrcore.engine.expr.expressions import Call, Expression, columns_in, compact
from mrcore.engine.expr.pruning import may_fail, renamed
from mrcore.plan.nodes import GroupBy, InSessions, Join, Node, Order, Where, walk
from mrcore.plan.properties import columns_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from mrcore.formats.row_form import Column

_OF_LEFT = ("inner", "left", "semi", "anti")  # joins whose rows have the left columns as they were
_OF_RIGHT = ("inner", "right")
MOVES_MAX = 32  # steps that a condition passes; each move makes all nodes behind it anew


def place_conditions(plan: Node) -> Node:
    """Returns the plan with each ``where()`` as early as it may stand.

    It stays behind rows that others read, too, because these are then made once.
    """
    nodes = walk(plan)
    if not any(isinstance(node, Where) for node in nodes):
        return plan
    readers = Counter(one.digest for node in nodes for one in node.inputs)
    placer, made = _Placer(), dict[bytes, Node]()
    for node in nodes:
        new = node.reading(tuple([made[one.digest] for one in node.inputs]))
        made[node.digest] = placer.placed(new) if isinstance(new, Where) else new
        if readers[node.digest] > 1:
            placer.shared.add(made[node.digest].digest)
    return made[plan.digest]


class _Placer:
    """Places one condition after the other.

    Attributes:
        shared: digests of the nodes that have several readers.
    """

    def __init__(self) -> None:
        self.shared = set[bytes]()
        self._moves = 0  # of the condition at work

    def placed(self, node: Where) -> Node:
        """Returns the rows of a ``where()``, which stands as early as it may."""
        below, parts = node.input, _parts(node.condition)
        if self._moves == MOVES_MAX or below.digest in self.shared or any(map(may_fail, parts)):
            return node
        if isinstance(below, Order):
            return below.reading((self._where(below.input, parts),))
        if isinstance(below, GroupBy) and not isinstance(below.input, InSessions):  # these know no conditions
            kinds = _kinds(columns_of(below.input))
            by = {name: name for name in below.by if kinds.get(name, "float") != "float"}
            early, late = _parted(parts, lambda one: all(name in by for name in columns_in(one)))
            return self._where(below.reading((self._where(below.input, early),)), late) if early else node
        return self._before_join(node, below, parts) if isinstance(below, Join) else node

    def _before_join(self, node: Where, join: Join, parts: list[Expression]) -> Node:
        from mrcore.plan.joins import renamed as names_of_right

        left, right = _kinds(columns_of(join.left)), _kinds(columns_of(join.right))
        if not left or not right:
            return node
        own = {name: name for name in left} if join.how in _OF_LEFT else {}
        others = dict(names_of_right(join, left, right)) if join.how in _OF_RIGHT else {}
        pairs = zip(join.left_on, join.right_on, strict=True)
        keys = {a: b for a, b in pairs if left.get(a) == right.get(b) not in (None, "float")}
        of_left, rest = _parted(parts, lambda one: _has_all(own, one))
        of_right, rest = _parted(rest, lambda one: _has_all(others, one))
        if not of_left and not of_right:
            return node
        # What the key of a left row must fulfil, that of its partner fulfils, too.
        met = [renamed(one, keys) for one in of_left if _has_all(keys, one)]
        met += [renamed(one, others) for one in of_right]
        return self._where(join.reading((self._where(join.left, of_left), self._where(join.right, met))), rest)

    def _where(self, rows: Node, conditions: Sequence[Expression]) -> Node:
        if not conditions:
            return rows
        self._moves += 1
        made = self.placed(Where(rows, compact(functools.reduce(lambda a, b: Call("and", (a, b)), conditions))))
        self._moves -= 1
        return made


def _kinds(columns: Iterable[Column] | None) -> dict[str, str]:
    return {column.name: column.type for column in columns or ()}


def _has_all(names: Mapping[str, str], expression: Expression) -> bool:
    found = columns_in(expression)
    return bool(found) and all(name in names for name in found)


def _parted(
    parts: Iterable[Expression], is_early: Callable[[Expression], bool]
) -> tuple[list[Expression], list[Expression]]:
    """Returns those conditions that may stand earlier, and the others."""
    early, late = list[Expression](), list[Expression]()
    for one in parts:
        (early if is_early(one) else late).append(one)
    return early, late


def _parts(condition: Expression) -> list[Expression]:
    """Returns the conditions of which this one consists: all must be true."""
    if not isinstance(condition, Call) or condition.operation != "and":
        return [condition]
    return [part for one in condition.arguments for part in _parts(one)]

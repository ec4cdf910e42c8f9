"""Makes the :class:`~mrcore.plan.nodes.Keyed` nodes of a plan."""

from __future__ import annotations

from typing import Any

from mrcore.engine.column_names import EVENT_TIME, HIDDEN, ORDER, TIMES
from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.keyed.steps import DELETED, LEFT, PICKLED, Process, Side, TimeOrder
from mrcore.errors import UsageError
from mrcore.formats.row_form import Column
from mrcore.plan.clocks import (
    clocked,
    has_event_time,
    is_window,
    steps_with_times,
    timed_branches,
    timed_origins,
    without_times,
)
from mrcore.plan.nodes import Apply, InnerSelect, Join, Keyed, Node, Union, Where
from mrcore.plan.properties import columns_of, schema_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.keyed.steps import AnyKeyedStep


def keyed_node(
    method: str,
    sides: Sequence[tuple[Node, Sequence[str]]],
    make: Callable[..., AnyKeyedStep],
    *,
    name: str = "",
    code: Any = None,
    right_first: bool = False,
) -> Keyed:
    """Returns a keyed operator.

    Args:
        method: of the API, for messages.
        sides: the rows of each, and the columns of their key.
        make: returns the step, given ``sides`` and ``input_sides``.
        right_first: right rows are taken before left rows of the same time.

    Raises:
        UsageError: the columns of the rows are not known, or these have no times.
    """
    described = []
    inputs = []
    for number, (rows, key) in enumerate(sides):
        known = schema_of(rows)
        if known is None:
            raise UsageError(
                f"{method}() needs rows whose columns are known: declare them behind your function, as in "
                "named(user=str, ts='timestamp'), or pass schema= to process(); and give all datasets of a union the "
                "same columns"
            )
        names = dict.fromkeys([*[column.name for column in known.columns if not _is_of_time(column.name)], *key])
        flags = [DELETED] if DELETED in names else []
        names.pop(DELETED, None)
        described.append(Side(tuple([Column(name, known[name].type) for name in names]), tuple(key)))
        if len(sides) > 1 and not has_event_time(rows):
            side = ("left", "right")[number]
            raise UsageError(
                f"{method}() by time needs an event time on its {side} side: call with_time('column') on it"
            )
        for branch in timed_branches(rows, method):
            orders = [column.name for column in columns_of(branch) or () if column.name.startswith(ORDER)]
            inputs.append((number, _selected(branch, [*names, *flags, *TIMES, *orders])))
    inputs.sort(key=lambda pair: -pair[0] if right_first else pair[0])
    step = make(sides=tuple(described), input_sides=tuple([number for number, _ in inputs]))
    return Keyed(tuple([branch for _, branch in inputs]), step, code, name)


def _is_of_time(name: str) -> bool:
    return name in (*TIMES, EVENT_TIME) or name.startswith(ORDER)


def _selected(rows: Node, names: Sequence[str]) -> Node:
    return InnerSelect(rows, tuple([(name, Col(name)) for name in names]))


def results_of(process: Keyed) -> Node:
    """Returns what the function of a ``process()`` has yielded."""
    assert isinstance(process.step, Process)
    if process.step.schema:
        return _selected(process, [column.name for column in process.step.schema])
    from mrcore.engine.keyed.user_calls import unpickled

    return Apply(_selected(process, [PICKLED.name]), "map", unpickled)


def in_time_order(rows: Node, key: Sequence[str], *, has_windows: bool) -> Node:
    """Returns rows for aggregates that depend on their order, such as ``last``.

    Rows that are read have the order of their files. Those of an operator, and those that windows get of a union, have
    none that would be the same for any number of workers, so they are put in the order of their times.
    """
    origins = timed_origins(rows)
    has_operator = any(
        isinstance(one, Keyed) or (is_window(one) and (has_windows or not one.is_bounded)) for one in origins
    )
    if not has_operator and not (has_windows and len(origins) > 1):
        has_join = any(isinstance(step, Join) for step in steps_with_times(rows)[0])
        return timed_branches(rows, "agg")[0] if has_windows and has_join else rows  # whose joins keep the order
    ordered = keyed_node("agg", [(rows, key)], TimeOrder)
    ordered_rows = _selected(ordered, [column.name for column in ordered.step.sides[LEFT].columns])
    return clocked(ordered_rows) if has_windows else ordered_rows


def late_for(timed: Node, original: Node) -> Node:
    """Returns the rows that a keyed operator leaves out because they are late, with the columns of ``original``."""
    time, watermark = map(Col, TIMES)
    return without_times(Where(timed, Call("not", (Call("less", (watermark, time)),))), original)


def late_sides(keyed: Keyed) -> list[Node]:
    """Returns the late rows of each side of an operator."""
    sides = []
    for number in range(len(keyed.step.sides)):
        inputs = [rows for rows, side in zip(keyed.branches, keyed.step.input_sides, strict=True) if side == number]
        late = [late_for(rows, rows) for rows in inputs]
        sides.append(late[0] if len(late) == 1 else Union(tuple(late)))
    return sides


def key_name(number: int) -> str:
    """Returns the name of a column that has a part of a join's key in the type that both sides share."""
    return f"{HIDDEN}key {number}"

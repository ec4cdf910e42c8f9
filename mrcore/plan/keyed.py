"""Builds the :class:`~mrcore.plan.nodes.Keyed` nodes of a plan: ``process()`` and joins by time."""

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
    create_step: Callable[..., AnyKeyedStep],
    *,
    name: str = "",
    code: Any = None,
    right_first: bool = False,
) -> Keyed:
    """Returns the plan node of a keyed operator.

    Args:
        method: the name of the calling API method, for error messages.
        sides: the input plan and the key columns of each side.
        create_step: builds the step from the keyword arguments ``sides`` and ``input_sides``.
        right_first: process right rows before left rows with the same event time.

    Raises:
        UsageError: an input has unknown columns or no event time.
    """
    side_specs = []
    inputs = []
    for number, (rows, key) in enumerate(sides):
        schema = schema_of(rows)
        if schema is None:
            raise UsageError(
                f"{method}() needs rows whose columns are known: declare them after your function, as in "
                "named(user=str, ts='timestamp'), or pass schema= to process(); and give all datasets of a union the "
                "same columns"
            )
        names = dict.fromkeys(
            [*[column.name for column in schema.columns if not _is_event_time_column(column.name)], *key]
        )
        flags = [DELETED] if DELETED in names else []
        names.pop(DELETED, None)
        side_specs.append(Side(tuple([Column(name, schema[name].type) for name in names]), tuple(key)))
        if len(sides) > 1 and not has_event_time(rows):
            side = ("left", "right")[number]
            raise UsageError(
                f"{method}() by time needs an event time on its {side} side: call with_time('column') on it"
            )
        for branch in timed_branches(rows, method):
            order_columns = [column.name for column in columns_of(branch) or () if column.name.startswith(ORDER)]
            inputs.append((number, _selected(branch, [*names, *flags, *TIMES, *order_columns])))
    inputs.sort(key=lambda pair: -pair[0] if right_first else pair[0])
    step = create_step(sides=tuple(side_specs), input_sides=tuple([number for number, _ in inputs]))
    return Keyed(tuple([branch for _, branch in inputs]), step, code, name)


def _is_event_time_column(name: str) -> bool:
    return name in (*TIMES, EVENT_TIME) or name.startswith(ORDER)


def _selected(rows: Node, names: Sequence[str]) -> Node:
    return InnerSelect(rows, tuple([(name, Col(name)) for name in names]))


def results_of(process: Keyed) -> Node:
    """Returns a plan for the values that the user function of a ``process()`` yields."""
    assert isinstance(process.step, Process)
    if process.step.schema:
        return _selected(process, [column.name for column in process.step.schema])
    from mrcore.engine.keyed.user_calls import unpickled

    return Apply(_selected(process, [PICKLED.name]), "map", unpickled)


def in_time_order(rows: Node, key: Sequence[str], *, has_windows: bool) -> Node:
    """Returns the rows in a deterministic order, for order-sensitive aggregates such as ``last``.

    Rows read from files keep their file order. The order of an operator's output, or of a union that feeds windows,
    would depend on the number of workers, so these rows are sorted by event time.
    """
    origins = timed_origins(rows)
    has_operator = any(
        isinstance(origin, Keyed) or (is_window(origin) and (has_windows or not origin.is_bounded))
        for origin in origins
    )
    if not has_operator and not (has_windows and len(origins) > 1):
        has_join = any(isinstance(step, Join) for step in steps_with_times(rows)[0])
        # timed_branches() makes the joins preserve order.
        return timed_branches(rows, "agg")[0] if has_windows and has_join else rows
    ordered = keyed_node("agg", [(rows, key)], TimeOrder)
    ordered_rows = _selected(ordered, [column.name for column in ordered.step.sides[LEFT].columns])
    return clocked(ordered_rows) if has_windows else ordered_rows


def late_for(timed: Node, original: Node) -> Node:
    """Returns a plan for the late rows that a keyed operator drops, with the columns of ``original``."""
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
    """Returns the name of the hidden column that holds join key ``number``, cast to the common type of both sides."""
    return f"{HIDDEN}key {number}"

"""Adds event times to the rows that feed windows, joins by time and ``process()``.

The event time and the watermark are carried in the hidden columns :data:`~mrcore.engine.column_names.TIMES`. A row read
from a file gets both from that file's clock. A row emitted by an operator gets its time from the operator and is never
late.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, EVENT_TIME, HIDDEN, ORDER, TIMES
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.rows.untimed import PARSED
from mrcore.errors import UsageError
from mrcore.plan.nodes import (
    Apply,
    Batches,
    Changes,
    Clocked,
    Delayed,
    EventTime,
    Explode,
    GroupBy,
    InnerSelect,
    InSessions,
    InWindows,
    Join,
    Keyed,
    Node,
    RowBatches,
    Sample,
    Scan,
    Select,
    SelectRemaining,
    Table,
    Tokens,
    Union,
    Where,
    rebuild,
    walk,
)
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.windowing.times import DAY, DURATION_MAX, EVENT_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression

_NEVER_LATE = Lit(EVENT_MIN - 1)
_EARLIER_TIME = f"{HIDDEN}earlier time"
JOINS_IN_ORDER = ("inner", "left", "semi", "anti")  # each output row of these joins comes from one left row
_LONGEST_MONTH = 32 * DAY  # allows for a change of the time zone's UTC offset


def apply_event_deduplication(plan: Node) -> Node:
    """Returns a plan that applies ``distinct(within=...)`` even where no window follows it."""

    def change(node: Node) -> Node:
        if not isinstance(node, EventTime) or not node.clock.ids:
            return node
        return without_times(clocked(node, "distinct"), node.input)

    return rebuild(plan, change)


def without_times(timed: Node, original: Node) -> Node:
    """Returns ``timed`` projected onto the visible columns of ``original``, which drops the event-time columns."""
    columns = columns_of(original)
    if columns is None:
        from mrcore.engine.functions.window_functions import visible

        return Apply(timed, "map", visible)
    return SelectRemaining(
        timed, tuple([(column.name, Col(column.name)) for column in columns if not column.name.startswith(HIDDEN)])
    )


def clocked(plan: Node, method: str = "window") -> Node:
    """Returns the plan with hidden columns added for each row's event time and watermark.

    Raises:
        UsageError: the rows have no event time, or are no longer in file order.
    """
    branches = timed_branches(plan, method, with_order=False)
    if len(branches) == 1:
        return branches[0]
    columns = columns_of(plan)
    if columns is None:
        return Union(tuple(branches))
    names = dict.fromkeys([*[column.name for column in columns], *TIMES])
    return Union(tuple([InnerSelect(branch, tuple([(name, Col(name)) for name in names])) for branch in branches]))


def timed_branches(plan: Node, method: str, *, with_order: bool = True) -> list[Node]:
    """Adds the event-time columns to a plan and returns one plan per union branch.

    Args:
        method: the name of the calling API method, for error messages.
        with_order: also give an operator's output the columns that break ties between equal times.

    Raises:
        UsageError: the rows have no event time, or are no longer in file order.
    """
    steps, base = steps_with_times(plan)
    if isinstance(base, Union):
        bases = [timed for branch in base.branches for timed in timed_branches(branch, method, with_order=with_order)]
    elif isinstance(base, EventTime):
        bases = _with_clocks(base, method, with_order=with_order)
    elif isinstance(base, Keyed):
        bases = [Select(base, ((TIMES[0], Col(EVENT_TIME)), (TIMES[1], _NEVER_LATE)), keeps=True)]
    elif is_window(base):
        bases = [_with_window_time(base, with_order=with_order)]
    elif isinstance(base, Clocked):
        bases = [base]
    elif isinstance(base, Changes):
        raise UsageError(f"the results of changes() may be updated, so they cannot feed {method}(): use window() first")
    elif has_event_time(base):
        from mrcore.plan.explain import show_node

        call = show_node(base).partition("(")[0]
        raise UsageError(
            f"{method}(): rows have no event time after {call}(): move it before with_time(), or remove it"
        )
    else:
        raise UsageError(f"{method}() needs an event time: call with_time('column') before it")
    return [_carry_times(rows, steps, with_order=with_order) for rows in bases]


def has_event_time(plan: Node) -> bool:
    """Whether the plan contains a ``with_time()`` call."""
    return any(isinstance(node, EventTime | Clocked) for node in walk(plan))


def is_window(node: Node) -> bool:
    """Whether a node is a windowed aggregation."""
    return isinstance(node, GroupBy) and isinstance(node.input, InWindows | InSessions)


def timed_origins(plan: Node) -> list[Node]:
    """Returns the nodes that assign the plan's event times, if any: clocks, windows and keyed operators."""
    base = steps_with_times(plan)[1]
    if isinstance(base, Union):
        return [origin for branch in base.branches for origin in timed_origins(branch)]
    is_retimed = isinstance(base, EventTime) or (isinstance(base, Clocked) and _is_retimed(base))
    if is_retimed and any(map(is_operator, upstream_origins := timed_origins(base.inputs[0]))):
        return upstream_origins
    return [base]


def _is_retimed(clocked_rows: Clocked) -> bool:
    """Whether the node replaces event times that an upstream operator had assigned."""
    return _EARLIER_TIME in (schema_of(clocked_rows) or ())


def is_event_time(plan: Node, name: str) -> bool:
    """Whether column ``name`` is the column passed to ``with_time()``, possibly renamed.

    User functions are assumed to leave the column unchanged.
    """
    steps, base = steps_with_times(plan)
    for step in steps:
        if isinstance(step, Select):
            value = dict(step.columns).get(name, Col(name))
            if not isinstance(value, Col):
                return False
            name = value.name
        elif isinstance(step, Join) and name not in (schema_of(step.left) or (name,)):
            return False
    if isinstance(base, Union):
        return all(is_event_time(branch, name) for branch in base.branches)
    return isinstance(base, EventTime) and base.clock.time == name


def is_operator(node: Node) -> bool:
    """Whether a node is a window or a keyed operator, both of which assign event times to their output."""
    return isinstance(node, Keyed) or is_window(node)


def steps_with_times(plan: Node) -> tuple[list[Node], Node]:
    """Returns the plan's trailing steps that preserve event times, last step first, and the node below them."""
    steps: list[Node] = []
    while (
        isinstance(plan, Where | Select | Explode)
        or (isinstance(plan, Apply) and plan.kind in ("map", "filter", "flat_map"))
        or (isinstance(plan, Join) and plan.how in JOINS_IN_ORDER and plan.right.is_bounded)
    ):
        steps.append(plan)
        plan = plan.inputs[0]
    return steps, plan


def _carry_times(rows: Node, steps: Sequence[Node], *, with_order: bool) -> Node:
    """Returns ``steps`` (last step first) applied to ``rows``, each rewritten to keep the event-time columns."""
    from mrcore.engine.functions.timed_functions import WithTimes

    schema = schema_of(rows)
    order_columns = [name for name in schema or () if name.startswith(ORDER) and with_order]
    carried_types = {name: "int" if schema is None else schema[name].type for name in (*TIMES, *order_columns)}
    for step in reversed(steps):
        if isinstance(step, Select) and not step.keeps:
            step = replace(
                step, columns=tuple((dict(step.columns) | {name: Col(name) for name in carried_types}).items())
            )
        elif isinstance(step, Apply):
            step = replace(step, code=WithTimes(step.kind, step.code, carried_types))
        elif isinstance(step, Join):
            rows = select_known_columns(rows)
            step = replace(step, right=select_known_columns(step.right), maintain_order="left" if with_order else "")
        rows = step.with_inputs((rows, *step.inputs[1:]))
    return rows


def select_known_columns(rows: Node) -> Node:
    """Returns a plan that drops the JSON keys missing from the schema, as a join in a stream does."""
    columns = columns_of(rows)
    if columns is None or has_all_columns(rows) or (schema_of(rows) or NO_COLUMNS).inner:
        return rows
    return InnerSelect(rows, tuple([(column.name, Col(column.name)) for column in columns]))


def _with_window_time(groups: Node, *, with_order: bool) -> Node:
    """Adds event times to a windowed aggregation: each row gets the last microsecond of its window."""
    assert isinstance(groups, GroupBy)
    end = Call("dt.epoch", (Col(BOUNDS[1]), Lit("us")))
    new_columns: dict[str, Expression] = {TIMES[0]: Call("subtract", (end, Lit(1))), TIMES[1]: _NEVER_LATE}
    schema = schema_of(groups)
    for number, name in enumerate(groups.by if with_order else ()):
        is_mixed = schema is not None and schema[name].type == "json"
        new_columns[f"{ORDER} {number:04}"] = Call("json_key", (Col(name),)) if is_mixed else Col(name)
    return Select(groups, tuple(new_columns.items()), keeps=True)


# ---- with_time()


def _with_clocks(timed: EventTime, method: str, *, with_order: bool) -> list[Node]:
    """Expands a ``with_time()`` node into plans that add the event-time columns; see :func:`timed_branches`."""
    has_watermark = timed.clock.is_ordered or not timed.is_bounded
    if not has_watermark and not with_order:
        return [_with_clock(timed)]
    steps, base = steps_with_times(timed.input)
    if isinstance(base, Union):  # each file has a watermark of its own
        branches = [timed.with_inputs((branch,)) for branch in split_union(timed.input)]
        return [rows for branch in branches for rows in timed_branches(branch, method, with_order=with_order)]
    if any(map(is_operator, timed_origins(timed.input))):
        return [_retimed(timed, rows) for rows in timed_branches(timed.input, method)]
    if has_watermark and (reordered_plan := _below_joins(timed, steps)) is not None:
        return timed_branches(reordered_plan, method, with_order=with_order)
    if has_watermark and not _is_in_order(timed.input):
        raise UsageError(
            f"{method}(): late rows are detected per file, so only where(), select(), map() and filter() may come "
            "between reading and with_time(): call with_time() earlier, or write with_time(..., disorder=None) so "
            "that no row is late"
        )
    return [_with_clock(timed)]


def split_union(plan: Node) -> list[Node]:
    """Splits a union followed by time-preserving steps into one plan per branch.

    Returns ``[plan]`` if there is no such union.
    """
    steps, base = steps_with_times(plan)
    return [_on_top_of(branch, steps) for branch in base.branches] if isinstance(base, Union) else [plan]


def _on_top_of(rows: Node, steps: Sequence[Node]) -> Node:
    """Returns ``steps`` (last step first) applied to ``rows``.

    Unlike :func:`mrcore.plan.nodes.on_top_of`, this accepts joins, which keep their right input.
    """
    for step in reversed(steps):
        rows = step.with_inputs((rows, *step.inputs[1:]))
    return rows


def _below_joins(timed: EventTime, steps: list[Node]) -> Node | None:
    """Returns the plan with ``with_time()`` moved before the joins in ``steps``, or None if there are no joins.

    Raises:
        UsageError: the time column or an id column is produced by a join or by a later step.
    """
    join_indexes = [index for index, step in enumerate(steps) if isinstance(step, Join)]
    if not join_indexes:
        return None
    crossed_steps = steps[: join_indexes[-1] + 1]
    join_input = crossed_steps[-1].inputs[0]
    for name in (timed.clock.time, *timed.clock.ids):
        if name not in (schema_of(join_input) or ()) or not all(_keeps_column(step, name) for step in crossed_steps):
            raise UsageError(
                f"with_time({name!r}) after a join needs a column that was read from the input: call with_time() "
                "before join()"
            )
    return _on_top_of(timed.with_inputs((join_input,)), crossed_steps)


def _keeps_column(step: Node, name: str) -> bool:
    """Whether a step is known to pass column ``name`` through unchanged."""
    if isinstance(step, Select):
        return dict(step.columns).get(name, Col(name) if step.keeps else None) == Col(name)
    return isinstance(step, Where | Join) or (isinstance(step, Apply) and step.kind == "filter")


def _with_clock(timed: EventTime) -> Node:
    """Returns the node that adds the event-time columns, parsing the time column first if it is text."""
    if not timed.is_text:
        return Clocked(timed.input, timed.clock)
    name = f"{PARSED} {timed.clock.time}" if timed.is_bounded else PARSED  # saved streams use the bare name
    parsed = Select(timed.input, ((name, _time_of(timed)),), keeps=True)
    return Clocked(parsed, replace(timed.clock, time=name))


def _retimed(timed: EventTime, rows: Node) -> Node:
    """Returns a plan that assigns new event times to an operator's output.

    A row is late if its new time precedes its old time by more than the out-of-orderness bound plus the operator's own
    lag (see :func:`_max_time_lag`).
    """
    clock = timed.clock
    columns = columns_of(rows)
    if clock.ids:
        raise UsageError("distinct(within=...) must come before the first window, join or process(): move it there")
    if columns is None:
        raise UsageError("with_time() after process() needs known columns: pass schema= to process(), or call named()")
    data_columns = [(column.name, Col(column.name)) for column in columns if column.name not in TIMES]
    untimed = InnerSelect(rows, (*data_columns, (_EARLIER_TIME, Col(TIMES[0]))))
    rows = _with_clock(replace(timed, input=untimed, clock=replace(clock, disorder=-1, future=-1, idle=-1)))
    if clock.disorder < 0:
        return Delayed(rows, ((TIMES[1], _NEVER_LATE),), keeps=True, delay=DURATION_MAX)
    delay = clock.disorder + max(map(_max_time_lag, timed_origins(timed.input)))
    watermark = Call("subtract", (Col(_EARLIER_TIME), Lit(delay + 1)))
    return Delayed(rows, ((TIMES[1], watermark),), keeps=True, delay=delay)


def _max_time_lag(origin: Node) -> int:
    """Returns how many microseconds a time column in an operator's output can precede the row's event time.

    For example, ``window_start`` precedes it by the size of the window.
    """
    if isinstance(origin, Keyed):
        return origin.step.reach
    windows = origin.inputs[0] if is_window(origin) else None
    if not isinstance(windows, InWindows):
        return 0
    if windows.step.first_month is not None:
        return windows.step.size * _LONGEST_MONTH
    return windows.step.size + (DAY if windows.step.zone else 0)


def _time_of(plan: EventTime) -> Call:
    """Returns the expression that parses a text time column into a timestamp or a number."""
    text = Col(plan.clock.time)
    if plan.counts:  # parse the finer units as int, because a float would lose digits
        return Call("to_float" if plan.clock.multiply > 1 else "to_int", (text,))
    return Call("parse_timestamp", (text, Lit(plan.format))) if plan.format else Call("to_timestamp", (text,))


def _is_in_order(plan: Node) -> bool:
    """Whether the plan's rows still arrive in the order of their input files."""
    while isinstance(plan, Where | Select | Explode | Apply | Sample | Tokens | EventTime):
        plan = plan.input
    if isinstance(plan, Batches | RowBatches):  # only directly after a scan; elsewhere they read materialized rows
        plan = plan.input
    return isinstance(plan, Table | Scan)

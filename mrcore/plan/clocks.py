"""Gives rows of a plan their event times, where these are needed: before windows, joins by time and ``process()``.

Such rows have the columns :data:`~mrcore.engine.column_names.TIMES`. A row that was read gets them from the clock of
its file. A row that an operator has made takes its time from there, and is never late.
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
JOINS_IN_ORDER = ("inner", "left", "semi", "anti")  # each of whose rows stems from one left row
_LONGEST_MONTH = 32 * DAY  # with a change of the zone's offset


def leave_out_repeats(plan: Node) -> Node:
    """Returns a plan in which events that come again are left out where no window follows, too."""

    def change(node: Node) -> Node:
        if not isinstance(node, EventTime) or not node.clock.ids:
            return node
        return without_times(clocked(node, "distinct"), node.input)

    return rebuild(plan, change)


def without_times(timed: Node, original: Node) -> Node:
    """Returns rows that have times with only the columns of the rows that they were made of."""
    columns = columns_of(original)
    if columns is None:
        from mrcore.engine.functions.window_functions import visible

        return Apply(timed, "map", visible)
    return Select(timed, tuple([(one.name, Col(one.name)) for one in columns if not one.name.startswith(HIDDEN)]))


def clocked(plan: Node, method: str = "window") -> Node:
    """Returns the rows with their times. Errors are those of :func:`timed_branches`."""
    branches = timed_branches(plan, method, with_order=False)
    if len(branches) == 1:
        return branches[0]
    columns = columns_of(plan)
    if columns is None:
        return Union(tuple(branches))
    names = dict.fromkeys([*[column.name for column in columns], *TIMES])
    return Union(tuple([InnerSelect(branch, tuple([(name, Col(name)) for name in names])) for branch in branches]))


def timed_branches(plan: Node, method: str, *, with_order: bool = True) -> list[Node]:
    """Returns the rows with their times, as one plan for each branch of the unions among them.

    Args:
        method: of the API, for messages.
        with_order: rows that an operator has made also have the columns that order them if their times are equal.

    Raises:
        UsageError: they have no times, or do not come in the order of files.
    """
    steps, base = steps_with_times(plan)
    if isinstance(base, Union):
        bases = [one for branch in base.branches for one in timed_branches(branch, method, with_order=with_order)]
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
            f"{method}(): rows have no event time behind {call}(): move it before with_time(), or remove it"
        )
    else:
        raise UsageError(f"{method}() needs an event time: call with_time('column') before it")
    return [_carry_times(rows, steps, with_order=with_order) for rows in bases]


def has_event_time(plan: Node) -> bool:
    """Whether ``with_time()`` was called on the way to some rows."""
    return any(isinstance(node, EventTime | Clocked) for node in walk(plan))


def is_window(node: Node) -> bool:
    """Whether a node has the groups of windows."""
    return isinstance(node, GroupBy) and isinstance(node.input, InWindows | InSessions)


def timed_origins(plan: Node) -> list[Node]:
    """Returns the nodes from which rows have their times, if they have any: clocks, windows and keyed operators."""
    base = steps_with_times(plan)[1]
    if isinstance(base, Union):
        return [origin for branch in base.branches for origin in timed_origins(branch)]
    is_retimed = isinstance(base, EventTime) or (isinstance(base, Clocked) and _is_retimed(base))
    if is_retimed and any(map(is_operator, below := timed_origins(base.inputs[0]))):
        return below
    return [base]


def _is_retimed(clocked_rows: Clocked) -> bool:
    return _EARLIER_TIME in (schema_of(clocked_rows) or ())


def is_event_time(plan: Node, name: str) -> bool:
    """Whether a column is the one of ``with_time()``, under any name. Functions are taken to leave it as it is."""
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
    """Whether a node is a window or a keyed operator, which gives its rows their times."""
    return isinstance(node, Keyed) or is_window(node)


def steps_with_times(plan: Node) -> tuple[list[Node], Node]:
    """Returns the steps that hand times on, the last one first, and the node below them."""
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
    """Returns the steps on top of rows that have times, each changed so that it keeps these."""
    from mrcore.engine.functions.timed_functions import WithTimes

    known = schema_of(rows)
    orders = [name for name in known or () if name.startswith(ORDER) and with_order]
    carried = {name: "int" if known is None else known[name].type for name in (*TIMES, *orders)}
    for step in reversed(steps):
        if isinstance(step, Select) and not step.keeps:
            step = replace(step, columns=tuple((dict(step.columns) | {name: Col(name) for name in carried}).items()))
        elif isinstance(step, Apply):
            step = replace(step, code=WithTimes(step.kind, step.code, carried))
        elif isinstance(step, Join):
            rows = known_only(rows)
            step = replace(step, right=known_only(step.right), maintain_order="left" if with_order else "")
        rows = step.reading((rows, *step.inputs[1:]))
    return rows


def known_only(rows: Node) -> Node:
    """Returns rows of JSON without the keys that no column has, which a stream does not join either."""
    columns = columns_of(rows)
    if columns is None or has_all_columns(rows) or (schema_of(rows) or NO_COLUMNS).inner:
        return rows
    return InnerSelect(rows, tuple([(column.name, Col(column.name)) for column in columns]))


def _with_window_time(groups: Node, *, with_order: bool) -> Node:
    """The row of a window has the last microsecond of it as its time."""
    assert isinstance(groups, GroupBy)
    end = Call("dt.epoch", (Col(BOUNDS[1]), Lit("us")))
    added: dict[str, Expression] = {TIMES[0]: Call("subtract", (end, Lit(1))), TIMES[1]: _NEVER_LATE}
    known = schema_of(groups)
    for number, name in enumerate(groups.by if with_order else ()):
        is_mixed = known is not None and known[name].type == "json"
        added[f"{ORDER} {number:04}"] = Call("json_key", (Col(name),)) if is_mixed else Col(name)
    return Select(groups, tuple(added.items()), keeps=True)


# ---- with_time()


def _with_clocks(timed: EventTime, method: str, *, with_order: bool) -> list[Node]:
    has_watermark = timed.clock.is_ordered or not timed.is_bounded
    if not has_watermark and not with_order:
        return [_with_clock(timed)]
    steps, base = steps_with_times(timed.input)
    if isinstance(base, Union):  # each file has a watermark of its own
        branches = [timed.reading((branch,)) for branch in united_rows(timed.input)]
        return [rows for branch in branches for rows in timed_branches(branch, method, with_order=with_order)]
    if any(map(is_operator, timed_origins(timed.input))):
        return [_retimed(timed, rows) for rows in timed_branches(timed.input, method)]
    if has_watermark and (moved := _below_joins(timed, steps)) is not None:
        return timed_branches(moved, method, with_order=with_order)
    if has_watermark and not _is_in_order(timed.input):
        raise UsageError(
            f"{method}(): lateness is decided per file, so only where(), select(), map() and filter() may come "
            "between reading and with_time(): or write with_time(..., disorder=None), and no row is late"
        )
    return [_with_clock(timed)]


def united_rows(plan: Node) -> list[Node]:
    """Returns a plan for each branch of the union before some steps that hand times on; without one, the plan."""
    steps, base = steps_with_times(plan)
    return [_on_top_of(branch, steps) for branch in base.branches] if isinstance(base, Union) else [plan]


def _on_top_of(rows: Node, steps: Sequence[Node]) -> Node:
    """Like :func:`mrcore.plan.nodes.on_top_of`, for steps among which are joins."""
    for step in reversed(steps):
        rows = step.reading((rows, *step.inputs[1:]))
    return rows


def _below_joins(timed: EventTime, steps: list[Node]) -> Node | None:
    """Returns the same rows with ``with_time()`` before the joins among its steps; None: there is none.

    Raises:
        UsageError: its columns come from a join, or from a step behind one.
    """
    joins = [at for at, step in enumerate(steps) if isinstance(step, Join)]
    if not joins:
        return None
    passed = steps[: joins[-1] + 1]
    below = passed[-1].inputs[0]
    for name in (timed.clock.time, *timed.clock.ids):
        if name not in (schema_of(below) or ()) or not all(_keeps_column(step, name) for step in passed):
            raise UsageError(f"with_time({name!r}) behind a join needs a column that was read: call it before join()")
    return _on_top_of(timed.reading((below,)), passed)


def _keeps_column(step: Node, name: str) -> bool:
    if isinstance(step, Select):
        return dict(step.columns).get(name, Col(name) if step.keeps else None) == Col(name)
    return isinstance(step, Where | Join) or (isinstance(step, Apply) and step.kind == "filter")


def _with_clock(timed: EventTime) -> Node:
    if not timed.is_text:
        return Clocked(timed.input, timed.clock)
    name = f"{PARSED} {timed.clock.time}" if timed.is_bounded else PARSED  # which stored streams have
    parsed = Select(timed.input, ((name, _time_of(timed)),), keeps=True)
    return Clocked(parsed, replace(timed.clock, time=name))


def _retimed(timed: EventTime, rows: Node) -> Node:
    """Gives new times to the rows of an operator. One is late if it goes back further than the operator can explain."""
    clock = timed.clock
    columns = columns_of(rows)
    if clock.ids:
        raise UsageError("distinct(within=...) must come before the first window, join or process(): move it there")
    if columns is None:
        raise UsageError("with_time() behind process() needs known columns: pass schema= to it, or call named()")
    kept = [(column.name, Col(column.name)) for column in columns if column.name not in TIMES]
    untimed = InnerSelect(rows, (*kept, (_EARLIER_TIME, Col(TIMES[0]))))
    rows = _with_clock(replace(timed, input=untimed, clock=replace(clock, disorder=-1, future=-1, idle=-1)))
    if clock.disorder < 0:
        return Delayed(rows, ((TIMES[1], _NEVER_LATE),), keeps=True, delay=DURATION_MAX)
    delay = clock.disorder + max(map(_reach_of, timed_origins(timed.input)))
    watermark = Call("subtract", (Col(_EARLIER_TIME), Lit(delay + 1)))
    return Delayed(rows, ((TIMES[1], watermark),), keeps=True, delay=delay)


def _reach_of(origin: Node) -> int:
    """Returns by how much the columns of an operator's row can be earlier than the row: as ``window_start`` is."""
    if isinstance(origin, Keyed):
        return origin.step.reach
    windows = origin.inputs[0] if is_window(origin) else None
    if not isinstance(windows, InWindows):
        return 0
    if windows.step.first_month is not None:
        return windows.step.size * _LONGEST_MONTH
    return windows.step.size + (DAY if windows.step.zone else 0)


def _time_of(plan: EventTime) -> Call:
    """Returns the timestamp or the number in the text of a column."""
    text = Col(plan.clock.time)
    if plan.counts:  # a float does not have all digits of the finer units
        return Call("to_float" if plan.clock.multiply > 1 else "to_int", (text,))
    return Call("parse_timestamp", (text, Lit(plan.format))) if plan.format else Call("to_timestamp", (text,))


def _is_in_order(plan: Node) -> bool:
    while isinstance(plan, Where | Select | Explode | Apply | Sample | Tokens | EventTime):
        plan = plan.input
    if isinstance(plan, Batches | RowBatches):  # behind other steps, they read what a stage has left
        plan = plan.input
    return isinstance(plan, Table | Scan)

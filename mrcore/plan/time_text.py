"""Shows the steps of a plan that are about event time, with all arguments that decide which rows come out."""

from __future__ import annotations

from mrcore.engine.expr.expressions import Call, Lit, columns_in
from mrcore.engine.row_spec import HIDDEN
from mrcore.formats.row_form import Csv
from mrcore.plan.nodes import Select
from mrcore.plan.time_nodes import (
    Changes,
    Clocked,
    EventTime,
    FollowedTable,
    InSessions,
    InWindows,
    LateForDays,
    LateForSessions,
)
from mrcore.windowing.times import UNITS, show_duration

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.row_spec import Clock

TimeNode = Changes | EventTime | Clocked | InWindows | InSessions | LateForDays | LateForSessions
_DISORDER, _FUTURE = 5 * UNITS["s"], UNITS["h"]  # what with_time() takes if the user says nothing
_LATER_OPTIONS = (
    "fills", "skip_lines", "escape", "comment", "lazy_quotes", "skip_spaces", "decimal", "thousands", "drop_empty_rows"
)  # fmt: skip
_NUMBERS = {(1_000_000, 1): "s", (1000, 1): "ms", (1, 1000): "ns"}


def show_given(table: FollowedTable) -> str:
    """Returns the arguments that say what the files of a stream are like, if they are not the usual ones."""
    shown = f", types={dict(table.given)}" if table.given else ""
    if isinstance(table.form, Csv):
        usual = Csv()
        for name in ("delimiter", "quote", "names", "nulls", "encoding", *_LATER_OPTIONS):
            if (value := getattr(table.form, name)) != getattr(usual, name) and name not in table.form.detected:
                shown += f", {'header' if name == 'names' else name}={value!r}"
    return shown


def show_time(node: TimeNode) -> str:
    """Returns the calls that made a node."""
    if isinstance(node, Changes):
        return "changes()"
    if isinstance(node, EventTime | Clocked):
        clock = node.clock if isinstance(node, EventTime) else node.step
        name = clock.time
        form: object = node.format if isinstance(node, EventTime) else ""
        if name.startswith(HIDDEN) and isinstance(node.input, Select):
            parsed = dict(node.input.columns)[name]
            (name,) = columns_in(parsed)
            stated = parsed.arguments[-1] if isinstance(parsed, Call) else None
            form = stated.value if isinstance(stated, Lit) else ""
        return f"with_time({name!r}{f', format={form!r}' * bool(form)}{_show_clock(clock)}){_show_ids(clock)}"
    if isinstance(node, InWindows):
        return f"window({node.shown}{_show_late(node.step.grace, node.step.early)})"
    if isinstance(node, LateForDays):
        return f"window({node.shown}{_show_late(node.step.windows.grace, 0)}).late()"
    when = _show_late(node.grace, node.early if isinstance(node, InSessions) else 0)
    late = f".group_by({', '.join(map(repr, node.by))}).late()" if isinstance(node, LateForSessions) else ""
    return f"window(Sessions(gap={show_duration(node.gap)!r}){when}){late}"


def _show_clock(clock: Clock) -> str:
    unit = _NUMBERS.get((clock.multiply, clock.divide))
    shown = f", unit={unit!r}" if unit else ""
    if clock.disorder != _DISORDER:
        shown += f", disorder={None if clock.disorder < 0 else show_duration(clock.disorder)!r}"
    if clock.disorder >= 0 and clock.future != _FUTURE:
        shown += f", future={None if clock.future < 0 else show_duration(clock.future)!r}"
    return shown


def _show_late(grace: int, early: int) -> str:
    shown = f", grace={show_duration(grace)!r}" if grace else ""
    return shown + (f", early={show_duration(early)!r}" if early else "")


def _show_ids(clock: Clock) -> str:
    ids = ", ".join(map(repr, clock.ids))
    return f".distinct({ids}, within={show_duration(clock.within)!r})" if ids else ""

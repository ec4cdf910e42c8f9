"""What the user is told about rows that are in no window, and the error of a ``with_time`` that reads no time."""

from __future__ import annotations

from mrcore.base.findings import Finding, Kind, example_of, report
from mrcore.errors import InputError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.kernels.streaming.windows import Clock
    from mrcore.kernels.values.columns import Columns

PARSED = "\0parsed"
"""Begins the name of the hidden column with the times of a text column. Of bounded input, its name follows."""
_TIMED = "timed"
_UNTIMED = "untimed"
LATE = Kind(
    "rows_late",
    "rows that arrived too late for their windows",
    "with_time(..., disorder=) sets the out-of-orderness bound, and None accepts all rows",
)
LATE_FOR_OPERATORS = "rows that arrived too late for process(), a join or a window"
UNTIMED = Kind("rows_untimed", "rows left out, because their with_time() column is null or not a time")


def left_out_of_windows(counters: Mapping[str, int], *, has_keyed: bool = False) -> list[Finding]:
    """Returns what the user is told about the rows that the counters say are in no window, or no keyed operator."""
    late = Kind(LATE.counter, LATE_FOR_OPERATORS, LATE.advice) if has_keyed else LATE
    return [Finding(kind, counters[kind.counter]) for kind in (late, UNTIMED) if counters.get(kind.counter)]


def report_timed(column: str) -> None:
    """Tells the driver that a clock has read a time in its column."""
    report(Kind(_TIMED, column, is_told=False), 0)


def report_untimed(column: str, example: Callable[[], str]) -> None:
    """Tells the driver that a clock has met a row without a time. The example is empty if the value is null."""
    report(Kind(_UNTIMED, column, is_told=False), 0, example)


def run_clock(clock: Clock, columns: Columns, name: str, index: int) -> Columns:
    """Runs a native clock on a batch, and tells the driver what it has met in the column of this name and index."""
    before = clock.left_out
    made = clock.run(columns)
    if clock.left_out - before < columns.rows:
        report_timed(name)
    elif columns.rows:
        report_untimed(name, lambda: next((example_of(one) for one in columns.values(index) if one is not None), ""))
    return made


def check_times(findings: Sequence[Finding]) -> None:
    """Checks that each clock of a job has read a time, if it has met a row.

    Raises:
        InputError: one has not.
    """
    timed = [one.kind.what for one in findings if one.kind.counter == _TIMED]
    for one in findings:
        if one.kind.counter == _UNTIMED and one.kind.what not in timed:
            name = one.kind.what.removeprefix(f"{PARSED} ")
            raise InputError(f"with_time({name!r}) found no valid time in any row: {_why(name, one.example, findings)}")


def _why(name: str, example: str, findings: Sequence[Finding]) -> str:
    from mrcore.engine.expr.conversions import is_of_times
    from mrcore.formats.schemas.time_formats import choice_of_orders, orders_of

    example = next((one.example for one in findings if is_of_times(one.kind, name)), example)
    if not example:
        return "the column is always empty: choose another one"
    if example[0] not in "\"'":
        return f"the first value is {example}: give its unit, as in unit='ms'"
    text = example[1:].partition(example[0])[0]
    if orders := orders_of(text):
        remedy = choice_of_orders(text, orders, "format='ORDER'")
    elif text.isdigit() and len(text) in (9, 10, 13, 16, 19):
        remedy = f"unit={ {13: 'ms', 16: 'us', 19: 'ns'}.get(len(text), 's')!r} if it counts from 1970"
    else:
        remedy = "its strptime format, as in format='%d/%m/%Y %H:%M'"
    return f"the first value is {example}: write {remedy}"

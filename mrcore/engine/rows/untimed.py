"""Warnings about rows that belong to no window, and the error for a ``with_time`` column without any valid time."""

from __future__ import annotations

from mrcore.base.findings import Finding, Kind, example_of, report
from mrcore.errors import InputError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.kernels.streaming.windows import Clock
    from mrcore.kernels.values.columns import Columns

PARSED = "\0parsed"
"""The name prefix of the hidden column with the times parsed from a text column.

For bounded input, the text column's name follows the prefix.
"""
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
    """Returns the warnings for the late rows and the rows without an event time that ``counters`` records.

    Args:
        has_keyed: whether the job has keyed operators, for which rows can also be late.
    """
    late = Kind(LATE.counter, LATE_FOR_OPERATORS, LATE.advice) if has_keyed else LATE
    return [Finding(kind, counters[kind.counter]) for kind in (late, UNTIMED) if counters.get(kind.counter)]


def report_timed(column: str) -> None:
    """Reports to the driver that the event time column had at least one valid time."""
    report(Kind(_TIMED, column, is_told=False), 0)


def report_untimed(column: str, example: Callable[[], str]) -> None:
    """Reports to the driver that a row had no valid event time. ``example`` returns its value, or "" for null."""
    report(Kind(_UNTIMED, column, is_told=False), 0, example)


def run_clock(clock: Clock, columns: Columns, name: str, index: int) -> Columns:
    """Assigns event times to a batch, and reports to the driver whether any row had a valid time.

    Args:
        name, index: the name and index of the event time column.
    """
    left_out_before = clock.left_out
    timed_batch = clock.run(columns)
    if clock.left_out - left_out_before < columns.rows:
        report_timed(name)
    elif columns.rows:
        report_untimed(
            name, lambda: next((example_of(value) for value in columns.values(index) if value is not None), "")
        )
    return timed_batch


def check_times(findings: Sequence[Finding]) -> None:
    """Checks that each ``with_time`` of a job that received rows found at least one valid time.

    Raises:
        InputError: a ``with_time`` column had no valid time in any row.
    """
    timed_columns = [finding.kind.what for finding in findings if finding.kind.counter == _TIMED]
    for finding in findings:
        if finding.kind.counter == _UNTIMED and finding.kind.what not in timed_columns:
            name = finding.kind.what.removeprefix(f"{PARSED} ")
            raise InputError(
                f"with_time({name!r}) found no valid time in any row: "
                f"{_explain_invalid_times(name, finding.example, findings)}"
            )


def _explain_invalid_times(name: str, example: str, findings: Sequence[Finding]) -> str:
    """Returns why column ``name`` has no valid time and how to fix that, judging by an example value."""
    from mrcore.engine.expr.conversions import is_time_parse_failure
    from mrcore.formats.schemas.time_formats import choice_of_orders, orders_of

    example = next((finding.example for finding in findings if is_time_parse_failure(finding.kind, name)), example)
    if not example:
        return "the column is always empty: choose another one"
    # An unquoted example is a number.
    if example[0] not in "\"'":
        return f"the first value is {example}: give its unit, as in unit='ms'"
    text = example[1:].partition(example[0])[0]
    if orders := orders_of(text):
        remedy = choice_of_orders(text, orders, "format='ORDER'")
    elif text.isdigit() and len(text) in (9, 10, 13, 16, 19):
        unit = {13: "ms", 16: "us", 19: "ns"}.get(len(text), "s")
        remedy = f"unit={unit!r} if it counts from 1970"
    else:
        remedy = "its strptime format, as in format='%d/%m/%Y %H:%M'"
    return f"the first value is {example}: write {remedy}"

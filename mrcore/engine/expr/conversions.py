"""Conversions that give null for some values: what the user is told of these, by native code and by functions alike."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.base.findings import Kind, example_of, report
from mrcore.kernels.values.value import read_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_NOT_CONVERTED = "values_not_converted"
_NO_TIMES = "are not dates or times"
_ADVICE = "give their format, as in format='%d/%m/%Y %H:%M'; format='DMY' or 'MDY' gives only the order"
_TIME = (_NOT_CONVERTED, f"{_NO_TIMES} became null", _ADVICE)
_RANGE_CHECKS = ("math.narrow", "math.in_range")
_FAILURES = {
    "to_int": (_NOT_CONVERTED, "are not ints became null", ""),
    "to_float": (_NOT_CONVERTED, "are not numbers became null", ""),
    "to_text": (_NOT_CONVERTED, "are not UTF-8 became null", ""),
    "extract": ("values_not_matched", "do not match {} became null", ""),
    **dict.fromkeys(("to_date", "to_timestamp", "year", "month", "day", "hour", "minute", "second"), _TIME),
    **dict.fromkeys(
        ("parse_date", "parse_timestamp"), (_NOT_CONVERTED, _NO_TIMES + " in the format {} became null", "")
    ),
    "math.narrow": (_NOT_CONVERTED, "are not in the range {} to {} became null", "cast to a wider type"),
    # A cast that uses this one takes the original value in place of the null.
    "math.in_range": (
        "values_out_of_range",
        "are not in the range {} to {} are kept as 64-bit ints",
        "cast(..., strict=True) fails on them, and cast(..., narrow=True) makes them null",
    ),
}
CONVERSIONS = frozenset(_FAILURES)
"""The operations that give null for some values of their first argument."""


def failures_of(operation: str, shown: Sequence[str]) -> Kind:
    """Returns the kind of finding for the values that one of the :data:`CONVERSIONS` makes null.

    Args:
        shown: its arguments, as a user may have written them.
    """
    counter, what, advice = _FAILURES[operation]
    return Kind(counter, f"values of {shown[0]} that {what.format(*shown[1:])}", advice)


def failures_of_group(name: str, kind: str) -> Kind:
    """Returns the kind of finding for the texts of a group of ``extract()`` that are not of its type."""
    if kind.startswith(("date", "timestamp")):
        advice = f"give their format, as in types={{{name!r}: '{kind.partition('(')[0]}(%d/%m/%Y)'}}"
        return Kind(_NOT_CONVERTED, f"values of {name} that {_NO_TIMES} became null", advice)
    return Kind(_NOT_CONVERTED, f"values of {name} that are not of type {kind} became null")


def unmatched_lines(step: str) -> Kind:
    """Returns the kind of finding for the lines that a step of ``extract()`` leaves out."""
    return Kind("lines_not_matched", f"lines that do not match {step} are dropped")


def is_of_times(kind: Kind, name: str) -> bool:
    """Whether findings are values of a column that are no times."""
    return kind.what.startswith(f"values of {name if name.isidentifier() else repr(name)} that {_NO_TIMES}")


def may_fail_on(operation: str, kind: str) -> bool:
    """Whether an operation is a conversion that can give null for values of a type."""
    if operation == "to_text":
        return kind == "binary"
    if operation in _RANGE_CHECKS:
        return True
    return operation in CONVERSIONS and (kind == "string" or (operation, kind) == ("to_int", "float"))


def report_failures(kind: Kind, count: int, first: object, row: object = None) -> None:
    """Reports so many values and the first of them; ``row`` as of :func:`mrcore.base.findings.report`."""
    report(kind, count, lambda: example_of(first), row)


def parser_of(kind: str) -> Callable[[Any, str], Any]:
    """Returns the function that reads a ``date`` or ``timestamp`` from a value in a format."""
    wanted = "day" if kind == "date" else kind

    def parse(value: Any, form: str) -> Any:
        if isinstance(value, datetime.date):  # in rows whose types nobody knows
            value = value.isoformat()
            form = ""
        return read_time(wanted, str(value).encode(errors="replace"), form.encode())

    return parse

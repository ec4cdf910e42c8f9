"""Warnings about values that a conversion turns into null, shared by the native and the Python evaluator."""

from __future__ import annotations

import datetime
from typing import Any

from mrcore.base.findings import Kind, example_of, report
from mrcore.kernels.values.value import read_clamped_time, read_time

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
    **dict.fromkeys(("clamped_date", "clamped_timestamp"), _TIME),
    **dict.fromkeys(
        ("parse_date", "parse_timestamp"), (_NOT_CONVERTED, _NO_TIMES + " in the format {} became null", "")
    ),
    "math.narrow": (_NOT_CONVERTED, "are not in the range {} to {} became null", "cast to a wider type"),
    # A cast that uses this check substitutes the original value for the null.
    "math.in_range": (
        "values_out_of_range",
        "are not in the range {} to {} are kept as 64-bit ints",
        "cast(..., strict=True) fails on them, and cast(..., narrow=True) makes them null",
    ),
}
CONVERSIONS = frozenset(_FAILURES)
"""The operations that give null for some values of their first argument."""


def failures_of(operation: str, argument_texts: Sequence[str]) -> Kind:
    """Returns the warning category for values that one of the :data:`CONVERSIONS` turns into null.

    Args:
        argument_texts: the arguments of the conversion, formatted for the user.
    """
    counter, template, advice = _FAILURES[operation]
    return Kind(counter, f"values of {argument_texts[0]} that {template.format(*argument_texts[1:])}", advice)


def failures_of_group(name: str, kind: str) -> Kind:
    """Returns the warning category for ``extract()`` captures that do not parse as their group's type."""
    if kind.startswith(("date", "timestamp")):
        advice = f"give their format, as in types={{{name!r}: '{kind.partition('(')[0]}(%d/%m/%Y)'}}"
        return Kind(_NOT_CONVERTED, f"values of {name} that {_NO_TIMES} became null", advice)
    return Kind(_NOT_CONVERTED, f"values of {name} that are not of type {kind} became null")


def unmatched_lines(step: str) -> Kind:
    """Returns the warning category for lines that an ``extract()`` step drops because they do not match."""
    return Kind("lines_not_matched", f"lines that do not match {step} are dropped")


def is_time_parse_failure(kind: Kind, name: str) -> bool:
    """Whether a warning category is about values of column ``name`` that do not parse as dates or times."""
    return kind.what.startswith(f"values of {name if name.isidentifier() else repr(name)} that {_NO_TIMES}")


def may_fail_on(operation: str, kind: str) -> bool:
    """Whether an operation is a conversion that can give null for values of a type."""
    if operation == "to_text":
        return kind == "binary"
    if operation in _RANGE_CHECKS:
        return True
    return operation in CONVERSIONS and (kind == "string" or (operation, kind) == ("to_int", "float"))


def report_failures(kind: Kind, count: int, first: object, row: object = None) -> None:
    """Reports ``count`` failed conversions, with the first value as the example.

    For ``row``, see :func:`mrcore.base.findings.report`.
    """
    report(kind, count, lambda: example_of(first), row)


def parser_of(kind: str, *, clamps: bool = False) -> Callable[[Any, str], Any]:
    """Returns a function ``(value, format)`` that parses a ``date`` or a ``timestamp``.

    Args:
        clamps: ``infinity`` and times that are out of range give the first or the last value of the type.
    """
    read = read_clamped_time if clamps else read_time
    read_type = "day" if kind == "date" else kind

    def parse(value: Any, form: str) -> Any:
        if isinstance(value, datetime.date):  # possible in untyped rows
            value = value.isoformat()
            form = ""
        return read(read_type, str(value).encode(errors="replace"), form.encode())

    return parse

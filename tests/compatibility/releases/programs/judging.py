"""Decides whether the answer of a program is the one that DuckDB gives. Columns are matched by their position."""

import math
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal

RELATIVE_TOLERANCE = 1e-9
ABSOLUTE_TOLERANCE = 1e-9  # for differences that should be zero
MARKERS = {"", "NA", "."}
TIME_FORMATS = ["%m/%d/%Y", "%m/%d/%Y %H:%M:%S", "%d.%m.%Y", "%Y/%m/%d", "%Y/%m/%d %H:%M", "%b %d %Y"]


def fault_of(answer, expected):
    """Returns how an answer differs from the expected rows, or None if it is right.

    Args:
        answer: has ``error``, or ``columns`` and ``rows``. Its ``ordered`` and ``text`` are the arguments of
            ``catalog.pairing.program``.
    """
    if "error" in answer:
        return answer["error"]
    if len(answer["rows"]) != len(expected):
        return f"{len(answer['rows'])} rows, not {len(expected)}"
    if len(answer["columns"]) != len(expected[0]):
        return f"the columns {answer['columns']}, not {len(expected[0])} columns"
    expected = [comparable(row) for row in expected]
    rows = [comparable(row) for row in answer["rows"]]
    for position, column in enumerate(answer["columns"]):
        if answer["text"] == "*" or column in answer["text"]:
            example = next((row[position] for row in expected if row[position] not in (None, [])), None)
            for row in rows:
                row[position] = meaning_of(row[position], example)
    if not answer["ordered"]:
        rows.sort(key=sort_key)
        expected.sort(key=sort_key)
    for number, (row, right_row) in enumerate(zip(rows, expected, strict=True), 1):
        for column, value, right_value in zip(answer["columns"], row, right_row, strict=True):
            if not is_same(value, right_value):
                return f"row {number} has {column!r} = {value!r}, not {right_value!r}"
    return None


def comparable(value):
    """Returns a value with lists for tuples, floats for decimals, and naive times in UTC for dates and times."""
    if isinstance(value, list | tuple):
        return [comparable(element) for element in value]
    if isinstance(value, Decimal):
        return float(value)
    if isinstance(value, datetime):
        return value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value
    if isinstance(value, date):
        return datetime.combine(value, time())
    return value


def meaning_of(value, example):
    """Returns what the text of a file stands for, in a column of values like the example. Other values stay."""
    if isinstance(value, list) and isinstance(example, list):
        element_example = next((element for element in example if element is not None), None)
        return [meaning_of(element, element_example) for element in value]
    if not isinstance(value, str):
        return value
    if value in MARKERS:
        return None
    if isinstance(example, int | float):
        for number_type in int, float:
            with suppress(ValueError):
                return number_type(value)
    if isinstance(example, datetime):
        with suppress(ValueError):
            return comparable(datetime.fromisoformat(value))
        for time_format in TIME_FORMATS:
            with suppress(ValueError):
                return datetime.strptime(value, time_format)
    return value


def sort_key(value):
    """Orders values of any types, so that an error of rounding does not change the order."""
    if isinstance(value, list):
        return "list", [sort_key(element) for element in value]
    if isinstance(value, float) and not math.isfinite(value):
        return "not finite", str(value)
    if isinstance(value, int | float):
        return "number", round(value, 6)
    return type(value).__name__, str(value)


def is_same(value, right_value):
    if isinstance(value, list) and isinstance(right_value, list):
        return len(value) == len(right_value) and all(map(is_same, value, right_value))
    if isinstance(value, int | float) and isinstance(right_value, float):
        return math.isclose(value, right_value, rel_tol=RELATIVE_TOLERANCE, abs_tol=ABSOLUTE_TOLERANCE)
    return value == right_value

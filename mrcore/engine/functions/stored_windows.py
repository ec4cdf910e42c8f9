"""The window functions that pickled plans of mrcore 0.10.0 refer to. Only jobs queued by that version call them.

Such a plan groups the output of ``_pair`` in Python, and joins the output of ``_results`` back to the rows.
"""

from __future__ import annotations

import collections
import functools
import itertools
import math
import operator
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    Member = tuple[int, Any, int | None]  # the position of a row, its value, and how many rows have that value


def _pair(keys: tuple[str, ...], names: tuple[str, ...], row: dict[str, Any]) -> tuple[str, tuple[Any, ...]]:
    """Returns a row's partition key, as text, and its values in the columns ``names``."""
    # Adding 0.0 turns -0.0 into 0.0.
    key = [row[name] + 0.0 if type(row[name]) is float else row[name] for name in keys]
    return repr(key), tuple([row.get(name) for name in names])


def _results(method: str, setting: Any, group: tuple[str, Iterable[Member]]) -> Iterator[tuple[int, Any]]:
    """Applies the window function ``method`` to one partition, and yields ``(position, result)`` for each row."""
    if method == "rank":
        return _ranks(setting, group[1])
    members, copies = itertools.tee(group[1])
    values = (value for _, value, _ in copies)
    kind, _, name = method.partition("_")
    results: Iterable[Any]
    if kind == "shift":
        results = itertools.chain(itertools.repeat(None, setting), values)
    elif kind == "forward":
        results = itertools.accumulate(values, lambda last, value: last if value is None else value)
    else:
        results = _rolling(name, setting, values) if kind == "rolling" else _cumulative(name, values)
    return ((position, result) for (position, _, _), result in zip(members, results, strict=False))


def _cumulative(name: str, values: Iterable[Any]) -> Iterator[Any]:
    """Yields the running count, sum, minimum or maximum. Except for the count, a null input gives null."""
    count = 0
    total = None
    for value in values:
        count += value is not None
        if value is not None and name != "count":
            total = value if count == 1 else _reduced(name, [total, value])
        if name == "count":
            yield count
        else:
            yield None if value is None else total


def _rolling(name: str, setting: tuple[int, int], values: Iterable[Any]) -> Iterator[Any]:
    """Yields the sum, mean, minimum or maximum of a sliding frame, or null if it has too few non-null values."""
    size, min_count = setting
    recent: collections.deque[Any] = collections.deque(maxlen=size)
    for newest in values:
        recent.append(newest)
        frame = [value for value in recent if value is not None]
        if len(frame) < min_count:
            yield None
        elif any(value != value for value in frame):
            yield math.nan
        else:
            yield float(_reduced("sum", frame)) / len(frame) if name == "mean" else _reduced(name, frame)


def _reduced(name: str, values: list[Any]) -> Any:
    """Returns the sum, minimum or maximum of the values. The latter two ignore NaN unless all values are NaN."""
    if name == "sum":
        return functools.reduce(operator.add, values)  # sum() rounds differently across Python versions
    return (min if name == "min" else max)([value for value in values if value == value], default=math.nan)


def _ranks(method: str, members: Iterable[Member]) -> Iterator[tuple[int, Any]]:
    """Yields ``(position, rank)`` for rows sorted by value. A null has no rank."""
    ranks = {"ordinal": 0, "min": 0, "dense": 0}
    last = None
    for position, value, ties in members:
        if value is None:
            yield position, None
            continue
        ranks["ordinal"] += 1
        if value != last and (value == value or last == last):  # NaN equals itself
            last = value
            ranks["min"] = ranks["ordinal"]
            ranks["dense"] += 1
        if ties is None:
            yield position, ranks[method]
        else:
            yield position, ranks["min"] + (ties - 1 if method == "max" else (ties - 1) / 2)

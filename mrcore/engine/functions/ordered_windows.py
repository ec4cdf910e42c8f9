"""Window functions that depend on the order of rows, such as ``shift`` and ``rank``, around a shuffle by their keys."""

from __future__ import annotations

import collections
import datetime
import functools
import math
import operator
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


def partition_pair(keys: tuple[str, ...], names: tuple[str, ...], row: dict[str, Any]) -> tuple[str, tuple[Any, ...]]:
    """Returns the key of a row's partition, and the columns ``names``: its position, its value, and its ties."""
    key = [row[name] + 0.0 if type(row[name]) is float else row[name] for name in keys]  # there is one zero
    return repr(key), tuple([row.get(name) for name in names])


def ordered_results(method: str, setting: Any, group: tuple[str, Iterable[Any]]) -> Iterator[tuple[int, Any]]:
    """Yields the position and the result of each row of a group, in one pass."""
    kind, _, name = method.partition("_")
    step = {"shift": _Shift, "cum": _Cumulative, "forward": _Fill, "rolling": _Rolling, "rank": _Rank}[kind]
    take = step(name, setting).take
    for number, value, ties in group[1]:
        yield number, take(value, ties)


def _extreme(name: str, values: Iterable[Any]) -> Any:
    """Returns the ``min`` or the ``max``; NaN only if there is no other value."""
    return (min if name == "min" else max)([one for one in values if one == one], default=math.nan)


class _Step:
    """Takes the values of a group in their order."""

    def __init__(self, name: str, setting: Any) -> None:
        self.name, self.setting, self.count = name, setting, 0
        self.last: Any = None
        self.recent = collections.deque[Any]()

    def take(self, value: Any, ties: int | None) -> Any:
        raise NotImplementedError


class _Shift(_Step):
    def take(self, value: Any, ties: int | None) -> Any:
        self.recent.append(value)
        return self.recent.popleft() if len(self.recent) > self.setting else None


class _Fill(_Step):
    def take(self, value: Any, ties: int | None) -> Any:
        self.last = self.last if value is None else value
        return self.last


class _Cumulative(_Step):
    def take(self, value: Any, ties: int | None) -> Any:
        self.count += value is not None
        if self.name == "count" or value is None:
            return self.count if self.name == "count" else None
        if self.count > 1:
            value = self.last + value if self.name == "sum" else _extreme(self.name, (self.last, value))
        self.last = value
        return value


class _Rolling(_Step):
    def take(self, value: Any, ties: int | None) -> Any:
        size, least = self.setting
        self.recent.append(value)
        if len(self.recent) > size:
            self.recent.popleft()
        if len(values := [one for one in self.recent if one is not None]) < least:
            return None
        if self.name in ("min", "max"):
            return math.nan if any(one != one for one in values) else _extreme(self.name, values)
        total = functools.reduce(operator.add, values)  # sum() rounds differently from one Python to the next
        if self.name == "sum":
            return total
        return (total if isinstance(total, datetime.timedelta) else float(total)) / len(values)


class _Rank(_Step):
    first = distinct = 0  # the position at which the last value began, and the values so far

    def take(self, value: Any, ties: int | None) -> Any:
        if value is None:
            return None
        self.count += 1
        if value != self.last and (value == value or self.last == self.last):
            self.last, self.first, self.distinct = value, self.count, self.distinct + 1
        if ties is not None:
            return self.first + ties - 1 if self.setting == "max" else self.first + (ties - 1) / 2
        return {"ordinal": self.count, "min": self.first, "dense": self.distinct}[self.setting]

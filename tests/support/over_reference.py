"""What window functions and as-of joins mean, on lists of dicts.

The classes are those with which mrcore 0.10.0 computed its functions, so they also say which bits a float sum has.
"""

import collections
import functools
import math
import operator
from fractions import Fraction

from mrcore.engine.analytic.steps import Over

ROUNDED_ROWS_MAX = 10_000


def apply_step(step, rows, right_rows=()):
    """Returns the rows that an ``Over`` or a ``SingleJoin`` makes."""
    results = [{name: row[name] for name in step.kept} for row in rows]
    if isinstance(step, Over):
        for function in step.functions:
            for positions in _partitions(rows, step.partition_by).values():
                for position, value in _apply_function(function, rows, positions):
                    results[position][function.name] = value
        return results
    partitions = _partitions(right_rows, step.right_by)
    for row, result in zip(rows, results, strict=True):
        candidates = [right_rows[position] for position in partitions.get(_key(row, step.partition_by), ())]
        partner = next(iter(candidates), None) if step.asof is None else _closest(step.asof, row, candidates)
        result.update({new: None if partner is None else partner[old] for new, old in step.taken})
    return results


def _comparable(value):
    """NaN is the largest float, and equals itself."""
    return (1, 0) if value != value else (0, value)


def _key(row, names):
    return tuple([repr(row[name] + 0.0 if type(row[name]) is float else row[name]) for name in names])


def _partitions(rows, names):
    partitions = {}
    for position, row in enumerate(rows):
        partitions.setdefault(_key(row, names), []).append(position)
    return partitions


def _sorted(rows, positions, order):
    for key in reversed(order):
        nulls = [position for position in positions if rows[position][key.column] is None]
        others = [position for position in positions if rows[position][key.column] is not None]
        others.sort(key=lambda position, key=key: _comparable(rows[position][key.column]), reverse=key.descends)
        positions = others + nulls if key.nulls_last else nulls + others
    return positions


def _apply_function(function, rows, positions):
    """Returns pairs of a position and its result, for one partition."""
    positions = _sorted(rows, positions, function.order)[:: -1 if function.is_reversed else 1]
    values = [rows[position][function.argument] if function.argument else 1 for position in positions]
    kind, _, name = function.function.partition("_")
    if name in ("sum", "mean"):
        values = [value + 0.0 if type(value) is float else value for value in values]  # which turns -0.0 into 0.0
    if kind in ("first", "len"):
        return [(position, values[0] if kind == "first" else len(values)) for position in positions]
    if function.times:
        members = [rows[position] for position in positions]
        return [(position, _of_time_frame(function, rows[position], members)) for position in positions]
    ties = collections.Counter(map(_comparable, values))
    step = {"shift": _Shift, "cum": _Cumulative, "fill": _Fill, "rolling": _Rolling, "rank": _Rank}[kind]
    take = step(name, function).take
    return zip(positions, [take(value, ties[_comparable(value)]) for value in values], strict=True)


def _extreme(name, values):
    """Returns the ``min`` or the ``max``; NaN only if there is no other value."""
    return (min if name == "min" else max)([value for value in values if value == value], default=math.nan)


def _of_frame(name, values, min_count, *, is_exact):
    values = [value for value in values if value is not None]
    if name == "count":
        return len(values)
    if len(values) < min_count or (not values and name != "sum"):
        return None
    if name in ("min", "max"):
        return math.nan if any(value != value for value in values) else _extreme(name, values)
    if is_exact and any(type(value) is float for value in values):
        if not all(map(math.isfinite, values)):
            return sum(value for value in values if not math.isfinite(value))
        return float(sum(map(Fraction, values)) / (len(values) if name == "mean" else 1))
    total = functools.reduce(operator.add, values or [0])  # sum() rounds differently from one Python to the next
    return total if name == "sum" else float(total) / len(values)


def _of_time_frame(function, row, members):
    end = row[function.times]
    if end is None:
        return None
    start = row[function.frame_starts] if function.frame_starts else end - function.size
    is_after_start = operator.le if function.closed in ("left", "both") else operator.lt
    is_before_end = operator.le if function.closed in ("right", "both") else operator.lt
    timed = [(member[function.times], member[function.argument]) for member in members]
    timed = [(time, value) for time, value in timed if time is not None]
    values = [value for time, value in timed if is_after_start(start, time) and is_before_end(time, end)]
    return _of_frame(function.function.partition("_")[2], values, function.min_count, is_exact=True)


class _Step:
    """Takes the values of a partition in their order, each with the number of those that equal it."""

    def __init__(self, name, function):
        self.name = name
        self.function = function
        self.count = 0
        self.last = None
        self.recent = collections.deque()


class _Shift(_Step):
    def take(self, value, ties):
        self.recent.append(value)
        return self.recent.popleft() if len(self.recent) > self.function.size else None


class _Fill(_Step):
    def take(self, value, ties):
        self.last = self.last if value is None else value
        return self.last


class _Cumulative(_Step):
    def take(self, value, ties):
        self.count += value is not None
        if self.name == "count" or value is None:
            return self.count if self.name == "count" else None
        if self.count > 1:
            value = self.last + value if self.name == "sum" else _extreme(self.name, (self.last, value))
        self.last = value
        return value


class _Rolling(_Step):
    def take(self, value, ties):
        self.recent.append(value)
        if len(self.recent) > self.function.size:
            self.recent.popleft()
        is_exact = self.function.size > ROUNDED_ROWS_MAX
        return _of_frame(self.name, self.recent, self.function.min_count, is_exact=is_exact)


class _Rank(_Step):
    # the position at which the last value began, and the values so far
    first = 0
    distinct = 0

    def take(self, value, ties):
        if value is None:
            return None
        self.count += 1
        if value != self.last and (value == value or self.last == self.last):
            self.last = value
            self.first = self.count
            self.distinct += 1
        if self.name in ("average", "max"):
            return self.first + ties - 1 if self.name == "max" else self.first + (ties - 1) / 2
        return {"ordinal": self.count, "min": self.first, "dense": self.distinct}[self.name]


def _closest(asof, row, candidates):
    time = row[asof.left_on]
    if time is None:
        return None

    def time_of(candidate):
        return _comparable(candidate[asof.right_on])

    def distance(candidate):
        return 0 if time_of(candidate) == _comparable(time) else abs(candidate[asof.right_on] - time)

    candidates = sorted(candidates, key=time_of)
    equal = [candidate for candidate in candidates if time_of(candidate) == _comparable(time) and asof.allows_equal]
    earlier = [candidate for candidate in candidates if time_of(candidate) < _comparable(time)] + equal
    later = equal + [candidate for candidate in candidates if time_of(candidate) > _comparable(time)]
    if asof.strategy == "nearest":
        last_of_next = [candidate for candidate in later if time_of(candidate) == time_of(later[0])][-1:]
        closest = sorted(last_of_next + earlier[-1:], key=lambda candidate: _comparable(distance(candidate)))
    else:
        closest = earlier[-1:] if asof.strategy == "backward" else later[:1]
    if not closest or (asof.tolerance is not None and not distance(closest[0]) <= asof.tolerance):
        return None
    return closest[0]

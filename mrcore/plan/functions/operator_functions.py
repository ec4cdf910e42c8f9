"""The Python implementations of :mod:`mrcore.plan.physical.operators`.

A shuffle record is a pair of an order-preserving key and a packed row. These objects are pickled into the programs of
tasks, so they copy what they need from their operator: a worker never imports the planner's operators.
"""

from __future__ import annotations

import heapq
import operator
from typing import Any, NoReturn

from mrcore.engine.aggregates import Several
from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.shuffle.least_keys import LeastKeys
from mrcore.plan.functions.row_functions import KeyOfRow, Packed, value_of_column
from mrcore.plan.joins import RIGHT, SOURCES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.kernels.codec import ValueCodec
    from mrcore.kernels.fold import Folder
    from mrcore.plan.physical.operators import HashJoin, KeyColumn, ShuffleKey

_INVERTED = bytes(range(255, -1, -1))
_sort_key = operator.itemgetter(0)


class SortKey:
    """Encodes columns of a row as bytes that compare as the row does. Null is less than all values."""

    def __init__(self, by: Iterable[KeyColumn]) -> None:
        self.by = tuple([(one.name, one.descends) for one in by])

    def __call__(self, row: dict[str, Any]) -> bytes:
        # A null terminates each value, so that a string sorts before the longer ones that start with it.
        parts = [(key_of([value_of_column(row, name), None]), descends) for name, descends in self.by]
        return b"".join([part.translate(_INVERTED) if descends else part for part, descends in parts])


class SortRecord:
    """Makes the record of a sort: the sort key and the packed row."""

    def __init__(self, key: ShuffleKey) -> None:
        self.key, self.packed = SortKey(key.by), Packed(key.names)

    def __call__(self, row: dict[str, Any]) -> tuple[bytes, Any]:
        return self.key(row), self.packed.pack(row)


class TopRecord:
    """Yields the record of a sort with a limit, unless this task has already seen enough rows that sort before it."""

    def __init__(self, key: ShuffleKey) -> None:
        assert key.limit is not None
        self.record, self._least = SortRecord(key), LeastKeys(key.limit)

    def __call__(self, row: dict[str, Any]) -> tuple[tuple[bytes, Any], ...]:
        record = self.record(row)
        return (record,) if self._least.take(record[0]) else ()


class SortedRows:
    """Unpacks the rows that have one sort key."""

    def __init__(self, names: tuple[str, ...]) -> None:
        self.packed = Packed(names)

    def __call__(self, group: tuple[Any, Iterable[Any]]) -> Iterable[Any]:
        return map(self.packed.unpack, group[1])


class GroupRecord:
    """Makes the record of a top-N: the group key, and the sort key with the packed row."""

    def __init__(self, key: ShuffleKey) -> None:
        self.key = KeyOfRow(tuple([one.name for one in key.by]))
        self.order, self.packed = SortKey(key.order), Packed(key.names)

    def __call__(self, row: dict[str, Any]) -> tuple[bytes, tuple[bytes, Any]]:
        return self.key(row), (self.order(row), self.packed.pack(row))


class TopN(Several):
    """The combiner of a top-N: keeps each group's first values by sort key, so no whole group is held. It is stable."""

    def __init__(self, limit: int) -> None:
        self.limit = limit

    def folder(self, codec: ValueCodec) -> Folder:
        """Returns the native equivalent."""
        from mrcore.kernels.best import BestRows

        return BestRows(self.limit, codec)

    def fold(self, values: Iterable[tuple[bytes, Any]]) -> list[tuple[bytes, Any]]:
        """Returns the values that are kept."""
        return heapq.nsmallest(self.limit, values, key=_sort_key)

    result = fold

    def __repr__(self) -> str:
        return f"top {self.limit}"


class TopRows:
    """Unpacks the rows that :class:`TopN` kept of a group."""

    def __init__(self, names: tuple[str, ...]) -> None:
        self.packed = Packed(names)

    def __call__(self, group: tuple[bytes, Iterable[tuple[bytes, Any]]]) -> Iterable[dict[str, Any]]:
        return [self.packed.unpack(packed) for _, packed in group[1]]


def native_only(row: dict[str, Any]) -> NoReturn:
    """Takes the place of a broadcast hash join among the Python steps of a program."""
    raise AssertionError("a row of a broadcast hash join fell back to Python")


class JoinRecord:
    """Makes the record of a join: the join key, and the input's number with the packed row. Null keys never match."""

    def __init__(self, key: ShuffleKey) -> None:
        self.side, self.on, self.packed = SOURCES.index(key.role), [one.name for one in key.by], Packed(key.names)
        self.floats = [one.as_float for one in key.by] if any(one.as_float for one in key.by) else []

    def __call__(self, row: dict[str, Any]) -> tuple[bytes, tuple[int, Any]]:
        values, packed = [value_of_column(row, name) for name in self.on], self.packed.pack(row)
        if None in values:
            return b"%d" % self.side, (self.side, packed)
        if self.floats:
            values = [float(value) if wanted else value for value, wanted in zip(values, self.floats, strict=True)]
        return b"k" + key_of(values), (self.side, packed)


class JoinedRows:
    """Yields the joined rows of one key. The key's right rows arrive first, and are held in memory."""

    def __init__(self, join: HashJoin) -> None:
        self.how, self.on, self.taken, self.suffix = join.how, join.on, join.taken, join.suffix
        self.left, self.packed = join.left.names, (Packed(join.right.names), Packed(join.left.names))
        # In right and outer joins a key column gets values of both inputs, so its ints become floats.
        self.floats = [one.name for one in join.left.by if one.as_float and join.how in ("right", "outer")]

    def __call__(self, group: tuple[bytes, Iterable[tuple[int, Any]]]) -> Iterator[dict[str, Any]]:
        others: list[dict[str, Any]] = []  # the output columns of the right rows
        rows: list[dict[str, Any]] = []
        is_matched, has_more, keeps_left = False, False, self.how in ("left", "outer")
        for side, packed in group[1]:
            row = self.packed[side].unpack(packed)
            if side == RIGHT:
                rows.append(row)
                others.append({new: row.get(old) for new, old in self.taken})
                has_more |= len(row) > len(self.packed[RIGHT].names)
                continue
            is_matched = True
            for name in self.floats:
                if row.get(name) is not None:
                    row[name] = float(row[name])
            if self.how in ("semi", "anti"):
                if bool(rows) == (self.how == "semi"):
                    yield row
            elif has_more:
                for right, other in zip(rows, others, strict=True):
                    yield self._with_other_keys({**row, **other}, right)
            elif others:
                for other in others:
                    yield {**row, **other}
            elif keeps_left:
                yield {**row, **{new: None for new, _ in self.taken}}
        if not is_matched and self.how in ("right", "outer"):
            for row, other in zip(rows, others, strict=True):
                keys = {a: value_of_column(row, b) for a, b in self.on}
                floats = {name: float(keys[name]) for name in self.floats if keys[name] is not None}
                made = {**dict.fromkeys(self.left), **keys, **floats, **other}
                yield self._with_other_keys(made, row) if has_more else made

    def _with_other_keys(self, made: dict[str, Any], right: dict[str, Any]) -> dict[str, Any]:
        """Adds the JSON keys of a right row that are not among its columns to a joined row, and returns that row."""
        for key, value in right.items():
            if key not in self.packed[RIGHT].names:
                while key in made:
                    key += self.suffix or "_"
                made[key] = value
        return made

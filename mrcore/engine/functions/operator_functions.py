"""The Python implementations of :mod:`mrcore.engine.operators.row_shuffles`.

A shuffle record is a pair of an order-preserving key and a packed row.
"""

from __future__ import annotations

import heapq
import operator
from typing import Any, NoReturn

from mrcore.engine.aggregates import Several
from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.functions.row_functions import Packed, value_of_column
from mrcore.engine.rows.spilled_rows import BLOCK_ROWS, HoldsRows
from mrcore.kernels.values.cell_objects import encoder_of
from mrcore.kernels.values.cells import decoder_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

    from mrcore.engine.operators.row_shuffles import ShuffleKey, SortMergeJoin
    from mrcore.engine.shuffle.least_keys import LeastKeys
    from mrcore.kernels.python.codec import ValueCodec
    from mrcore.kernels.python.fold import Folder

Row = dict[str, Any]
Ordering = tuple[tuple[str, bool], ...]  # column names, each with whether it descends
_INVERTED = bytes(range(255, -1, -1))
_sort_key = operator.itemgetter(0)


class PackedCells(Packed):
    """Packs rows into tuples, with nested, JSON, 128-bit and UUID values in the kernels' binary encoding (cells)."""

    def __init__(self, names: tuple[str, ...], cells: Iterable[tuple[str, str]]) -> None:
        super().__init__(names)
        self.cells = dict(cells)

    def pack(self, row: Row) -> Any:
        if tuple(row) != self.names:
            return row
        cells = {name: encoder_of(kind)(row[name]) for name, kind in self.cells.items() if row[name] is not None}
        return tuple((row | cells).values())

    def unpack(self, packed: Any) -> Row:
        row = super().unpack(packed)
        for name, kind in self.cells.items() if type(packed) is tuple else ():
            if row[name] is not None:
                row[name] = decoder_of(kind)(row[name])
        return row


def packing_of(key: ShuffleKey) -> Packed:
    """Returns the packer for the input rows of a shuffle."""
    return PackedCells(key.names, key.cells) if key.cells else Packed(key.names)


def _key_value(row: Row, name: str, floats: Collection[str]) -> Any:
    """Returns the value of a key column, with an int converted to float if the column is in ``floats``."""
    value = value_of_column(row, name)
    return float(value) if name in floats and type(value) is int else value


def sort_record(by: Ordering, packed: Packed, row: Row, floats: Collection[str] = ()) -> tuple[bytes, Any]:
    """Returns the shuffle record of a sort: the row's normalized key, with null smallest, and the packed row."""
    # A null terminates each value, so that a string sorts before the longer ones that start with it.
    parts = [(key_of([_key_value(row, name, floats), None]), descends) for name, descends in by]
    return b"".join([part.translate(_INVERTED) if descends else part for part, descends in parts]), packed.pack(row)


def limited_record(
    by: Ordering, packed: Packed, least: LeastKeys, row: Row, floats: Collection[str] = ()
) -> tuple[tuple[bytes, Any], ...]:
    """Yields the record of a sort with a limit, unless this task has already seen enough rows that sort before it."""
    record = sort_record(by, packed, row, floats)
    return (record,) if least.take(record[0]) else ()


def sorted_rows(packed: Packed, group: tuple[bytes, Iterable[Any]]) -> Iterable[Row]:
    """Unpacks the rows that have one sort key."""
    return map(packed.unpack, group[1])


def group_record(
    by: list[str], order: Ordering, packed: Packed, row: Row, floats: Collection[str] = ()
) -> tuple[bytes, tuple[bytes, Any]]:
    """Returns the record of a top-N: the group key, and the row's record in a sort by ``order``."""
    return key_of([_key_value(row, name, floats) for name in by]), sort_record(order, packed, row, floats)


class TopN(Several):
    """The combiner of a top-N: keeps each group's first values by sort key, so no whole group is held. It is stable."""

    def __init__(self, limit: int) -> None:
        self.limit = limit

    def folder(self, codec: ValueCodec) -> Folder:
        """Returns the native equivalent."""
        from mrcore.kernels.python.best import BestRows

        return BestRows(self.limit, codec)

    def fold(self, values: Iterable[tuple[bytes, Any]]) -> list[tuple[bytes, Any]]:
        """Returns the first ``limit`` values by sort key."""
        return heapq.nsmallest(self.limit, values, key=_sort_key)

    result = fold

    def __repr__(self) -> str:
        return f"top {self.limit}"


def top_rows(packed: Packed, group: tuple[bytes, Iterable[tuple[bytes, Any]]]) -> Iterable[Row]:
    """Unpacks the rows that :class:`TopN` kept of a group."""
    return [packed.unpack(values) for _, values in group[1]]


def native_only(row: Row) -> NoReturn:
    """Always fails: it is the placeholder for a broadcast hash join among a program's Python steps."""
    raise AssertionError("a row of a broadcast hash join fell back to Python")


def unfiltered(row: Row) -> bool:
    """Keeps every row. It is the Python version of a runtime filter, which is never required to drop a row."""
    return True


def join_record(side: int, on: list[str], floats: list[int], packed: Packed, row: Row) -> tuple[bytes, tuple[int, Any]]:
    """Returns the shuffle record of a row of one join input: ``(encoded key, (side, packed row))``.

    ``floats`` are the positions of the key columns that are compared as floats.
    """
    values = [value_of_column(row, name) for name in on]
    value = (side, packed.pack(row))
    if None in values:
        return b"%d" % side, value  # a null key never matches
    for index in floats:
        values[index] = float(values[index])
    return b"k" + key_of(values), value


class JoinedRows(HoldsRows):
    """Yields the joined rows of one key. The key's right rows arrive first, and are held or spilled."""

    def __init__(self, join: SortMergeJoin) -> None:
        self.how = join.how
        self.on = join.on
        self.taken = join.taken
        self.suffix = join.suffix
        self.left_names = join.left.names
        self.right_names = join.right.names
        self.right_side = join.right.side
        self.packed = {key.side: packing_of(key) for key in (join.left, join.right)}
        # In right and outer joins a key column gets values of both inputs, so its ints become floats.
        self.floats = [column.name for column in join.left.by if column.as_float and join.how in ("right", "outer")]

    def __call__(self, group: tuple[bytes, Iterable[tuple[int, Any]]]) -> Iterator[Row]:
        right_rows: list[tuple[Row, Row]] = []  # each right row, and its output columns
        spill = self.held
        right_count = 0
        is_filter = self.how in ("semi", "anti")
        is_matched = False
        has_extra_keys = False
        is_spilled = False
        for side, packed in group[1]:
            row = self.packed[side].unpack(packed)
            # Buffer the right rows, and check after each block whether they must spill.
            if side == self.right_side:
                right_count += 1
                if is_filter:
                    continue
                right_rows.append((row, {new: row.get(old) for new, old in self.taken}))
                has_extra_keys |= len(row) > len(self.right_names)
                if right_count % BLOCK_ROWS == 0 and spill is not None:
                    if right_count == BLOCK_ROWS:
                        spill.clear()
                    spill.measure(right_rows)
                    is_spilled = spill.is_spilled
                continue
            # This is a left row, so all right rows of the key have been seen.
            is_matched = True
            for name in self.floats:
                if row.get(name) is not None:
                    row[name] = float(row[name])
            if len(row) > len(self.left_names) and not is_filter:
                row = self._with_hidden_keys_renamed(row)
            if is_filter:
                if bool(right_count) == (self.how == "semi"):
                    yield row
            elif right_count:
                for right, right_columns in spill.before(right_rows) if spill and is_spilled else right_rows:
                    yield (
                        self._with_other_keys({**row, **right_columns}, right)
                        if has_extra_keys
                        else {**row, **right_columns}
                    )
            elif self.how in ("left", "outer"):
                yield {**row, **{new: None for new, _ in self.taken}}
        # Without any left row, right and outer joins emit the right rows padded with nulls.
        if not is_matched and self.how in ("right", "outer"):
            for row, right_columns in spill.before(right_rows) if spill and is_spilled else right_rows:
                keys = {left_name: value_of_column(row, right_name) for left_name, right_name in self.on}
                floats = {name: float(keys[name]) for name in self.floats if keys[name] is not None}
                joined = {**dict.fromkeys(self.left_names), **keys, **floats, **right_columns}
                yield self._with_other_keys(joined, row) if has_extra_keys else joined

    def _with_hidden_keys_renamed(self, left: Row) -> Row:
        """Returns a left row with ``_left`` appended to the JSON keys that a right column would overwrite."""
        taken = dict(self.taken)
        for name in [name for name in taken if name in left]:
            key = name
            while key in left or key in taken:
                key += "_left"
            left = {key if old == name else old: value for old, value in left.items()}
        return left

    def _with_other_keys(self, joined: Row, right: Row) -> Row:
        """Adds the JSON keys of a right row that are not among its columns to a joined row, and returns that row."""
        for key, value in right.items():
            if key not in self.right_names:
                while key in joined:
                    key += self.suffix or "_"
                joined[key] = value
        return joined

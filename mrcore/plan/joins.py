"""Joins of rows: which columns come out, and the Python functions that join."""

from __future__ import annotations

import functools
from typing import Any, NoReturn

import msgspec

from mrcore.engine.expr.wide_values import key_of
from mrcore.engine.row_spec import Lookup
from mrcore.errors import UsageError
from mrcore.formats.arrow_types import narrow_type
from mrcore.formats.row_form import NUMBERS, WIDE_TYPES
from mrcore.plan.functions.row_functions import Packed, value_of_column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.nodes import Join

HOWS = ("inner", "left", "right", "outer", "semi", "anti")
JOINED_TYPES = ("json", "int", "float", "string", "bool")  # of the keys that one of type json can meet
RIGHT, LEFT = 0, 1  # in this order the rows of a key come
SOURCES = ("right", "left")  # of the stage that joins them
SPARED = {
    "inner": ("left", "right"), "left": ("right",), "right": ("left",), "outer": (), "semi": ("left", "right"),
    "anti": ("right",),
}  # fmt: skip
"""For each join, the sides whose rows without a partner change nothing in the result."""


def joined_columns(node: Join, left: Sequence[Column], right: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the columns of a join: those of the left rows, then those of the right ones without the key.

    Raises:
        UsageError: two columns have one name, also with the suffix; or keys of right rows have no column to stand in.
    """
    made = {column.name: column for column in left}
    if node.how in ("semi", "anti"):
        return tuple(made.values())
    types = {column.name: column for column in right}
    if node.how in ("right", "outer"):  # keys of right rows stand in the left columns: ints beside floats are floats
        for a, b in zip(node.left_on, node.right_on, strict=True):
            if a not in made or b not in types:
                inner = a if a not in made else b
                remedy = "make a column of it with select()"
                raise UsageError(f"how={node.how!r} for a join on {inner!r}, which is inside an object: {remedy}")
            if {made[a].type, types[b].type} == {"int", "float"}:
                made[a] = msgspec.structs.replace(made[a], type="float")
            elif types[b].type == "json":
                made[a] = msgspec.structs.replace(made[a], type="json")
    for name, old in renamed(node, [column.name for column in left], [column.name for column in right]):
        if name in made:
            raise UsageError(f"two columns of one name in a join: {name!r}: rename one with select(), or write suffix=")
        made[name] = msgspec.structs.replace(types[old], name=name, path=())
    return tuple(made.values())


def renamed(node: Join, left: Iterable[str], right: Iterable[str]) -> tuple[tuple[str, str], ...]:
    """Returns the new and the old name of each column that comes from the right rows."""
    known = dict.fromkeys(left)
    return tuple([(name + node.suffix if name in known else name, name) for name in right if name not in node.right_on])


def check_keys(left: dict[str, str], right: dict[str, str], node: Join) -> tuple[bool, ...]:
    """Returns for each column of the key whether ints and floats meet there, which are then compared as floats.

    Raises:
        UsageError: values of two columns can never be equal, because their types differ.
    """
    found = []
    for a, b in zip(node.left_on, node.right_on, strict=True):
        kinds = left.get(a), right.get(b)
        if node.how not in ("right", "outer") or kinds[0] in WIDE_TYPES:  # keys of wide values are those of narrow ones
            kinds = narrow_type(left.get(a, "")), narrow_type(right.get(b, ""))
        if kinds[0] != kinds[1] and not all(kind in (JOINED_TYPES if "json" in kinds else NUMBERS) for kind in kinds):
            other = b if kinds[0] == "string" else a
            raise UsageError(
                f"a join of {a!r}, which is {kinds[0]}, with {b!r}, which is {kinds[1]}: state one type for both where "
                f"the files are read, as in --type {other}=string or types={{{other!r}: 'string'}}; of Parquet and "
                "Arrow, in the schema= of each"
            )
        found.append(kinds[0] != kinds[1])
    return tuple(found)


class Side:
    """Returns a row's key, and the row with the number of its side. A key with a null in it meets no other.

    Args:
        columns: of the rows, if these have no others.
    """

    def __init__(
        self, side: int, on: tuple[str, ...], floats: tuple[bool, ...], names: tuple[str, ...],
        columns: tuple[Column, ...] = (),
    ) -> None:  # fmt: skip
        self.side, self.on, self.floats, self.packed = side, on, floats if any(floats) else (), Packed(names)
        self.columns = columns

    def __call__(self, row: dict[str, Any]) -> tuple[bytes, tuple[int, Any]]:
        values, packed = [value_of_column(row, name) for name in self.on], self.packed.pack(row)
        if None in values:
            return b"%d" % self.side, (self.side, packed)
        if self.floats:
            values = [float(value) if wanted else value for value, wanted in zip(values, self.floats, strict=True)]
        return b"k" + key_of(values), (self.side, packed)


@functools.lru_cache(1024)
def side_of(
    side: int, on: tuple[str, ...], floats: tuple[bool, ...], names: tuple[str, ...], columns: tuple[Column, ...]
) -> Side:  # fmt: skip
    """Returns a :class:`Side`, and the same object for the same arguments: the rounds of a loop share its shuffle."""
    return Side(side, on, floats, names, columns)


class Looked:
    """Joins a row with those that each process holds. Native code does that in its place, for all rows."""

    def __init__(self, lookup: Lookup) -> None:
        self.lookup = lookup

    def __call__(self, row: dict[str, Any]) -> NoReturn:
        raise AssertionError("a row that native code left to functions, which hold no others")


def lookup_of(node: Join, side: int) -> Lookup:
    """Returns a join as a step on rows, for native code."""
    assert node.columns is not None
    left, right = node.columns
    on = tuple(zip(node.left_on, node.right_on, strict=True))
    taken = renamed(node, [one.name for one in left], [one.name for one in right])
    return Lookup(side, right, on, node.how, () if node.how in ("semi", "anti") else taken)


class JoinedRows:
    """Yields the joined rows of one key. It holds the right rows of the key in memory.

    Args:
        left: names of the columns of the left rows.
        right: new and old names of those that come from the right ones.
        on: names of the key's columns on both sides.
        names: of all columns of the right rows.
        first, table_bytes: as of :class:`mrcore.plan.nodes.Join`.
        floats: left columns of the key whose ints become floats, because ints and floats of both sides stand there.
        suffix: for keys of right rows that no column has, if their names are taken.
    """

    def __init__(
        self, how: str, left: tuple[str, ...], right: tuple[tuple[str, str], ...], on: tuple[tuple[str, str], ...],
        names: tuple[str, ...], first: str = "", floats: tuple[str, ...] = (), table_bytes: int = 0,
        suffix: str = "_right",
    ) -> None:  # fmt: skip
        self.how, self.left, self.right, self.on, self.first, self.floats = how, left, right, on, first, floats
        self.table_bytes, self.suffix = table_bytes, suffix
        self.packed = Packed(names), Packed(left)

    def __call__(self, group: tuple[bytes, Iterable[tuple[int, Any]]]) -> Iterator[dict[str, Any]]:
        others: list[dict[str, Any]] = []  # of the right rows, what comes out
        rows: list[dict[str, Any]] = []
        is_met, has_more, keeps_left = False, False, self.how in ("left", "outer")
        for side, packed in group[1]:
            row = self.packed[side].unpack(packed)
            if side == RIGHT:
                rows.append(row)
                others.append({new: row.get(old) for new, old in self.right})
                has_more |= len(row) > len(self.packed[RIGHT].names)
                continue
            is_met = True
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
                yield {**row, **{new: None for new, _ in self.right}}
        if not is_met and self.how in ("right", "outer"):
            for row, other in zip(rows, others, strict=True):
                keys = {a: value_of_column(row, b) for a, b in self.on}
                floats = {name: float(keys[name]) for name in self.floats if keys[name] is not None}
                made = {**dict.fromkeys(self.left), **keys, **floats, **other}
                yield self._with_other_keys(made, row) if has_more else made

    def _with_other_keys(self, made: dict[str, Any], right: dict[str, Any]) -> dict[str, Any]:
        """Adds the keys of JSON that a right row has beside its columns to a joined row, and returns that."""
        for key, value in right.items():
            if key not in self.packed[RIGHT].names:
                while key in made:
                    key += self.suffix or "_"
                made[key] = value
        return made

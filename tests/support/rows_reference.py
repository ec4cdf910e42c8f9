"""What groups of rows are: plain Python over lists of tuples."""

from __future__ import annotations

import functools
import math
from collections import defaultdict
from fractions import Fraction
from typing import Any

from mrcore.kernels.values.columns import encode_key

Row = tuple[Any, ...]


def nearest(number: Fraction) -> float:
    """The nearest float, which may be an infinity."""
    try:
        return float(number)
    except OverflowError:
        return math.inf if number > 0 else -math.inf


def grouping(rows: list[Row], types: tuple[str, ...], by: list[int]) -> list[tuple[Any, ...]]:
    """A row of each group, in the order of their keys: the key, the number of rows, and of each column the number of
    values, sum and mean if it has numbers, min, max, first and last.
    """
    groups: dict[bytes, list[Row]] = defaultdict(list)
    for row in rows:
        groups[encode_key([row[column] for column in by])].append(row)
    found = []
    for _, group in sorted(groups.items()):
        made: list[Any] = [group[0][column] for column in by] + [len(group)]
        for column, kind in enumerate(types):
            values = [row[column] for row in group if row[column] is not None]
            made.append(len(values))
            if kind != "string":
                total = sum(map(Fraction, values), Fraction(0))
                mean = nearest(total / len(values)) if values else None
                made += [None if mean is None else nearest(total) if kind == "float" else int(total), mean]
            made += [min(values), max(values), values[0], values[-1]] if values else [None] * 4
        found.append(tuple(made))
    return found


def rows(left: list[Row], by: Any, right: list[Row] | None = None, how: str = "") -> list[Row]:
    """Rows sorted by ``by``, pairs of a column and whether it descends; or, with ``how``, joined by columns ``by``.

    Joined rows are in the order of their keys. A null in a key meets nothing; such rows come first.
    """
    if not how:
        found = list(left)
        for at, descends in reversed(by):  # a sort keeps the order of equal ones, also where it is reversed
            found.sort(key=functools.partial(_key, at), reverse=descends)
        return found
    assert right is not None
    sides: dict[bytes, tuple[list[Row], list[Row]]] = defaultdict(lambda: ([], []))
    for number, table in enumerate((right, left)):
        for row in table:
            key = [row[column] for column in by]
            sides[b"%d" % number if None in key else b"k" + encode_key(key)][number].append(row)
    made = []
    for _, (others, mine) in sorted(sides.items()):
        rests = [tuple(value for at, value in enumerate(other) if at not in by) for other in others]
        if how in ("semi", "anti"):
            made += [row for row in mine if bool(others) == (how == "semi")]
            continue
        if how in ("left", "outer") and mine and not others:
            rests = [(None,) * (len(mine[0]) - len(by))]
        made += [(*row, *rest) for row in mine for rest in rests]
        if how in ("right", "outer") and not mine:
            keys = [tuple(value if at in by else None for at, value in enumerate(other)) for other in others]
            made += [(*key, *rest) for key, rest in zip(keys, rests, strict=True)]
    return made


def best(rows_: list[Row], by: list[int], order: list[tuple[int, bool]], limit: int) -> list[Row]:
    """The first rows of each group in an order, in the order of the groups' keys."""
    groups: dict[bytes, list[Row]] = defaultdict(list)
    for row in rows_:
        groups[encode_key([row[column] for column in by])].append(row)
    return [row for _, group in sorted(groups.items()) for row in rows(group, order)[:limit]]


def _key(at: int, row: Row) -> bytes:
    return encode_key([row[at], None])


def lookup(left: list[Row], by: tuple[int, ...], right: list[Row], how: str, taken: tuple[int, ...]) -> list[Row]:
    """Each left row with its partners, in the order of both sides; a null in a key meets nothing."""

    def key(row: Row) -> bytes | None:
        found = [row[column] for column in by]
        return None if None in found else encode_key(found)

    held: dict[bytes | None, list[Row]] = defaultdict(list)
    for other in right:
        held[key(other)].append(other)
    held.pop(None, None)
    made = list[Row]()
    for row in left:
        partners = held.get(key(row), [])
        if how in ("semi", "anti"):
            made += [row] if bool(partners) == (how == "semi") else []
            continue
        made += [(*row, *[other[column] for column in taken]) for other in partners]
        if how == "left" and not partners:
            made.append((*row, *[None] * len(taken)))
    return made

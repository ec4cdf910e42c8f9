"""Sort keys compare as Python compares their values."""

import collections
import enum
import itertools
import math
import random
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import numpy as np
import pytest

from mrcore.kernels.python.key_types import KeyTypeError
from mrcore.kernels.python.sort_keys import sort_key
from tests.support.random_keys import VALUES, none_last, random_key, random_type

NUMBERS = [
    *VALUES["i"],
    *VALUES["f"],
    *VALUES["?"],
    *VALUES["m"],
    0.1,
    Decimal("0.1"),
    Decimal.from_float(0.1),
    *[sign * (base + step) for base in (1 << 53, 1 << 64, 10**400) for step in (-1, 0, 1, 2) for sign in (1, -1)],
    float(1 << 53),
    float(1 << 64),
    Decimal((1 << 64) + 1),
    Decimal("18446744073709551616.5"),
]


def check_order(values):
    for first, second in itertools.product(values, repeat=2):
        expected = (none_last(first) < none_last(second), first == second)
        assert (sort_key(first) < sort_key(second), sort_key(first) == sort_key(second)) == expected, (first, second)
        assert sort_key(first).startswith(sort_key(second)) == (first == second)
        if "None" not in repr((first, second)):
            assert (sort_key(second, True) < sort_key(first, True)) == expected[0]


def test_numbers_of_all_types_compare_exactly():
    check_order(NUMBERS)


def test_sort_keys_order_values_of_each_type_and_tuples_of_any_length():
    draw = random.Random(0)
    for values in [*VALUES.values(), ["\ud7ff", "\ud800", "\ue000"]]:
        check_order([*values, None])
    for _ in range(40):
        kind = random_type(draw)
        check_order([random_key(draw, kind, may_be_shorter=True) for _ in range(12)])
    words = [(), ("",), ("a",), ("a", ""), ("a\0",)]
    check_order(list(itertools.product(words, [1, 1.0, 2, None])))
    check_order([list(one) for one in words])


def test_none_is_last_in_both_directions():
    values = [(1, 2), (1, None), (1,), (0,), (None,), None]
    assert sorted(random.Random(0).sample(values, 6), key=lambda value: sort_key(value, descending=True)) == values


def test_values_of_types_that_python_cannot_compare_differ():
    values = [0, "", b"", (), [], None, date.min, datetime.min, datetime.min.replace(tzinfo=UTC), timedelta(0)]
    assert len({sort_key(value) for value in values}) == len(values)


class Level(enum.IntEnum):
    HIGH = 2


class Color(enum.StrEnum):
    RED = "red"


class Moment(datetime):
    pass


class Caseless(str):
    def __lt__(self, other):
        return self.lower() < other.lower()


def test_subclasses_and_scalars_of_libraries_are_the_values_that_they_equal():
    pd = pytest.importorskip("pandas")
    day = datetime(2026, 1, 2)
    for value, plain in [
        (Level.HIGH, 2),
        (Color.RED, "red"),
        (collections.namedtuple("Row", "a b")(1, Level.HIGH), (1, 2)),
        (bytearray(b"x"), b"x"),
        (Moment(2026, 1, 2), day),
        (np.uint64(1 << 63), 1 << 63),
        (np.float32(0.5), 0.5),
        (np.float64(0.1), 0.1),
        (np.True_, 1),
        (np.str_("x"), "x"),
        (np.datetime64("2026-01-02"), day),
        (np.datetime64(day, "ns"), day),
        (np.timedelta64(2, "h"), timedelta(hours=2)),
        (pd.Timestamp(day), day),
        (pd.Timestamp("2026-01-02 01:00+01:00"), day.replace(tzinfo=UTC)),
        (pd.Timedelta(days=1), timedelta(1)),
    ]:
        assert sort_key(value) == sort_key(plain), value
    for value in pd.Timestamp(1), pd.Timedelta(1), np.datetime64(1, "ns"), pd.NaT, pd.NA, np.datetime64("NaT", "s"):
        with pytest.raises(KeyTypeError, match="; write "):
            sort_key(value)


def test_unorderable_values_and_custom_orders_are_refused():
    endless = []
    endless.append(endless)
    for value in Caseless("A"), {1}, uuid.UUID(int=1), (1, object()), np.arange(2), np.longdouble(1), endless:
        with pytest.raises(KeyTypeError):
            sort_key(value)
    for value in math.nan, (1, Decimal("nan")), np.float32("nan"):
        with pytest.raises(ValueError, match="NaN"):
            sort_key(value)

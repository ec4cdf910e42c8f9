"""The operations ``math.*`` in native code, against what Python computes."""

from __future__ import annotations

import datetime
import itertools
import math
from decimal import Decimal

import pytest
from expression_checks import both, call, native

from mrcore.engine.expr.expressions import INT_MAX, Col, function_of

a, b, c = map(Col, "abc")
EDGES = {
    "float": [
        None,
        0.0,
        -0.0,
        1.0,
        -1.0,
        0.5,
        -0.5,
        2.0,
        3.0,
        -3.0,
        9.0,
        10.0,
        2.5,
        -1.5,
        0.1,
        1e3,
        1e300,
        -1e300,
        5e-324,
        2.0**52 - 0.5,
        0.5 - 2.0**52,
        2.0**52 + 1,
        2.0**63,
        -(2.0**63),
        math.inf,
        -math.inf,
        math.nan,
    ],
    "int": [None, 0, 1, -1, 2, -3, 63, (1 << 53) + 1, INT_MAX, -INT_MAX - 1],
    "decimal(2)": [None, *map(Decimal, ("0.00", "1.00", "-1.50", "0.01", "-0.01", "12345.67"))],
    "string": [None, "", "a", "ab", "é", "a text of more than sixteen bytes"],
    "date": [None, datetime.date(1, 1, 1), datetime.date(2026, 1, 31)],
    "timestamp": [None, datetime.datetime(1969, 1, 1), datetime.datetime(2026, 1, 31, 1, 2, 3, 4)],
    "bool": [None, True, False],
    "binary": [None, b"", b"\xff"],
}
NUMBERS = ("float", "int", "decimal(2)")
OF_ONE = ("sqrt", "exp", "log10", "log1p", "floor", "ceil", "sign", "is_nan", "is_finite", "is_infinite", "to_bool")


def table(*kinds):
    values = itertools.product(*[EDGES[kind] for kind in kinds])
    return dict(zip("abc", kinds, strict=False)), [dict(zip("abc", some, strict=False)) for some in values]


@pytest.mark.parametrize("kind", NUMBERS)
@pytest.mark.parametrize("name", OF_ONE)
def test_both_tiers_agree_on_unary_math_functions(name, kind):
    types, rows = table(kind)
    untyped = function_of(call(f"math.{name}", a), dict.get)  # as on rows that a function has made
    assert repr(both(call(f"math.{name}", a), types, rows)) == repr(list(map(untyped, rows)))


@pytest.mark.parametrize("name", ["log", "pow"])
def test_both_tiers_agree_on_binary_float_functions(name):
    found = both(call(f"math.{name}", a, b), *table("float", "float"))
    for at, second in enumerate(EDGES["float"]):  # a constant has loops of its own
        assert repr(both(call(f"math.{name}", a, second), *table("float"))) == repr(found[at :: len(EDGES["float"])])


def test_powers_of_ints_are_exact_or_fail():
    types, rows = table("int", "int")
    made = call("math.pow", a, b)
    for row in [*rows, {"a": -2, "b": 63}, {"a": 3, "b": 39}, {"a": 3, "b": 40}, {"a": 1 << 32, "b": 2}]:
        x, y = row.values()
        if None in (x, y) or (y >= 0 and (abs(x) < 2 or (y < 64 and -INT_MAX - 1 <= x**y <= INT_MAX))):
            assert both(made, types, [row]) == [None if None in (x, y) else x**y]
            continue
        for compute in (lambda row: native(made, types, [row]), function_of(made, dict.get)):
            with pytest.raises(OverflowError, match=rf"\(a \*\* b\): .*exponent {y}" if y < 0 else "overflowed int64"):
                compute(row)


@pytest.mark.parametrize("kind", EDGES)
def test_both_tiers_agree_on_clip_least_and_greatest(kind):
    both(call("math.clip", a, b, c), *table(kind, kind, kind))
    types, rows = table(kind, kind)
    present = [[one for one in row.values() if one is not None and one == one] for row in rows]
    for name, best in (("least", min), ("greatest", max)):
        found = both(call(f"math.{name}", a, b), types, rows)
        assert all(one == best(some) for one, some in zip(found, present, strict=True) if some)
        assert repr(both(call(f"math.{name}", None, a), types, rows)) == repr([row["a"] for row in rows])


@pytest.mark.parametrize("kind", EDGES)
def test_hashes_differ_by_value_and_by_seed(kind):
    found = [one for seed in (0, 1, INT_MAX) for one in both(call("math.hash", a, seed), *table(kind))]
    assert min(found) >= 0
    assert len(set(found)) == len(found) - (6 if kind == "float" else 0)  # -0.0 is 0, 5e-324 has the bits 1


def test_equal_numbers_have_one_hash():
    def of(kind, *values):
        return both(call("math.hash", a, 0), {"a": kind}, [{"a": one} for one in values])

    assert of("int", 3, None) == of("float", 3.0, None) == of("decimal(2)", Decimal("3.00"), None)
    assert of("float", -1.5) == of("decimal(2)", Decimal("-1.50"))


def test_a_required_value_names_what_it_was_made_of():
    made = call("math.required", call("to_int", a), a)
    types = {"a": "string"}
    assert both(made, types, [{"a": "1"}, {"a": None}]) == [1, None]
    with pytest.raises(OverflowError, match=r"^to_int\(a\): cannot convert 'é': write strict=False"):
        native(made, types, [{"a": None}, {"a": "é"}])


@pytest.mark.parametrize("name", ["math.narrow", "math.in_range"])
def test_an_int_beyond_a_range_becomes_null(name):
    rows = [{"a": one} for one in (-129, -128, None, 127, 128, INT_MAX)]
    assert both(call(name, a, -128, 127), {"a": "int"}, rows) == [None, -128, None, 127, None, None]


def test_a_checked_range_names_the_first_int_beyond_it():
    checked = call("math.check_range", a, 1, 255)
    assert both(checked, {"a": "int"}, [{"a": 1}, {"a": None}, {"a": 255}]) == [1, None, 255]
    with pytest.raises(OverflowError, match=r"^math.check_range\(a, 1, 255\): 256 is out of range"):
        native(checked, {"a": "int"}, [{"a": None}, {"a": 256}, {"a": 0}])


def test_floats_round_to_32_bits():
    rows = [{"a": one} for one in (0.1, 2.0**24 + 1, 1e39, -1e-50, None, math.nan)]
    rounded = both(call("math.float32", a), {"a": "float"}, rows)
    assert repr(rounded) == repr([0.10000000149011612, 2.0**24, math.inf, -0.0, None, math.nan])

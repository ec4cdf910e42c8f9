"""Expressions of times and decimals in native code, against their Python functions, for all pairs of edge values."""

from __future__ import annotations

import itertools
from typing import Any

import pytest

import mrcore as mr
from mrcore.dataflow.expr.expressions import expression_of
from mrcore.engine.expr.expression_types import type_of, typed
from mrcore.engine.expr.expressions import TIME_PARTS, function_of
from mrcore.engine.functions.row_functions import json_line
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.errors import UsageError
from mrcore.formats.row_form import Column
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns
from mrcore.kernels.values.value import read_value

EDGES: dict[str, list[Any]] = {
    "date": [None, "1970-01-01", "1969-12-31", "2024-02-29", "2100-03-01", "0001-01-01", "9999-12-31"],
    "timestamp": [
        None,
        "1970-01-01",
        "1969-12-31T23:59:59.999999",
        "2024-02-29T12:30:01.5",
        "0001-01-01",
        "2024-02-29",
        "9999-12-31T23:59:59.999999",
    ],
    "decimal(2)": [None, "0", "1.50", "-0.05", "100.00", "-7.3", "92233720368547758.07"],
    "int": [None, 0, 1, -3, 7, 100, (1 << 53) + 1],
    "string": [None, "2026-01-31", "2026-01-31 10:00:00+01:00", "x", "", "1969-12-31T23:59:59.9", "2026-02-30"],
}
TYPES = {"d": "date", "e": "date", "u": "timestamp", "v": "timestamp", "p": "decimal(2)", "q": "decimal(2)", "i": "int"}
TYPES |= {"s": "string", "f": "float"}
d, e, u, v, p, q, i, s, f = map(mr.col, TYPES)


def edges(kind: str) -> list[Any]:
    """The values of a type."""
    found = EDGES.get(kind, [None, 0.0, 0.1, -2.5, 1e300, 0.05, 3.0])
    return [read_value(kind, one.encode()) if type(one) is str and kind != "string" else one for one in found]


def pairs() -> list[dict[str, Any]]:
    """Rows in which each value of a column meets each one of every other."""
    values = {name: edges(kind) for name, kind in TYPES.items()}
    return [
        {name: values[name][(a if place % 2 else b + a * (place // 2)) % 7] for place, name in enumerate(TYPES)}
        for a, b in itertools.product(range(7), repeat=2)
    ]


def batch(rows: list[dict[str, Any]]) -> Columns:
    columns = Columns(list(TYPES.values()))
    reader = JsonReader(columns, [(name.encode(),) for name in TYPES], [True] * len(TYPES))
    text = b"".join(map(json_line, rows)) + b"\n" * 500
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == len(rows), (reader.fault, reader.fault_column)
    return columns


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "expression",
    [
        d == e,
        d < e,
        d >= "1970-01-01",
        d == u,
        u < v,
        d <= v,
        u > "1969-12-31 23:59",
        d - e,
        u - v,
        d + i,
        d - 3,
        1 + d,
        d.is_in(["2024-02-29", "0001-01-01"]),
        mr.coalesce(d, e),
        mr.when(d < e).then(d).otherwise(u),
        d.timestamp(),
        u.date(),
        s.date(),
        s.timestamp(),
        s.date().year(),
        u.date() == d,
        d.day() + u.hour(),
        *[getattr(one, part)() for one in (d, u) for part in TIME_PARTS],
        p + q,
        p - q,
        p * q,
        p * i,
        p / q,
        p // q,
        p % q,
        -p,
        abs(p),
        p + 1,
        p * 2,
        1 - p,
        p + f,
        p * f,
        f - p,
        p < q,
        p == i,
        p > 1,
        p >= "1.50",
        p < 0.05,
        p == f,
        p.between(0, 100),
        (p * q) * 2 + 1,
        p * (1 - q) * (1 + q),
        p // 2,
        p % i,
        mr.when(p > 0).then(p).otherwise(0),
        mr.coalesce(p, i),
        mr.coalesce(p, f),
        mr.coalesce(p * q, p),
        p.is_null(),
        *[one.cast(str) for one in (d, u, p)],
        p.cast(int),
        p.cast(float),
        *[p.round(places) for places in range(-20, 4)],
    ],
    ids=repr,
)
def test_native_code_and_python_agree_on_time_expressions(expression):
    made = expression_of(expression).made
    function = function_of(typed(made, TYPES), dict.get)
    kind = type_of(made, TYPES)
    columns = tuple([Column(name, one) for name, one in TYPES.items()])
    faults = 0
    for row in pairs():
        program = RowProgram(columns, (Select((("x", made),)),))
        try:
            wanted = [function(row)]
        except OverflowError as error:
            with pytest.raises(OverflowError, match="overflowed"):
                program.run(batch([row]))
            assert "overflowed" in str(error)
            faults += 1
            continue
        found = program.run(batch([row]))
        assert found.types == (kind,)
        assert (repr(found.values(0)), row) == (repr(wanted), row)
    assert faults < 40


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: d + 1.5, "not defined for date"),
        (lambda: d == p, r"got date and decimal\(2\): both sides must have"),
        (lambda: d < "x", "'x' to a date: write a value such as '2026-01-31'"),
        (lambda: p.year(), "not defined for decimal"),
        (lambda: p == "a", "'a' to a decimal"),
        (lambda: p * q * p * q * p * q * p * q * p * q, "20 decimal places, and the limit is 18"),
        (lambda: u + 1, "not defined for timestamp"),
        (lambda: u.cast(int), "not defined for timestamp"),
        (lambda: d + e, "not defined for date"),
    ],
)
def test_invalid_time_expressions_are_refused(make, said):
    with pytest.raises(UsageError, match=said):
        type_of(make().made, TYPES)

"""Conditions that no row of a part can fulfil: never a wrong answer, whatever the values are."""

from __future__ import annotations

import datetime
import math
import tempfile
from decimal import Decimal
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

import mrcore as mr
from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import Call, Col, Expression, Lit, function_of
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.scan.pruning import conditions_of, may_be_true
from mrcore.formats.parquet.parquet_footer import Footer
from mrcore.formats.row_form import Column
from mrcore.formats.schemas.column_ranges import Range
from mrcore.storage.inputs.byte_ranges import FileRanges

TYPES = {"i": "int", "f": "float", "s": "string", "b": "bool", "d": "date", "t": "timestamp", "m": "decimal(2)"}
SCHEMA = pa.schema(
    [
        ("i", pa.int64()),
        ("f", pa.float64()),
        ("s", pa.string()),
        ("b", pa.bool_()),
        ("d", pa.date32()),
        ("t", pa.timestamp("ns")),
        ("m", pa.decimal128(20, 2)),
    ]
)
BIG = (1 << 53) + 1  # its nearest float is another number
VALUES: dict[str, st.SearchStrategy[Any]] = {
    "i": st.sampled_from([-1, 0, 1, 2, BIG, BIG + 1]),
    "f": st.sampled_from([-math.inf, -0.0, 0.0, 0.5, 1.0, float(BIG), math.inf, math.nan]),
    "s": st.sampled_from(["", "a", "ab", "abc", "b", "é", "\U0001f600"]),
    "b": st.booleans(),
    "d": st.integers(1, 3).map(lambda day: datetime.date(1969, 12, day)),
    "t": st.integers(0, 48).map(lambda hour: datetime.datetime(1969, 12, 1 + hour // 24, hour % 24, 0, 0, 7)),
    "m": st.sampled_from(["-1.00", "0.00", "0.50", "1.25"]).map(Decimal),
}
ROWS = st.lists(
    st.tuples(*[st.none() | values for values in VALUES.values()]).map(lambda row: dict(zip(TYPES, row, strict=True))),
    min_size=1,
    max_size=4,
)


def compared(name: str) -> st.SearchStrategy[Expression]:
    """A column beside a value; ints also beside floats."""
    others = {"i": "f", "m": "i", "d": "t", "t": "d"}
    values = VALUES[name] | VALUES[others.get(name, name)]
    sides = st.tuples(st.just(Col(name)), (st.none() | values).map(lambda value: mr.lit(value).made))
    sides = st.one_of(sides, sides.map(lambda pair: pair[::-1]))
    return st.builds(Call, st.sampled_from(["equal", "less"]), sides)


CONDITIONS: st.SearchStrategy[Expression] = st.recursive(
    st.one_of(
        *map(compared, TYPES),
        st.sampled_from(list(TYPES)).map(lambda name: Call("is_null", (Col(name),))),
        st.just(Col("b")),
        st.sampled_from(["a", "b"]).map(lambda text: Call("contains", (Col("s"), Lit(text)))),
    ),
    lambda inner: (
        st.builds(Call, st.sampled_from(["and", "or"]), st.tuples(inner, inner))
        | st.builds(Call, st.just("not"), st.tuples(inner))
    ),
    max_leaves=5,
)


def ranges(rows: list[dict[str, Any]]) -> dict[str, Range]:
    """What a Parquet file with these rows says of them."""
    with tempfile.TemporaryFile() as file:
        pq.write_table(pa.Table.from_pylist(rows, SCHEMA), file)
        file.flush()
        footer = Footer(FileRanges(file.fileno()), b"rows")
    return footer.ranges(footer.row_groups[0], [Column(name, kind) for name, kind in TYPES.items()])


def is_true_of_one(condition: Expression, rows: list[dict[str, Any]]) -> bool:
    return any(function_of(condition, dict.__getitem__)(row) is True for row in rows)


@given(CONDITIONS, ROWS)
def test_no_row_is_lost(condition: Expression, rows: list[dict[str, Any]]) -> None:
    made = typed(condition, TYPES)
    if is_true_of_one(made, rows):
        assert may_be_true(made, ranges(rows))


@pytest.mark.parametrize(
    ("condition", "is_wanted"),
    [
        (mr.col("i") > 5, False),
        (mr.col("i") > 4, True),
        (mr.col("i") < 1, False),
        (mr.col("i") == 6, False),
        (mr.col("i").is_in([0, 9]), False),
        (mr.col("i").is_in([0, 3]), True),
        (mr.col("i") != 0, True),
        (mr.col("i").is_null(), False),
        (mr.col("n").is_null(), True),
        (~mr.col("n").is_null(), False),
        (mr.col("n") == 1, False),
        (mr.col("n") != 1, False),
        (mr.col("s") > "b", True),
        (mr.col("s") >= "c", False),
        (mr.col("f") < 0.5, False),
        (mr.col("f") > 9.0, True),
        (mr.col("f").between(3, 9), False),
        ((mr.col("i") > 5) | (mr.col("i") < 1), False),
        ((mr.col("i") > 5) & mr.col("s").contains("a"), False),
        (mr.col("i") > 5.5, False),
        (mr.col("i") == mr.col("f"), True),
        (mr.col("unknown") == 1, True),
        (mr.col("d") >= "2026-02-01", True),
        (mr.col("d") > datetime.date(2026, 2, 1), False),
        (mr.col("d") > "2026-02-01 01:00", False),
        (mr.col("m") > "2.5", False),
        (mr.col("m") > 2, True),
    ],
)
def test_column_ranges_decide_whether_a_condition_may_be_true(condition, is_wanted):
    known = {
        "i": Range(1, 5, has_nulls=False),
        "n": Range(has_values=False),
        "s": Range(b"a", b"b", is_cut=True),
        "f": Range(0.5, 1.5, has_nan=True),
        "d": Range(datetime.date(2026, 1, 1), datetime.date(2026, 2, 1)),
        "m": Range(Decimal("1.00"), Decimal("2.50")),
    }
    types = TYPES | {"n": "int", "unknown": "int"}
    (made,) = conditions_of([Where(typed(condition.made, types))])
    assert may_be_true(made, known) is is_wanted


def test_pruning_allows_for_a_truncated_string_bound():
    known = {"s": Range(b"a", b"bcd", is_cut=True)}
    for text, is_wanted in (("bcd", True), ("bcdz", True), ("bce", False), ("bc", True)):
        assert may_be_true((mr.col("s") >= text).made, known) is is_wanted


def test_conditions_end_before_a_step_that_may_fail():
    wanted = [(mr.col("i") > number).made for number in range(3)]
    renamed = Select((("x", Col("i")), ("y", Call("is_null", (Col("s"),)))))
    assert conditions_of([Where(wanted[0]), Where(wanted[1])]) == tuple(wanted[:2])
    computed = [Where(wanted[0]), Select((("j", (mr.col("i") * 2).made),)), Where((mr.col("j") > 1).made)]
    assert conditions_of(computed) == (wanted[0],)
    assert conditions_of([Where((mr.col("i") + 1 > 2).made), Where(wanted[0])]) == ()
    for failing in (mr.col("f").cast(int), mr.col("i").round(-18)):
        assert conditions_of([Where((failing > 2).made), Where(wanted[0])]) == ()
    found = conditions_of([renamed, Where((mr.col("x") > 2).made), Where(Col("y"))])
    assert found == (wanted[2], Col(""))

"""is_in, large expressions and the reading of numbers, in native code and in Python."""

import datetime
import functools
import itertools
import math
import operator
import random
from decimal import Decimal

import msgspec
import pytest

import mrcore as mr
from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import LET, SHOWN_WHOLE, Call, Col, Expression, function_of, show
from mrcore.engine.functions.row_functions import json_row
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.scan.pruning import may_be_true
from mrcore.formats.row_form import Column
from mrcore.formats.schemas.column_ranges import Range
from mrcore.kernels.base.memory import mapped_bytes
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns

DAY = datetime.date(2026, 1, 31)
NOON = datetime.datetime(2026, 1, 31, 12)
TOP = (1 << 63) - 1
MIDNIGHT = NOON.replace(hour=0)
NUMBERS = [0, 1, -3, 2**53 + 1, 2.0**53, -0.0, 1.5, 0.1, math.nan, math.inf, Decimal("1.50"), Decimal("-3.000")]
TIMES = [DAY, NOON, MIDNIGHT, "2026-01-31", "2026-01-31 12:00:00", datetime.date(1, 1, 1)]
CASES = {  # the values of a column, and those that they are compared with
    "int": ([0, 1, -3, 2, 2**53 + 1, 2**52], NUMBERS[:-1]),
    "float": ([0.0, -0.0, 1.0, 1.5, 0.1, 2.0**53, -3.0, math.nan, math.inf], NUMBERS),
    "decimal(2)": ([Decimal(one) for one in ("0.00", "1.50", "-3.00", "0.10")], [*NUMBERS[:3], *NUMBERS[4:], "0.1"]),
    "string": (["", "a", "ab", "b", "é", "a,b"], ["", "a", "b", "é", "zz", '"', "a,b"]),
    "binary": ([b"", b"a", b"\xff\0", "é".encode()], [b"", b"\xff\0", b"\xff", "é", "a"]),
    "bool": ([True, False], [True, False]),
    "date": ([DAY, datetime.date(1, 1, 1), datetime.date(2000, 1, 1)], TIMES),
    "timestamp": ([NOON, MIDNIGHT, datetime.datetime(1969, 1, 1)], TIMES),
}
x = mr.col("x")


def natively(steps, kind, values):
    columns = Columns([kind])
    reader = JsonReader(columns, [(b"x",)], [True])
    lines = [b'{"x":%s}\n' % msgspec.json.encode(one) if kind == "json" else json_row({"x": one}) for one in values]
    for at, one in enumerate(values):
        if type(one) is float and not math.isfinite(one):
            lines[at] = b'{"x":%s}\n' % (b"NaN" if one != one else b"Infinity")
    text = b"".join(lines) + b"\n" * 500
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == len(values), reader.fault
    return RowProgram((Column("x", kind),), tuple(steps)).run(columns).values(0)


def in_both(expression, kind, values):
    compute = function_of(typed(expression, {"x": kind}), dict.get)
    found = natively([Select((("y", expression),))], kind, values)
    assert found == [compute({"x": one}) for one in values]
    return found


@pytest.mark.parametrize("kind", CASES)
def test_is_in_gives_what_comparisons_give(kind):
    values = [*CASES[kind][0], None]
    others = [*CASES[kind][1], None]
    for wanted in [*itertools.combinations(others, 2), others, others[:-1]]:
        made = x.is_in(wanted).made
        spelled = functools.reduce(operator.or_, [x == mr.lit(one) for one in wanted]).made
        assert in_both(made, kind, values) == in_both(spelled, kind, values), wanted
        unknown = [function_of(one, dict.get) for one in (made, spelled)]  # as behind map()
        assert [unknown[0]({"x": one}) for one in values] == [unknown[1]({"x": one}) for one in values], wanted
        assert show(made, SHOWN_WHOLE) == show(spelled, SHOWN_WHOLE)  # by which a stream knows its steps


@pytest.mark.parametrize("count", [2, 3, 4, 7, 8, 9, 1025])
def test_each_value_of_a_set_is_found_and_no_other(count):
    numbers = [-TOP - 1, TOP, *range(-20, 20), *range(2020, 2060)]
    wanted = {2 * n - 4 for n in range(count)}
    assert in_both(x.is_in(wanted).made, "int", numbers) == [one in wanted for one in numbers]
    assert in_both(x.is_in(map(str, wanted)).made, "string", [*map(str, numbers)]) == [one in wanted for one in numbers]


def test_a_set_of_another_type_is_refused_as_a_comparison_is():
    with pytest.raises(mr.UsageError, match=r"\(x == 'b'\): got int and string"):
        typed(x.is_in([1, "b"]).made, {"x": "int"})


def test_long_sets_that_differ_in_one_value_have_different_texts():
    assert len({show(x.is_in([*range(999), last]).made, SHOWN_WHOLE) for last in (-1, -2)}) == 2


@pytest.mark.parametrize(
    ("condition", "is_wanted"),
    [
        (x.is_in(range(0, 9000, 10)), False),
        (x.is_in(range(0, 9000, 5)), True),
        (x.is_in([0.5, 11.0]), True),
        (x.is_in([1, None]), False),
        (~x.is_in([1, None]), False),
        (~x.is_in([11, 19]), True),
        (functools.reduce(operator.or_, [x == n for n in range(0, 9000, 10)]), False),
        (functools.reduce(operator.or_, [x == n for n in range(0, 900, 5)]), True),
    ],
)
def test_large_conditions_prune(condition, is_wanted):
    assert may_be_true(typed(condition.made, {"x": "int"}), {"x": Range(11, 19)}) is is_wanted


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", range(3))
def test_random_programs_with_shared_results_and_registers_are_correct(seed):
    dice = random.Random(seed)
    values = [*range(-5, 9), None]
    made = [(x, values)]
    for _ in range(300):
        (a, first) = made[-1]
        (b, second) = dice.choice(made)
        number = dice.randrange(1, 500)
        if dice.random() < 0.7:
            results = [None if None in pair else (sum(pair) + number) % 97 for pair in zip(first, second, strict=True)]
            made.append(((a + b + number) % 97, results))
        else:
            results = [q if p is not None and p < 50 else number for p, q in zip(first, second, strict=True)]
            made.append((mr.when(a < 50).then(b).otherwise(number), results))
    (condition, tested) = made[150]
    (last, wanted) = made[-1]
    assert last.made.operation == LET and in_both(last.made, "int", values) == wanted
    kept = [one for one, test in zip(wanted, tested, strict=True) if test is not None and test % 3]
    assert natively([Where((condition % 3 > 0).made), Select((("y", last.made),))], "int", values) == kept


def test_the_registers_of_a_long_choice_do_not_grow_with_its_cases():
    cases = functools.reduce(lambda made, n: made.when(x == n).then(f"v{n}"), range(1000), mr.when(x < 0).then(""))
    before = mapped_bytes()
    program = RowProgram((Column("x", "int"),), (Select((("y", cases.otherwise(None).made),)),))
    assert program and mapped_bytes() - before <= 4 << 20


def test_infinities_survive_the_json_of_a_streams_program():
    made = msgspec.json.decode(msgspec.json.encode((x < math.inf).made), type=Expression)
    assert in_both(made, "float", [1.0, math.inf]) == [True, False] and show(made) == "(x < inf)"


@pytest.mark.parametrize("kind", ["string", "json"])
@pytest.mark.parametrize("operation", ["parse_int", "parse_float"])
def test_numbers_are_read_from_text_with_gaps(operation, kind):
    call = Call(operation, (Col("x"),))
    texts = ["9", " +100 ", "NA", "", None, "-", 7 if kind == "json" else "7"]
    assert in_both(call, kind, texts) == [9, 100, None, None, None, None, 7]
    with pytest.raises(OverflowError, match=r"column x: '2\.5x'") as native:
        natively([Select((("y", call),))], kind, ["1", "2.5x"])
    with pytest.raises(OverflowError) as python:
        function_of(call, dict.get)({"x": "2.5x"})
    assert str(native.value) == str(python.value)

"""Comparisons of ints and decimals with a float: without floats they say the same."""

from decimal import Decimal

from hypothesis import example, given
from hypothesis import strategies as st

from mrcore.engine.expr.expressions import Call, Col, Lit, function_of
from mrcore.engine.expr.float_bounds import compared_exactly
from mrcore.kernels.values.value import DECIMALS

UNITS = st.integers(-(1 << 63), (1 << 63) - 1)
SCALES = {"int": 0, DECIMALS[2]: 2, DECIMALS[18]: 18}


@given(st.sampled_from(list(SCALES)), UNITS, st.integers(-2, 2), st.floats(allow_nan=False), st.booleans())
@example("int", (1 << 53) + 1, 0, 0.0, True)
@example(DECIMALS[2], 5, 0, 0.05, False)
def test_comparisons_rewritten_without_floats_give_the_same_result(kind, units, more, other, near):
    value: int | Decimal = units if kind == "int" else Decimal(units).scaleb(-SCALES[kind])
    literal = float(value) if near else other
    moved = min(max(units + more, -(1 << 63)), (1 << 63) - 1)
    row = {"x": moved if kind == "int" else Decimal(moved).scaleb(-SCALES[kind])}
    for operation in ("less", "equal"):
        for sides, kinds in (((Col("x"), Lit(literal)), (kind, "float")), ((Lit(literal), Col("x")), ("float", kind))):
            made = compared_exactly(operation, sides, kinds)
            if made is not None:
                found, wanted = [function_of(one, dict.__getitem__)(row) for one in (made, Call(operation, sides))]
                assert found == wanted


def test_a_price_is_compared_as_a_decimal():
    found = compared_exactly("less", (Col("x"), Lit(0.05)), (DECIMALS[2], "float"))
    assert found == Call("less", (Col("x"), Lit(5, DECIMALS[2])))
    assert compared_exactly("less", (Col("x"), Lit(float("nan"))), ("int", "float")) is None
    assert compared_exactly("less", (Col("x"), Col("y")), ("int", "float")) is None

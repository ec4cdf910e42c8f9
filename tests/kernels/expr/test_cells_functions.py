"""The kernels for wide numbers, against exact arithmetic in Python; and the rows that they hand to Python."""

import array
import itertools
import operator
import random
from decimal import Context, Decimal
from fractions import Fraction

import pytest

from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.formats.row_form import Column
from mrcore.kernels.expr.cells_functions import LIMB_BITS
from mrcore.kernels.values.arrow import ArrowReader
from mrcore.kernels.values.cell_objects import encoder_of
from mrcore.kernels.values.columns import Columns
from mrcore.plan.rewrite.cell_expressions import on_cells

EXACT = Context(prec=100)
TYPES = {"a": "decimal(38,18):cell", "b": "decimal(38,3):cell"}
A = Col("a")
B = Col("b")
SIZES = [0, 1, 1024, 1025]


def numbers(count, places, digits=38):
    rng = random.Random(count + places)
    units = [rng.randrange(1 - 10**size, 10**size) for size in rng.choices(range(1, digits + 1), k=count)]
    return [None if rng.random() < 0.1 else Decimal(f"{number}E-{places}") for number in units]


def buffers_of(cells):
    """Returns the bits, the offsets and the bytes that Arrow has for some cells."""
    bits = sum((cell is not None) << row for row, cell in enumerate(cells)).to_bytes(len(cells) // 8 + 1, "little")
    offsets = itertools.accumulate([len(cell or b"") for cell in cells], initial=0)
    return array.array("B", bits), array.array("i", offsets), array.array("B", b"".join(filter(None, cells)) + b" ")


def computed(expression, *columns):
    """Returns the values of an expression of ``a`` and ``b``, which are given as numbers or as cells."""
    types = dict(itertools.islice(TYPES.items(), len(columns)))
    buffers = [
        buffers_of([encoder_of(kind)(value) if isinstance(value, Decimal) else value for value in values])
        for kind, values in zip(types.values(), columns, strict=True)
    ]
    batch = Columns(tuple(types.values()))
    reader = ArrowReader(batch)
    reader.begin(len(columns[0]), [(0, *[part.buffer_info()[0] for part in parts]) for parts in buffers], buffers)
    expression = on_cells(typed(expression, types), types, makes_cells=False)
    program = RowProgram(tuple(itertools.starmap(Column, types.items())), (Select((("made", expression),)),))
    values = []
    while reader.read():
        values += program.run(batch).values(0)
    return values


def expected(function, *columns):
    return [None if None in values else function(*values) for values in zip(*columns, strict=True)]


@pytest.mark.parametrize("count", SIZES)
@pytest.mark.parametrize(("name", "function"), [("less", operator.lt), ("equal", operator.eq)])
def test_numbers_with_other_places_are_compared_exactly(count, name, function):
    columns = [*numbers(count, 18), Decimal("1.5")], [*numbers(count, 3), Decimal("1.5")]
    assert computed(Call(name, (A, B)), *columns) == expected(function, *columns)


@pytest.mark.parametrize("count", SIZES)
@pytest.mark.parametrize("name", ["add", "subtract", "multiply"])
def test_arithmetic_is_exact(count, name):
    columns = numbers(count, 18, 20), numbers(count, 3, 18)
    assert computed(Call(name, (A, B)), *columns) == expected(getattr(EXACT, name), *columns)


@pytest.mark.parametrize("name", ["add", "multiply"])
def test_a_result_of_more_than_38_digits_is_an_error(name):
    with pytest.raises(OverflowError, match="overflowed"):
        computed(Call(name, (A, B)), [Decimal("9" * 20)], [Decimal(2)])


def test_floats_are_the_nearest_ones():
    halfway = [Decimal(2**53 + 1), Decimal(2**53 + 3), EXACT.add(Decimal(2**53 + 1), Decimal("1E-18"))]
    values = numbers(1025, 18) + halfway
    assert computed(Call("to_float", (A,)), values) == expected(lambda value: float(Fraction(value)), values)


def test_wide_decimals_convert_to_text_and_ints():
    values = numbers(300, 18, 36)
    assert computed(Call("to_text", (A,)), values) == expected("{:f}".format, values)
    assert computed(Call("to_int", (A,)), values) == expected(int, values)


def test_five_limbs_make_a_number():
    values = numbers(300, 18)
    limbs = [computed(Call("cells.limb", (A, Lit(n), Lit(TYPES["a"]), Lit("int"))), values) for n in range(5)]
    units = expected(lambda *parts: sum(part << LIMB_BITS * n for n, part in enumerate(parts)), *limbs)
    assert units == expected(lambda value: Fraction(value) * 10**18, values)


def test_cells_of_any_length_are_numbers():
    """Parquet has shorter ones than the kernels write. Only Python makes and reads longer ones, as sums may be."""
    cells = [b"\xff", b"\1\0", (2**130).to_bytes(17), None]
    assert computed(Call("to_float", (A,)), cells) == [-1e-18, 256e-18, 2**130 / 10**18, None]


def test_an_operation_without_a_kernel_is_computed_by_python():
    values = numbers(1025, 18)
    assert computed(Call("absolute", (A,)), values) == expected(EXACT.abs, values)

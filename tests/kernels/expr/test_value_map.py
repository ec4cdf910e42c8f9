"""Long chains of choices by equality become one lookup, which gives what the chain means in Python."""

import datetime
import decimal
import random

from each import each
from row_batches import json_batches

import mrcore as mr
from mrcore import col
from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import function_of
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.engine.operators.row_steps import CompiledSteps, RowProgram
from mrcore.engine.operators.value_maps import VALUE_MAP
from mrcore.formats.row_form import Column

VALUES = {
    "int": lambda number: (number - 100) << number % 3 * 20,
    "float": lambda number: number / 4,
    "string": lambda number: "é" * (number % 3) + str(number or ""),
    "date": lambda number: datetime.date(1969, 12, 1) + datetime.timedelta(number),
    "decimal(2)": lambda number: decimal.Decimal(number).scaleb(-2),
    "bool": lambda number: number % 3 == 0,
}


def check(types, rows, steps, lookups):
    """Compares the last column of the steps, which are filters and then one projection."""
    columns = tuple(map(Column, types, types.values()))
    assert [step.operation for step in CompiledSteps(columns, steps).steps].count(VALUE_MAP) == lookups
    program = RowProgram(columns, steps)
    results = []
    for batch in json_batches(rows, tuple(types.values())):
        computed = program.run(batch)
        results += zip(*map(computed.values, range(computed.count)), strict=True)
    dicts = [dict(zip(types, row, strict=True)) for row in rows]
    for step in steps[:-1]:
        dicts = list(filter(function_of(typed(step.condition, types), dict.get), dicts))
    functions = [function_of(typed(expression, types), dict.get) for _, expression in steps[-1].columns]
    assert results == [tuple([function(row) for function in functions]) for row in dicts]


@each(
    ("key_type", "value_type"),
    [
        ("int", "string"),
        ("string", "float"),
        ("date", "decimal(2)"),
        ("decimal(2)", "bool"),
        ("string", "string"),
        ("float", "int"),
    ],
)
def test_a_chain_of_when_is_looked_up(key_type, value_type):
    rng = random.Random(1)
    key_of = VALUES[key_type]
    value_of = VALUES[value_type]
    chain = mr
    for number in [*range(0, 100, 2), 4]:  # more constants than have registers, and a key that comes again
        chain = chain.when(col("k") == key_of(number)).then(None if number == 6 else value_of(rng.randrange(99)))
    rows = [(rng.choice([None, key_of(number % 120)]), rng.choice([None, value_of(number)])) for number in range(1030)]
    steps = (Select((("x", chain.otherwise(col("v")).made),)),)
    check({"k": key_type, "v": value_type}, rows, steps, lookups=int(key_type != "float"))


def test_replace_handles_a_null_key_a_shared_subexpression_and_a_filter():
    inner = col("k").replace({number: -number for number in range(10)})
    outer = inner.replace({None: 7, **{-number: number + 100 for number in range(8)}})
    rows = [(None if number % 7 == 0 else number % 15,) for number in range(100)]
    steps = (Where((inner.fill_null(0) != -3).made), Select((("inner", inner.made), ("outer", outer.made))))
    check({"k": "int"}, rows, steps, lookups=2)

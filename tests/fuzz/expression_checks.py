"""Computes an expression natively and in Python, for the tests of the kernels that operations of namespaces have."""

from __future__ import annotations

from typing import Any

from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import Call, Col, Expression, function_of, literal_of
from mrcore.engine.functions.row_functions import json_row
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.formats.row_form import Column
from mrcore.kernels.formats.json import JsonReader
from mrcore.kernels.values.columns import Columns


def call(operation: str, *arguments: Any) -> Call:
    return Call(operation, tuple([one if isinstance(one, Call | Col) else literal_of(one) for one in arguments]))


def native(expression: Expression, types: dict[str, str], rows: list[dict[str, Any]]) -> list[Any]:
    floats = {name: Call("to_float", (Col(name),)) for name, kind in types.items() if kind == "float"}
    read = types | dict.fromkeys(floats, "string")  # JSON has no NaN
    steps = Select(tuple(floats.items()), True), Select((("x", expression),))
    program = RowProgram(tuple([Column(*one) for one in read.items()]), steps)
    columns = Columns(list(read.values()))
    reader = JsonReader(columns, [(name.encode(),) for name in types], [True] * len(types))
    found = []
    spelled = [{name: repr(one) if type(one) is float else one for name, one in row.items()} for row in rows]
    text = b"".join(map(json_row, spelled)) + b"\n" * 500
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        found += program.run(columns).values(0)
    assert not reader.fault
    return found


def both(expression: Expression, types: dict[str, str], rows: list[dict[str, Any]]) -> list[Any]:
    """Returns the values, which have the same types, signs and digits in both tiers."""
    compute = function_of(typed(expression, types), dict.get)
    for row, found in zip(rows, made := native(expression, types, rows), strict=True):
        assert repr(found) == repr(compute(row)), row
    return made

"""The native operations on lists, against what mrcore.engine.expr.list_operations says in Python that they mean."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Iterator
from typing import Any

import pytest
from list_cases import CALLS, ODD_FLOATS, SPLITS, TOP, method, rows_with_lists, rows_with_texts
from row_batches import json_batches

import mrcore as mr
from mrcore.engine.expr.expression_types import typed
from mrcore.engine.expr.expressions import Call, Col, Expression, Lit, fold, function_of
from mrcore.engine.functions.row_functions import json_row
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.formats.row_form import Column
from mrcore.kernels.values.columns import Columns, LineWriter


def batches_of(rows: list[dict[str, Any]], types: dict[str, str]) -> Iterator[Columns]:
    return json_batches([tuple(map(row.get, types)) for row in rows], tuple(types.values()))


def of_elements(expression: mr.Expr, kind: str) -> Expression:
    def of_call(call: Call, given: list[Expression]) -> Expression:
        return Call(call.operation, (*given[:-1], Lit(kind) if given[-1] == Lit("") else given[-1]))

    return fold(expression._calls, lambda leaf: leaf, of_call)


def program_of(expression: Expression, types: dict[str, str]) -> RowProgram:
    return RowProgram(tuple([Column(*one) for one in types.items()]), (Select((("made", expression),)),))


def in_python(expression: Expression, types: dict[str, str], rows: list[dict[str, Any]]) -> list[Any]:
    return list(map(function_of(typed(expression, types), dict.get), rows))


def natively(expression: Expression, types: dict[str, str], rows: list[dict[str, Any]]) -> tuple[list[Any], bytes]:
    program = program_of(expression, types)
    writer = LineWriter("jsonl", ["made"])
    values = []
    lines = []
    for made in map(program.run, batches_of(rows, types)):
        values += made.values(0)
        lines += map(bytes, writer.write(made))
    return values, b"".join([*lines, *writer.finish()])


def check(expression: Expression, types: dict[str, str], rows: list[dict[str, Any]]) -> None:
    expected = in_python(expression, types, rows)
    (values, text) = natively(expression, types, rows)
    assert list(map(repr, values)) == list(map(repr, expected)), expression
    if "float" not in types.values():  # lists have the bytes that Python writes
        assert text == b"".join([json_row({"made": one}) for one in expected])


@pytest.mark.parametrize("kind", CALLS)
def test_both_tiers_agree_on_list_methods(kind: str) -> None:
    rows = rows_with_lists(kind, 150, ODD_FLOATS if kind == "float" else [])
    types = {"v": "json", "i": "int", "x": kind}
    for call in CALLS[kind]:
        check(of_elements(method(mr, "list", call), kind), types, rows)


def test_both_tiers_agree_on_string_splits() -> None:
    rows = rows_with_texts(150)
    types = {"v": "string", "i": "int", "x": "string"}
    for call in SPLITS:
        expression = method(mr, "str", call)._calls
        check(expression, types, rows)
        assert ("list.split'" in repr(typed(expression, types))) == (".list" not in call)  # else no list is built


def test_list_methods_accept_elements_of_mixed_types() -> None:
    values = [1, 1.0, True, "1", None, [1, [2]], {"a": "}", "b": {"a": 2}}, {"é": 1.5}, {}, TOP, TOP + 1, "x"]
    rng = random.Random(1)
    types = {"v": "json", "f": "float"}
    v = mr.col("v").list
    rows = [{"v": rng.choices(values, k=rng.randrange(4))} for _ in range(200)]
    made = [v.len(), v.last(), v.reverse(), v.tail(2), *map(v.contains, (1, 1.0, True, "1", None, TOP))]
    first = of_elements(v.first(), "json")
    keys = [("a", "string"), ("é", "float")]
    fields = [Call("list.field", (first, Lit(key), Lit(False), Lit(kind))) for key, kind in keys]
    for expression in (*[of_elements(one, "json") for one in made], *fields):
        check(expression, types, rows)


@pytest.mark.parametrize(
    ("values", "expression", "kind", "expected"),
    [
        (["1", 2, None], mr.col("v").cast(list[int]), "", [1, 2, None]),
        (["1.5", 2], mr.col("v").cast(list[float]), "", [1.5, 2.0]),
        (["a", -2], mr.col("v").cast(list[str]), "", ["a", "-2"]),
        ([TOP, 1, -2], mr.col("v").list.sum(), "int", TOP - 1),
        ([TOP, 1], mr.col("v").list.sum(), "int", "overflowed int64"),
        (["x"], mr.col("v").cast(list[int]), "", 'does not fit type int: "x": cast to another'),
        ([1, 1.5], mr.col("v").list.max(), "int", r"does not fit type int: 1.5: .*cast\(list\[float\]\)"),
        ([TOP + 1], mr.col("v").list.first(), "int", "does not fit type int"),
        ([1], mr.col("v").list.join(""), "string", "does not fit type string: 1"),
        (["true"], mr.col("v").list.sum(), "bool", "does not fit type bool"),
        ("a", mr.col("v").list.len(), "json", 'not a list: "a"'),
        ({"a": 1}, mr.col("v").list.first(), "json", "not a list"),
        ([1], mr.col("v").list.get(-2), "int", r"index -2 is out of bounds: \[1\]: pass null_on_oob=True"),
        (["a b"], mr.col("v").list[0].str.split(" ").list[2], "string", 'index 2 is out of bounds: ."a","b".'),
    ],
)
def test_both_tiers_agree_on_element_conversions_and_their_errors(
    values: Any, expression: mr.Expr, kind: str, expected: Any
) -> None:
    rows = [{"v": values}]
    types = {"v": "json"}
    made = of_elements(expression, kind)
    for compute in (lambda: natively(made, types, rows)[0], lambda: in_python(made, types, rows)):
        if isinstance(expected, str):
            with pytest.raises(OverflowError, match=expected):
                compute()
        else:
            assert repr(compute()) == repr([expected])


def test_damaged_text_is_an_error_or_gives_some_value() -> None:
    """The sanitizers see whether a byte outside of it is read."""
    rng = random.Random(2)
    pieces = [*'[]{}",:\\ ', '"a"', "null", "1", "\\u00", "1e999", '"12345678']
    programs = [
        program_of(of_elements(method(mr, "list", call), kind), {"v": "json"})
        for call in ("len()", "sort()", "tail(2)", "last()")
        for kind in ("string", "float", "binary")
    ]
    programs.append(program_of(Call("list.field", (Col("v"), Lit("a"), Lit(True), Lit("string"))), {"v": "json"}))
    faults = 0
    one_row = Columns(())
    one_row.rows = 1
    for _ in range(400):
        first, last = rng.choice(["[]", "{}"])
        text = first + "".join(rng.choices(pieces, k=rng.randrange(7))) + last
        batch = RowProgram((), (Select((("v", Lit(text, "json")),)),)).run(one_row)
        for program in programs:
            faults += 1
            with contextlib.suppress(OverflowError):
                faults -= program.run(batch).rows
    assert 0 < faults < 400 * len(programs)

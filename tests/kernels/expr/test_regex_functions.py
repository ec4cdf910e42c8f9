"""The kernels of ``regex.*`` against the same operations in Python."""

from __future__ import annotations

import json
import random

import pytest
from regex_cases import random_pattern, random_texts, use_library

import mrcore as mr
from mrcore.engine.expr.expressions import Call, Col, Lit, function_of
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.regex.search import matcher_of
from mrcore.formats.row_form import Column
from mrcore.kernels.expr.regex_functions import MatchFunction
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.rows import RowSink

OPTIONS = [
    ("contains",), ("find",), ("count_matches",), ("extract", 1), ("extract_all",), ("extract_groups",),
    ("replace", "<$1$0$$>", 2), ("replace", "", -1), ("split", False), ("split", True),
]  # fmt: skip


def natively(calls: list[Call], texts: list[str | None]) -> list[list[object]]:
    program = RowProgram((Column("s", "string"),), (Select(tuple([(f"c{at}", one) for at, one in enumerate(calls)])),))
    found: list[list[object]] = [[] for _ in calls]

    def take(batch: object) -> None:
        made = program.run(batch)
        for at, values in enumerate(found):
            values += made.values(at)

    sink = RowSink(["s"], ["string"], lambda index, value: value, take)
    Chain((), sink).push_all([{"s": text} for text in texts], "flat_map")
    sink.finish()
    return found


def check(pattern: str, texts: list[str | None]) -> None:
    calls = [Call(f"regex.{name}", (Col("s"), Lit(pattern), *map(Lit, rest))) for name, *rest in OPTIONS]
    for call, values in zip(calls, natively(calls, texts), strict=True):
        compute = function_of(call, lambda row, name: row)
        assert json.dumps(values) == json.dumps([compute(text) for text in texts]), call


def test_batches_give_what_single_values_do(monkeypatch: pytest.MonkeyPatch) -> None:
    use_library(monkeypatch, "re")
    rng = random.Random(3)
    for _ in range(25):
        pattern = f"({random_pattern(rng, is_python=False)})"
        try:
            mr.col("s").str.find(pattern)
        except mr.UsageError:
            continue
        check(pattern, [*random_texts(rng, 30), None])


def test_regex_results_may_exceed_the_initial_buffer() -> None:
    check(r'(\d)"', ['1"\\' * 40_000, None, *['2"é'] * 1100])


def test_a_template_cannot_name_a_missing_group() -> None:
    with pytest.raises(ValueError, match="refers to group 1, but"):
        MatchFunction(matcher_of("a", [0]), "replace", [(b"", 1)])
    with pytest.raises(ValueError, match="needs a group"):
        MatchFunction(matcher_of("a", []), "find")

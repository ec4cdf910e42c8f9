"""An operator is added by one module and one entry."""

import pytest
import toy_operator

import mrcore as mr
from mrcore.engine.functions import OPERATORS, Implementation
from mrcore.plan.nodes import Operate

HERE = mr.Inline()


@pytest.fixture
def rows(tmp_path, monkeypatch):
    monkeypatch.setitem(OPERATORS, "multiples", Implementation("toy_operator.Multiples", toy_operator.python_step))
    monkeypatch.setattr(toy_operator, "python_calls", [])
    (tmp_path / "in.csv").write_text("whole,real\n" + "".join(f"{number},{number}.0\n" for number in range(10)))
    return mr.read_csv(tmp_path / "in.csv")


def multiples(rows, column):
    return mr.Dataset(Operate(rows.plan, toy_operator.Multiples(column, 3)))


@pytest.mark.parametrize(("column", "is_native"), [("whole", True), ("real", False)])
def test_a_new_operator_runs_natively_where_it_can_and_explain_shows_it(rows, column, is_native):
    kept = multiples(rows, column)
    assert [row["whole"] for row in kept.collect(HERE)] == [0, 3, 6, 9]
    assert len(toy_operator.python_calls) == (0 if is_native else 10)
    stages = kept.explain(HERE).partition("stage 0")[2]
    assert f"multiples({column}, 3)" in stages
    assert (f"multiples({column}, 3) [python]" in stages) is not is_native


def test_a_new_operator_composes_with_functions_shuffles_and_resumable_sinks(rows, tmp_path):
    doubled = rows.map(lambda row: {"whole": 2 * row["whole"]}).named(whole=int).sort_by("whole", descending=True)
    kept = multiples(doubled, "whole").named(whole=int)
    kept.write_csv(tmp_path / "out.csv", executor=HERE, resume=True)
    assert (tmp_path / "out.csv").read_text().split() == ["whole", "18", "12", "6", "0"]

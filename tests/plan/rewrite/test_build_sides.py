"""Which side of a join filters the other, and that loops shuffle what stays the same once."""

import pytest

import mrcore as mr
from mrcore import col
from mrcore.dataflow.expr.expressions import expression_of
from mrcore.plan.selectivity import selectivity
from mrcore.runtime.stages import table_steps


@pytest.mark.parametrize(
    ("condition", "least", "most"),
    [
        (col("a") == 1, 0.1, 0.1),
        (col("a") != 1, 0.9, 0.9),
        ((col("a") >= 1) & (col("a") < 9), 0.2, 0.25),
        (col("a").is_in([1, 2, 3]), 0.2, 0.3),
        (col("a").is_in([]), 0, 0),
        (~col("t").like("x%"), 0.9, 0.9),
        (col("flag"), 0.5, 0.5),
    ],
)
def test_selectivity_without_statistics_is_in_the_expected_range(condition, least, most):
    assert least <= selectivity(expression_of(condition).made) <= most


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        (col("a") < 10, 0.1),
        (col("a") > 89, 0.1),
        (col("a").is_between(20, 29), 0.1),
        (col("a") == 5, 0.01),
        (col("a") < -5, 0),
        ((col("a") < 10) & (col("a") > 50), 0),
        ((col("a") < 50) & (col("b") == 1), 0.05),
    ],
)
def test_selectivity_is_estimated_from_the_bounds_of_a_column(condition, expected):
    assert selectivity(expression_of(condition).made, {"a": (0, 99)}.get) == pytest.approx(expected)


def test_the_side_with_fewer_bytes_goes_first(tmp_path):
    for name, rows in (("few", 100), ("many", 10_000)):
        (tmp_path / f"{name}.csv").write_text("k,v\n" + "".join(f"{number},{number}\n" for number in range(rows)))
    few = mr.read_csv(tmp_path / "few.csv")
    many = mr.read_csv(tmp_path / "many.csv")
    some = few.where(col("v") > 5)
    others = many.where(col("v") > 5)
    assert "the keys of the left input filter" in some.join(others, "k").explain()
    assert "the keys of the right input filter" in others.join(some, "k").explain()
    assert "the keys of the left input filter" in few.join(many, "k").explain()
    assert "input filter" not in many.join(many, "k").explain()


@pytest.mark.parametrize("limit", [0, table_steps.TABLE_BYTES])
def test_a_loop_reads_its_invariant_input_once(tmp_path, monkeypatch, limit):
    monkeypatch.setattr(table_steps, "TABLE_BYTES", limit)
    (tmp_path / "links.csv").write_text("a,b\n" + "".join(f"{n % 100},{n * 7 % 100}\n" for n in range(1000)))
    links = mr.read_csv(tmp_path / "links.csv")
    ranks = links.group_by("a").agg(rank=mr.count())

    def once(ranks):
        sums = links.join(ranks, on="a").group_by("b").agg(rank=mr.sum("rank"))
        return sums.select(a=col("b"), rank=col("rank") % 1000)

    counted = ranks.iterate(once, 5).write_csv(tmp_path / "o", executor=mr.Inline()).counters
    # They are read for the first ranks, for the first round, which holds the ranks in memory, and for all others.
    assert counted["records_in"] == 3 * 1000

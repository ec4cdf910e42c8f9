"""Which side of a join is shuffled first, and that loops shuffle what stays the same once."""

import pytest

import mrcore as mr
from mrcore import col
from mrcore.dataflow.expressions import expression_of
from mrcore.plan.rewrite.build_sides import selectivity


@pytest.mark.parametrize(("condition", "least", "most"), [
    (col("a") == 1, 0.1, 0.1), (col("a") != 1, 0.9, 0.9), ((col("a") >= 1) & (col("a") < 9), 0.2, 0.25),
    (col("a").is_in([1, 2, 3]), 0.2, 0.3), (col("a").is_in([]), 0, 0), (~col("t").like("x%"), 0.9, 0.9),
    (col("flag"), 0.5, 0.5),
])  # fmt: skip
def test_guesses(condition, least, most):
    assert least <= selectivity(expression_of(condition).made) <= most


def test_the_side_with_fewer_bytes_goes_first(tmp_path):
    for name, rows in (("few", 100), ("many", 10_000)):
        (tmp_path / f"{name}.csv").write_text("k,v\n" + "".join(f"{number},{number}\n" for number in range(rows)))
    few, many = mr.read_csv(tmp_path / "few.csv"), mr.read_csv(tmp_path / "many.csv")
    both = few.where(col("v") > 5).join(many.where(col("v") > 5), "k").explain()
    assert both.index("shuffled for") < both.index("already shuffled")
    first = both.partition("stage 1")[0].rpartition("map")[2]
    assert "few.csv" in both and "k int, v int" in first
    assert "shuffled" not in few.join(many, "k").explain()


def test_a_loop_shuffles_what_stays_the_same_once(tmp_path):
    (tmp_path / "links.csv").write_text("a,b\n" + "".join(f"{n % 100},{n * 7 % 100}\n" for n in range(1000)))
    links = mr.read_csv(tmp_path / "links.csv")
    ranks = links.group_by("a").agg(rank=mr.count())

    def once(ranks):
        sums = links.join(ranks, on="a").group_by("b").agg(rank=mr.sum("rank"))
        return sums.select(a=col("b"), rank=col("rank") % 1000)

    counted = ranks.iterate(once, 5).write_csv(tmp_path / "o", executor=mr.Inline()).counters
    # They are read for the first ranks, for the first round, which holds the ranks in memory, and for all others.
    assert counted["records_in"] == 3 * 1000

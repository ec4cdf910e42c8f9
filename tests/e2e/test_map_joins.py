"""Joins whose map tasks hold the side that was shuffled first give what joins in reduce tasks give."""

import random

import pytest
from each import thinned

import mrcore as mr
from mrcore.plan.rewrite import broadcast_joins
from mrcore.runtime.stages.python_tasks import PythonTasks


@pytest.fixture
def tables(tmp_path, monkeypatch):
    """Sales and customers: keys of two columns with nulls, in one that no other has, and several rows for some."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)  # so that no side is held without a shuffle
    rng = random.Random(3)
    texts = ["", '""', '"a, b"', "é", "long " * 20]
    sales = [f"{rng.randrange(60)},{rng.choice(texts)},{rng.random():.3f},2024-01-{n % 28 + 1:02}" for n in range(9000)]
    customers = [f"{n % 50},{texts[n % 5]},{n / 4},{n}.{n % 10}0" for n in range(200)]
    (tmp_path / "sales.csv").write_text("id,text,amount,day\n" + "\n".join(sales))
    (tmp_path / "customers.csv").write_text("id,text,amount,paid\n" + "\n".join(customers))
    return mr.read_csv("sales.csv"), mr.read_csv("customers.csv", types={"paid": "decimal(2)"})


ALL = {"n": mr.count(), "s": mr.sum("amount"), "t": mr.max("text")}
CASES = {
    "right first": lambda sales, few: sales.join(few, on=["id", "text"]).group_by("day").agg(p=mr.sum("paid"), **ALL),
    "left first": lambda sales, few: few.join(sales, on="id").where(mr.col("amount_right") > 0.2)
    .group_by("paid", "text").agg(x=mr.median("amount_right"), d=mr.min("day"), **ALL),
    "semi": lambda sales, few: sales.join(few, on="id", how="semi").group_by("id").agg(**ALL),
    "joined again": lambda sales, few: sales.join(few, on="id").join(few.where(mr.col("id") > 3), "text", suffix="_too")
    .group_by("day").agg(n=mr.count(), p=mr.sum("paid"), q=mr.sum("paid_too")),
    "behind a join": lambda sales, few: sales.join(sales.join(few, on="id").select("day", "paid"), on="day")
    .group_by("paid").agg(n=mr.count(), s=mr.sum("amount")),
}  # fmt: skip


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("case", "form"), thinned(CASES, ["csv", "parquet"]))
def test_groups_are_the_same(tables, monkeypatch, case, form):
    sales, customers = tables
    if form == "parquet":
        sales.write_parquet("sales", executor=mr.Inline())
        sales = mr.read_parquet("sales")
    rows, made = CASES[case](sales, customers.where(mr.col("paid") < 60)), []
    specs = PythonTasks.map_join_specs
    monkeypatch.setattr(PythonTasks, "map_join_specs", lambda tasks, index: made.append(index) or specs(tasks, index))
    found = rows.collect(mr.Inline())
    assert found and made
    assert "broadcast hash join, if the build side takes at most" in rows.explain()
    assert rows.collect(mr.Local(workers=2)) == found
    made.clear()
    monkeypatch.setattr(broadcast_joins, "TABLE_BYTES", 0)
    assert CASES[case](sales, customers.where(mr.col("paid") < 60)).collect(mr.Inline()) == found
    assert not made


@pytest.mark.parametrize("rows", [
    lambda sales, few: sales.join(few, on="id"),
    lambda sales, few: sales.join(few, on="id").group_by("day").agg(first=mr.first("amount")),
    lambda sales, few: sales.join(few, on="id", how="left").group_by("day").agg(**ALL),
    lambda sales, few: sales.join(few, left_on="id", right_on="amount").group_by("day").agg(n=mr.count()),
    lambda sales, few: few.join(sales, on="id", how="semi").group_by("id").agg(**ALL),
], ids=["rows", "first", "left", "ints with floats", "semi of the few"])  # fmt: skip
def test_joins_that_need_both_shuffles(tables, monkeypatch, rows):
    """Because the order of their rows shows, or because rows without partner count."""
    monkeypatch.setattr(PythonTasks, "map_join_specs", lambda *_: pytest.fail("no map task can do this alone"))
    sales, customers = tables
    assert rows(sales, customers.where(mr.col("paid") < 60)).collect(mr.Inline())


def test_a_side_with_many_rows_is_not_held(tables, monkeypatch):
    sales, customers = tables
    rows = sales.join(customers.where(mr.col("paid") < 60), on="id").group_by("day").agg(**ALL)
    wanted = rows.collect(mr.Inline(memory="40MiB"))
    monkeypatch.setattr(PythonTasks, "map_join_specs", lambda *_: pytest.fail("this table is too large"))
    monkeypatch.setattr(broadcast_joins, "TABLE_BYTES", 4000)
    assert rows.collect(mr.Inline()) == wanted


def test_an_int_that_leaves_its_range_is_an_error(tables):
    sales, customers = tables
    rows = sales.join(customers.where(mr.col("paid") < 60), on="id").with_columns(x=(mr.col("id") + 1) * 2**62)
    with pytest.raises(mr.MrcoreError, match="an int overflowed int64"):
        rows.group_by("day").agg(x=mr.max("x")).collect(mr.Inline())

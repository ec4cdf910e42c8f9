"""A join whose strategy is chosen at run time gives the same rows with each of them."""

import random

import pytest
from each import thinned

import mrcore as mr
from mrcore.plan.physical import lower
from mrcore.plan.rewrite import broadcast_joins, tiers
from mrcore.runtime.stages import table_steps
from mrcore.runtime.stages.stage_steps import StageSteps


@pytest.fixture
def tables(tmp_path, monkeypatch):
    """Sales and customers: keys of two columns with nulls, in one that no other has, and several rows for some."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)  # so that the plan leaves the choice to the run
    rng = random.Random(3)
    texts = ["", '""', '"a, b"', "é", "long " * 20]
    sales = [f"{rng.randrange(60)},{rng.choice(texts)},{rng.random():.3f},2024-01-{n % 28 + 1:02}" for n in range(3000)]
    customers = [f"{n % 50},{texts[n % 5]},{n / 4},{n}.{n % 10}0" for n in range(200)]
    (tmp_path / "sales.csv").write_text("id,text,amount,day\n" + "\n".join(sales))
    (tmp_path / "customers.csv").write_text("id,text,amount,paid\n" + "\n".join(customers))
    return mr.read_csv("sales.csv"), mr.read_csv("customers.csv", types={"paid": "decimal(2)"})


def by_day(rows):
    return rows.group_by("day").agg(n=mr.count(), s=mr.sum("amount"), t=mr.max("text"))


def by_paid(rows):
    return rows.group_by("paid", "id").agg(n=mr.count(), s=mr.sum("amount"), t=mr.min("text"))


def looped(sales, few):
    def once(ranks):
        sums = sales.join(ranks, on="id").group_by("id").agg(rank=mr.sum("rank"))
        return few.select("id").join(sums, on="id", how="left").select("id", rank=mr.col("rank") % 97)

    return few.select("id", rank=mr.col("id") + 1).iterate(once, 3).group_by("id").agg(rank=mr.sum("rank"))


CASES = {  # with the number of joins that are broadcast
    "right": (1, lambda sales, few: by_paid(sales.join(few, on=["id", "text"]))),
    "left": (1, lambda sales, few: by_paid(few.join(sales, on="id").where(mr.col("amount_right") > 0.2))),
    "floats": (1, lambda sales, few: by_paid(few.join(sales, on="amount"))),
    "left join": (1, lambda sales, few: by_paid(sales.join(few, on="id", how="left"))),
    "right join": (1, lambda sales, few: by_paid(few.join(sales, on="id", how="right"))),
    "semi": (1, lambda sales, few: by_day(sales.join(few, on="text", how="semi"))),
    "semi of few": (1, lambda sales, few: by_paid(few.join(sales, on=["id", "text"], how="semi"))),
    "anti of few": (1, lambda sales, few: by_paid(few.join(sales.where(mr.col("id") > 9), on="id", how="anti"))),
    "left join of few": (1, lambda sales, few: by_day(few.join(sales, on="id", how="left"))),
    "chain": (2, lambda sales, few: by_day(sales.join(few, on="id").join(few, on=["id", "paid"], suffix="_too"))),
    "behind a join": (2, lambda sales, few: by_day(sales.join(sales.join(few, on="id").select("amount"), "amount"))),
    "no rows": (1, lambda sales, few: by_day(sales.join(few.where(mr.col("id") < 0), on="id", how="anti"))),
    "sorted": (1, lambda sales, few: sales.join(few, on="id").select("day", "paid").sort_by("paid", "day")),
    "loop": (6, looped),
    "union": (2, lambda sales, few: by_day(sales.join(few, "id", how="semi").union(sales.join(few, "id", how="anti")))),
}
LIMITS = {
    "private": {}, "mapped": {"PRIVATE_BYTES": -1}, "shuffled": {"TABLE_BYTES": 0}, "tight": {"TABLE_BYTES": 4000},
}  # fmt: skip


def written(rows, monkeypatch, limits, name, **how):
    """Returns the text of a result, and the counters of its job."""
    with monkeypatch.context() as patch:
        for constant, value in LIMITS[limits].items():
            patch.setattr(table_steps, constant, value)
        counters = rows.write_csv(f"{name}/", **{"executor": mr.Inline(), "reducers": 1, **how}).counters
    with open(f"{name}/part-00000") as file:
        return file.read(), counters


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("case", "form"), thinned(CASES, ["csv", "parquet"]))
def test_all_join_strategies_give_the_same_rows(tables, monkeypatch, case, form):
    sales, customers = tables
    if form == "parquet":
        sales.write_parquet("sales", executor=mr.Inline())
        sales = mr.read_parquet("sales")
    joins, query = CASES[case]
    rows = query(sales, customers.where(mr.col("paid") < 60))
    assert "broadcast hash join if its build side" in rows.explain()
    found = {limits: written(rows, monkeypatch, limits, limits) for limits in LIMITS}
    assert len({text for text, _ in found.values()}) == 1 and found["private"][0].count("\n") > 1
    assert [found[one][1].get("adaptive_broadcasts", 0) for one in ("private", "mapped")] == [joins] * 2
    assert "adaptive_broadcasts" not in found["shuffled"][1]


@pytest.mark.slow
@pytest.mark.parametrize("how", ["inner", "semi", "left", "anti"])
def test_a_scan_tests_each_column_of_a_composite_key(tmp_path, how):
    arrow = pytest.importorskip("pyarrow")
    parquet = pytest.importorskip("pyarrow.parquet")
    many = {"a": [n % 7 or None for n in range(1000)], "b": range(1000)}
    parquet.write_table(arrow.table(many), tmp_path / "many.parquet", row_group_size=100)
    (tmp_path / "few.csv").write_text("a,b\n1,15\n2,15\n1,16\n,14\n")
    rows = mr.read_parquet(tmp_path / "many.parquet").join(mr.read_csv(tmp_path / "few.csv"), ["a", "b"], how)
    counters = rows.agg(n=mr.count()).write_csv(tmp_path / "out.csv", single=True, executor=mr.Inline()).counters
    expected = {"inner": (1, 9), "semi": (1, 9), "left": (1000, 0), "anti": (999, 0)}[how]
    assert (int((tmp_path / "out.csv").read_text().split()[1]), counters.get("row_groups_skipped", 0)) == expected


def test_workers_map_the_tables_of_a_chain(tables, monkeypatch):
    rows = CASES["chain"][1](*tables)
    text, counters = written(rows, monkeypatch, "mapped", "a", executor=mr.Local(workers=2))
    assert (text, counters["adaptive_broadcasts"]) == (written(rows, monkeypatch, "shuffled", "b")[0], 2)


@pytest.mark.parametrize(
    "rows",
    [
        lambda sales, few: sales.join(few, on="id"),
        lambda sales, few: sales.join(few, on="id").sort_by("day"),
        lambda sales, few: sales.join(few, on="id").group_by("day").agg(first=mr.first("amount")),
        lambda sales, few: by_day(sales.join(few, on="id", how="outer")),
        lambda sales, few: by_day(sales.join(few, left_on="id", right_on="amount")),
    ],
    ids=["rows", "ties", "first", "outer", "ints with floats"],
)
def test_joins_that_need_a_shuffle_are_not_broadcast(tables, rows):
    sales, customers = tables
    assert "broadcast" not in rows(sales, customers.where(mr.col("paid") < 60)).explain()


@pytest.mark.parametrize("limits", ["private", "mapped"])
def test_a_runtime_filter_spares_the_shuffle_and_changes_no_byte(tables, monkeypatch, limits):
    sales, customers = tables
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)
    rows = sales.join(customers.where(mr.col("paid") < 3), on="id")
    text, counters = written(rows, monkeypatch, limits, "a")
    monkeypatch.setattr("mrcore.plan.rewrite.build_sides.choose_build_sides", lambda plan: plan)
    wanted, unfiltered = written(rows, monkeypatch, limits, "b")
    assert text == wanted and counters["records_in"] == unfiltered["records_in"]
    assert 10 * counters["map_bytes"] < unfiltered["map_bytes"]


@pytest.mark.slow
@pytest.mark.parametrize(("case", "limits"), [("chain", "mapped"), ("loop", "shuffled")])
def test_a_job_resumes_with_the_limit_of_its_first_run(tables, monkeypatch, case, limits):
    rows = CASES[case][1](tables[0], tables[1].where(mr.col("paid") < 60))
    run = StageSteps.run
    steps = [0, -1]

    def counted(*arguments, **options):
        steps[0] += 1
        if steps[0] == steps[1]:
            raise KeyboardInterrupt
        return run(*arguments, **options)

    monkeypatch.setattr(StageSteps, "run", counted)
    wanted, counters = written(rows, monkeypatch, limits, "whole")
    workers = mr.Local(workers=1)
    for stop in (steps[0] // 2 + 1, steps[0]):
        steps[:] = 0, stop
        with pytest.raises(KeyboardInterrupt):
            written(rows, monkeypatch, limits, f"o{stop}", executor=workers)
        steps[1] = -1
        later = "mapped" if limits == "mapped" else "private"
        text, resumed = written(rows, monkeypatch, later, f"o{stop}", executor=workers, resume=True)
        assert (text, resumed.get("adaptive_broadcasts")) == (wanted, counters.get("adaptive_broadcasts"))


def test_an_int_that_leaves_its_range_is_an_error(tables):
    sales, customers = tables
    rows = sales.join(customers.where(mr.col("paid") < 60), on="id").with_columns(x=(mr.col("id") + 1) * 2**62)
    with pytest.raises(mr.MrcoreError, match="an int overflowed int64"):
        rows.group_by("day").agg(x=mr.max("x")).collect(mr.Inline())
    large = customers.where(mr.col("paid") < 60).with_columns(x=(mr.col("id") + 1) * 2**62)
    with pytest.raises(mr.UserCodeError, match=r"an int overflowed int64.*customers\.csv"):
        sales.join(large, on="id").collect(mr.Inline())


@pytest.mark.slow
def test_a_resumed_job_repeats_a_join_whose_order_of_rows_has_come_to_matter(tables, monkeypatch):
    joined = tables[0].join(tables[1].where(mr.col("paid") < 60), on="id").select("id", "paid")
    run = StageSteps.run
    workers = mr.Local(workers=1)

    def interrupted(self, stage, *arguments, **options):
        if stage == len(self.graph.stages) - 1:
            raise KeyboardInterrupt
        return run(self, stage, *arguments, **options)

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(StageSteps, "run", interrupted)
        written(joined.sort_by("id", "paid"), monkeypatch, "mapped", "out", executor=workers)
    text, _ = written(joined.sort_by("id"), monkeypatch, "mapped", "out", executor=workers, resume=True)
    assert text.splitlines() == written(joined.sort_by("id"), monkeypatch, "mapped", "whole")[0].splitlines()


BETWEEN_STAGES = {
    "union": lambda sales, few: sales.join(few, "id", how="semi").union(sales.sort_by("amount")),
    "both joins": lambda sales, few: sales.join(few, "text", how="anti").union(sales.join(few, "text", how="semi")),
    "limit": lambda sales, few: sales.where(mr.col("id") > 5).limit(1777),
    "limit of all": lambda sales, few: sales.limit(5000),
    "limit of none": lambda sales, few: sales.where(mr.col("id") < 0).limit(20),
    "limit of a union": lambda sales, few: sales.union(sales).limit(3001),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("case", BETWEEN_STAGES)
def test_rows_reach_unions_and_limits_without_python_objects(tables, monkeypatch, case):
    rows = BETWEEN_STAGES[case](*tables)
    assert "Python objects" not in by_day(rows).explain()
    tables[0].write_parquet("sales", executor=mr.Inline())
    days = BETWEEN_STAGES[case](*[mr.read_parquet("sales")] * 2).group_by("day").agg(n=mr.count())
    assert "amount" not in days.explain().split("\n\n")[1], "no result shows the sort by that column"
    found = []
    for name, how in {"a": {}, "b": {"split": "9KiB", "executor": mr.Inline(memory="200MiB")}}.items():
        rows.write_csv(f"{name}.csv", single=True, **{"executor": mr.Inline(), **how})
        found.append(mr.read_csv(f"{name}.csv", schema="id int, text string, amount float, day string").collect())
    groups = by_day(rows).collect(mr.Inline())
    monkeypatch.setattr(lower, "choose_tiers", lambda plan, native: tiers.choose_tiers(plan, native=False))
    assert found == [rows.collect(mr.Inline())] * 2 and groups == by_day(rows).collect(mr.Inline())


def test_a_limit_counts_the_same_rows_whichever_columns_are_read_later(tmp_path):
    (tmp_path / "x.csv").write_text("k,v\n0,0\n1,x\n2,2\n3,3\n")
    rows = mr.read_csv(tmp_path / "x.csv", types={"v": int}).limit(3).select("k")
    assert rows.collect(mr.Local(workers=1, skip_bad=1)) == [{"k": 0}, {"k": 2}, {"k": 3}]


def test_rows_keep_what_a_filter_has_added(tables):
    marked = tables[1].filter(lambda row: row.setdefault("seen", True))
    shared = marked.where(mr.col("id") < 9)
    for rows in marked.limit(5).map(dict), shared.union(shared):
        assert {row.get("seen") for row in rows.collect(mr.Inline())} == {True}

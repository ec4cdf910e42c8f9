"""Joins are reordered and aggregations reduced where that pays, and no row, file, error or counter shows it."""

import csv
import math
import random
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from plan_reference import interpret

import mrcore as mr
from mrcore import col
from mrcore.base import config
from mrcore.plan.nodes import Collect, GroupBy, Join, Table, first_source, walk
from mrcore.plan.physical import partitions
from mrcore.plan.rewrite import broadcast_joins, join_order, prepare, semi_join_reduction, shared_joins

HERE = mr.Inline()
KEYS = ("a", "b", "s")


def write(folder, name, **columns):
    pq.write_table(pa.table({column: list(values) for column, values in columns.items()}), folder / f"{name}.parquet")
    return mr.read_parquet(folder / f"{name}.parquet")


@pytest.fixture
def always(monkeypatch):
    """Applies both rules wherever they are allowed."""
    monkeypatch.setattr(join_order, "INPUT_BYTES_MIN", 0)
    monkeypatch.setattr(join_order, "COST_RATIO_MAX", math.inf)
    monkeypatch.setattr(semi_join_reduction, "ROWS_MIN", 0)
    monkeypatch.setattr(semi_join_reduction, "SHARE_MAX", math.inf)
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)


def never(monkeypatch):
    monkeypatch.setattr(join_order, "optimize_joins", lambda plan: plan)


# ---- the law of all rules


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    """The rows of small files by path. All have the same names, so that joins need suffixes."""
    folder = tmp_path_factory.mktemp("random")
    rng = random.Random(57)
    rows_by_path = {}
    for number, count in enumerate((3, 5, 8, 12, 20, 4, 6, 7, 9, 10, 11, 14)):
        choices = {"a": [*range(4), None], "b": range(3), "s": ["x", "y"], "f": [0.0, -0.0, 1.0], "v": range(50)}
        rows = [{name: rng.choice(values) for name, values in choices.items()} for _ in range(count)]
        rows[-1]["a"] = 1
        rows[0]["v"] = 1 << 62 if number == 2 else 0
        path = folder / f"{number}.{'csv' if number == 3 else 'parquet'}"
        if number == 3:
            with path.open("w") as file:
                writer = csv.DictWriter(file, choices)
                writer.writeheader()
                writer.writerows(rows)
        else:
            pq.write_table(pa.Table.from_pylist(rows), path)
        rows_by_path[str(path)] = rows
    return rows_by_path


class RandomJoins:
    """Makes a tree of joins, with filters and projections between them."""

    def __init__(self, seed, sources):
        self.rng = random.Random(seed)
        self.sources = sources
        self.names = 0

    def query(self):
        rows = self.tree(self.rng.randint(3, 6))
        key = self.column(rows)
        value = self.column(rows, "int")
        ending = self.rng.choice(["groups", "ties"] * 3 + ["first", "rows", "correlated", "correlated"])
        if ending == "rows":
            return rows
        if ending == "correlated":
            by = self.rng.choice([["a"], ["a", "b"]])
            groups = self.step(self.rng.choice(self.sources)).group_by(*by).agg(most=mr.max("v"))
            return rows.join(groups, "a", self.rng.choice(["inner", "left", "anti"]), suffix="_all")
        aggregate = mr.first(value) if ending == "first" else mr.max(value)
        groups = rows.group_by(key=col(key).cast(str)).agg(n=mr.count(), value=aggregate)
        return groups.sort(col("n") > 3) if ending == "ties" else groups

    def column(self, rows, kind=None):
        return self.rng.choice([name for name, own in rows.schema.items() if kind in (own, None)])

    def tree(self, count):
        if count == 1:
            rows = self.rng.choice(self.sources)
            if self.rng.random() < 0.25:
                rows = self.step(rows).group_by(*KEYS).agg(f=mr.max("f"), v=mr.count())
            return self.step(rows)
        left_count = self.rng.choice([count - 1, self.rng.randrange(1, count)])
        left = self.tree(left_count)
        right = self.tree(count - left_count)
        kinds = self.rng.choice([["a"]] * 4 + [["b"], ["s"], ["a", "b"], ["a", "s"], ["f"]])
        left_on, right_on = [
            [self.rng.choice([name for name in side.columns if name[0] == kind]) for kind in kinds]
            for side in (left, right)
        ]
        self.names += 1
        how = self.rng.choice(["inner"] * 7 + ["semi", "anti", "left"])
        return self.step(left.join(right, how=how, left_on=left_on, right_on=right_on, suffix=f"_{self.names}"))

    def step(self, rows):
        first = col(self.column(rows, "int"))
        second = col(self.column(rows, "int"))
        self.names += 1
        return self.rng.choice(
            [
                rows,
                rows,
                rows,
                rows,
                rows.filter(first <= second),
                rows.filter((first > 0) | (second == 0)),
                rows.filter(first * 2 >= second),
                rows.with_columns(**{f"a{self.names}": first}),
                rows.select(*reversed(rows.columns)),
                rows.with_columns(**{f"v{self.names}": first * 2}),
            ]
        )


def read_all(tables):
    return [mr.read_csv(path) if path.endswith(".csv") else mr.read_parquet(path) for path in tables]


def outcome_of(plan, tables):
    try:
        return repr(interpret(plan, tables))
    except OverflowError:
        return "overflow"


@pytest.mark.sampled(20)
@pytest.mark.parametrize("search_cost", [0, math.inf], ids=["exhaustive", "greedy"])
@pytest.mark.parametrize("first_seed", range(0, 200, 20))
def test_random_joins_keep_their_rows_and_errors(tables, always, monkeypatch, first_seed, search_cost):
    monkeypatch.setattr(join_order, "SEARCH_COST", search_cost)
    sources = read_all(tables)
    plans = {seed: Collect(RandomJoins(seed, sources).query().plan) for seed in range(first_seed, first_seed + 20)}
    optimized = {seed: prepare(plan) for seed, plan in plans.items()}
    never(monkeypatch)
    written = {seed: prepare(plan) for seed, plan in plans.items()}
    assert sum(optimized[seed] != written[seed] for seed in plans) >= 4
    for seed in plans:
        assert outcome_of(optimized[seed], tables) == outcome_of(written[seed], tables), seed


def written_lines(rows, folder, is_single):
    folder.mkdir()
    try:
        rows.write_csv(folder / "part" if is_single else folder, single=is_single, executor=HERE)
    except mr.MrcoreError as error:  # its subclass depends on the strategy that a join chooses at run time
        return "overflow" if "overflow" in str(error) else error
    files = [path.read_bytes().splitlines() for path in sorted(folder.glob("part*"))]
    return files if is_single else sorted(line for _, *lines in files for line in lines)


@pytest.mark.sampled(20)
@pytest.mark.parametrize("first_seed", range(1000, 1100, 5))
def test_random_joins_keep_their_rows(tables, always, monkeypatch, tmp_path, first_seed):
    # Each further kilobyte of input makes another partition, and some joins are broadcast by the plan.
    monkeypatch.setattr(config, "reducers", lambda size: 1 + size // 4000)
    monkeypatch.setattr(partitions, "ROWS_PART_BYTES", 1000)
    monkeypatch.setattr(partitions, "FEW_BYTES", 100)
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", first_seed % 4 * 2500)
    for seed in range(first_seed, first_seed + 5):
        rows = RandomJoins(seed, read_all(tables)).query()
        is_single = seed % 2 == 0
        optimized = written_lines(rows, tmp_path / f"new{seed}", is_single)
        with monkeypatch.context() as patch:
            never(patch)
            assert optimized == written_lines(rows, tmp_path / f"old{seed}", is_single), seed


# ---- what is chosen


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shop")
    lines = range(200_000)
    orders = range(50_000)
    return {
        "lines": write(folder, "lines", order=[n // 4 for n in lines], item=[n % 1000 for n in lines], price=lines),
        "orders": write(folder, "orders", order=orders, buyer=[n % 500 for n in orders], day=[n % 100 for n in orders]),
        "buyers": write(folder, "buyers", buyer=range(500), age=[n % 50 for n in range(500)]),
        "items": write(folder, "items", item=range(1000), size=[n % 100 for n in range(1000)]),
    }


@pytest.fixture
def large(monkeypatch):
    """Takes the orders for too large to be broadcast by the plan."""
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 100_000)


def shape_of(rows):
    """Returns the joins of a plan as nested pairs of table names."""

    def shape(node):
        while len(node.inputs) == 1:
            node = node.input
        return Path(node.paths[0]).stem if isinstance(node, Table) else (shape(node.left), shape(node.right))

    return shape(prepare(Collect(rows.plan)))


WRITTEN = (("lines", "orders"), "buyers")


def sales(shop):
    return shop["lines"].join(shop["orders"], "order").join(shop["buyers"], "buyer")


def test_a_selective_join_comes_first(shop, large):
    totals = sales(shop).filter(col("age") == 7).group_by("day").agg(n=mr.count())
    assert shape_of(totals) == ("lines", ("orders", "buyers"))
    assert totals.collect(HERE) == [{"day": 7, "n": 2000}, {"day": 57, "n": 2000}]


@pytest.mark.parametrize(("condition", "copies"), [(col("price") >= 0, 2), (col("price") < 5000, 1)])
def test_a_shared_join_is_copied_unless_it_is_selective(shop, monkeypatch, condition, copies):
    sold = shop["lines"].filter(condition).join(shop["items"], "item")
    compared = sold.join(sold.group_by("item").agg(usual=col("price").mean()), "item")
    cheap = compared.filter(col("size") == 7, col("price") < col("usual")).select(mr.len())
    monkeypatch.setattr(shared_joins, "ROWS_MIN", 0)
    assert cheap.explain().count("parquet ▸ item int, price int") == copies
    assert cheap.collect(HERE) == [{"len": 1000 if copies == 2 else 20}]


@pytest.mark.parametrize("seeds", [range(15), pytest.param(range(15, 300), marks=pytest.mark.slow)])
def test_copies_of_random_shared_joins_keep_the_rows(tables, monkeypatch, seeds):
    monkeypatch.setattr(shared_joins, "KEPT_SHARE_MIN", 0)
    changed = 0
    for seed in seeds:
        joins = RandomJoins(seed, read_all(tables)[4:])  # no CSV, and no value that overflows
        shared = joins.tree(2)
        groups = joins.step(shared).group_by("a").agg(most=mr.max("v"))
        rows = joins.step(shared.join(groups, "a")).filter(col("b") > 0).group_by("s").agg(mr.sum("most"), mr.len())
        plans = []
        for rows_min in (0, math.inf):
            monkeypatch.setattr(shared_joins, "ROWS_MIN", rows_min)
            plans.append(prepare(Collect(rows.plan)))
        changed += plans[0] != plans[1]
        assert interpret(plans[0], tables) == interpret(plans[1], tables), seed
    assert changed > len(seeds) / 4


def test_joins_below_unique_are_reordered_if_only_its_keys_are_read(shop, large):
    orders = sales(shop).filter(col("age") == 7).unique(["day", "order"]).group_by("day")
    assert shape_of(orders.len()) == ("lines", ("orders", "buyers"))
    assert orders.len().collect(HERE) == [{"day": 7, "len": 500}, {"day": 57, "len": 500}]
    assert shape_of(orders.agg(col("price").sum())) == WRITTEN


def test_joins_below_a_sort_are_reordered(shop, large):
    assert shape_of(sales(shop).filter(col("age") == 7).sort("day").head(3)) == ("lines", ("orders", "buyers"))


def test_the_written_order_stays_if_no_other_is_far_cheaper(shop, large):
    assert shape_of(sales(shop).group_by("day").agg(n=mr.count())) == WRITTEN


@pytest.mark.parametrize(
    "ending",
    [
        lambda rows: rows,
        lambda rows: rows.group_by("day").agg(price=mr.first("price")),
        lambda rows: rows.with_row_index().group_by("day").agg(n=mr.max("index")),
    ],
    ids=["rows", "first", "row numbers"],
)
def test_the_written_order_stays_if_a_result_shows_it(shop, large, ending):
    assert shape_of(ending(sales(shop).filter(col("age") == 7))) == WRITTEN


def test_broadcast_joins_are_reordered_too(shop):
    assert shape_of(sales(shop).filter(col("age") == 7).group_by("day").agg(n=mr.count())) != WRITTEN


def test_no_join_passes_an_expression_that_may_fail(shop, large):
    rows = shop["lines"].join(shop["orders"], "order").filter(col("price") * col("day") * (1 << 50) >= 0)
    totals = rows.join(shop["buyers"], "buyer").filter(col("age") == 7).group_by("day").agg(n=mr.count())
    assert shape_of(totals) == WRITTEN


@pytest.mark.parametrize(("size_max", "is_reduced"), [(2, True), (90, False)])
def test_an_aggregation_computes_only_the_groups_that_are_joined(shop, large, size_max, is_reduced):
    totals = shop["lines"].group_by("item").agg(n=mr.count())
    rows = shop["items"].filter(col("size") < size_max).join(totals, "item").agg(n=mr.sum("n"))
    (groups,) = [node for node in walk(prepare(Collect(rows.plan))) if isinstance(node, GroupBy) and node.by]
    assert any(isinstance(node, Join) for node in walk(groups)) == is_reduced
    assert first_source(groups).paths == shop["lines"].plan.paths
    assert rows.collect(HERE) == [{"n": size_max * 2000}]


@pytest.mark.parametrize("how", ["inner", "left"])
def test_a_join_that_is_collected_in_order_reduces_its_aggregation(shop, how):
    rows = shop["items"].filter(col("size") == 3).join(shop["lines"].group_by("item").agg(n=mr.count()), "item", how)
    assert shape_of(rows) == ("items", ("lines", "items"))
    assert rows.collect(HERE) == [{"item": item, "size": 3, "n": 200} for item in range(3, 1000, 100)]


def test_the_ranges_in_footers_decide_which_side_is_built(shop, large, tmp_path):
    early = shop["lines"].filter(col("price") < 100)
    totals = early.join(shop["orders"], "order").group_by("day").agg(n=mr.count())
    assert totals.write_csv(tmp_path / "out", executor=HERE).counters["map_bytes"] < 20_000  # not all orders


def test_a_job_that_reads_few_columns_of_a_large_file_needs_no_worker(tmp_path, monkeypatch):
    rng = random.Random(0)
    rows = write(tmp_path, "wide", k=[n % 3 for n in range(1000)], text=[rng.randbytes(200).hex() for _ in range(1000)])
    monkeypatch.setattr(config, "SMALL_INPUT", 100_000)
    assert "none: in this process" in rows.group_by("k").agg(n=mr.count()).explain()
    assert "none: in this process" not in rows.group_by("k").agg(last=mr.max("text")).explain()


def test_the_search_grows_linearly_with_a_chain(shop, large, monkeypatch):
    joined = join_order._Search._joined
    calls = []
    monkeypatch.setattr(join_order._Search, "_joined", lambda *arguments: calls.append(1) or joined(*arguments))

    def candidates(length):
        calls.clear()
        rows = shop["lines"].join(shop["orders"], "order")
        for number in range(length):
            rows = rows.join(shop["items"].filter(col("size") != number), "item", how="semi")
        prepare(Collect(rows.agg(n=mr.count()).plan))
        return len(calls)

    assert 0 < candidates(89) < 3.5 * candidates(29)

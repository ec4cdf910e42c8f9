"""Joins whose right rows are held in memory give what other joins give."""

import random
import re

import pytest

import mrcore as mr
from mrcore.plan.rewrite import broadcast_joins

NAME = mr.col("name")
TAX = mr.col("tax")


@pytest.fixture
def tables(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    rng = random.Random(8)
    sales = [f"{rng.choice(['DE', 'FR', 'XX', ''])},{rng.randrange(40)},{rng.random():.3f}\n" for _ in range(20_000)]
    (tmp_path / "sales.csv").write_text("country,product,amount\n" + "".join(sales))
    (tmp_path / "countries.csv").write_text('code,name,tax\nDE,Germany,0.19\nDE,"D, E",0.07\nFR,France,0.2\nYY,,1\n')
    products = "".join(f'{{"product": {n}, "kind": "k{n % 3}"}}\n' for n in range(0, 50, 2))
    (tmp_path / "products.jsonl").write_text(products)
    return mr.read_csv("sales.csv"), mr.read_csv("countries.csv"), mr.read_jsonl("products.jsonl")


@pytest.mark.sampled(4)
@pytest.mark.parametrize("how", ["inner", "left", "semi", "anti"])
def test_a_broadcast_join_gives_the_groups_of_a_shuffle_join(tables, how, monkeypatch):
    sales, countries, products = tables

    def grouped():
        joined = sales.join(products, on="product", how="left").where(mr.col("amount") > 0.1)
        joined = joined.join(countries.where(TAX < 0.5), left_on="country", right_on="code", how=how)
        by = "name" if how in ("inner", "left") else "country"
        return joined.group_by(by, "kind").agg(n=mr.count(), s=mr.sum("amount"), m=mr.median("amount"))

    made = grouped()
    assert re.search(r"(▸ broadcast hash join \(.*?\) with stage [01] ){2}▸ group by", made.explain())
    found = made.collect(mr.Inline())
    assert found
    assert grouped().collect(mr.Local(workers=2)) == found
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)
    assert "▸ broadcast" not in grouped().explain()
    assert grouped().collect(mr.Inline()) == found


def test_part_files_have_the_same_rows(tables, monkeypatch):
    sales, countries, _ = tables
    made = sales.join(countries, left_on="country", right_on="code").with_columns(paid=mr.col("amount") * (1 + TAX))
    found = made.write_csv("a", executor=mr.Local(workers=2))
    assert found.counters["records_out"] > 10_000
    with open("a/part-00000") as file:
        assert file.readline() == "country,product,amount,name,tax,paid\n"
    monkeypatch.setattr(broadcast_joins, "WRITTEN_BYTES", 0)
    wanted = made.write_csv("b")
    assert sorted(map(repr, found.read())) == sorted(map(repr, wanted.read()))


def test_rows_whose_order_shows_are_joined_by_a_shuffle(tables):
    sales, countries, _ = tables
    joined = sales.join(countries, left_on="country", right_on="code")
    assert "▸ broadcast" not in joined.explain()
    assert "▸ broadcast" not in joined.group_by("name").agg(first=mr.first("amount")).explain()
    small = mr.Local(workers=2, memory="40MiB")
    groups = joined.group_by("name").agg(n=mr.count())
    assert groups.collect(small) == groups.collect(mr.Inline())


@pytest.mark.slow
def test_an_int_that_leaves_its_range_is_an_error(tables):
    sales, countries, _ = tables
    large = sales.join(countries, left_on="country", right_on="code").with_columns(x=(mr.col("product") + 1) * 2**62)
    for write in (lambda: large.write_csv("o"), lambda: large.group_by("name").agg(x=mr.max("x")).collect(mr.Inline())):
        with pytest.raises(mr.MrcoreError, match="an int overflowed int64"):
            write()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", ["extracted", "cached", "limited", "best", "extracted behind", "batches"])
def test_a_broadcast_join_works_before_and_after_functions(tables, kind, monkeypatch):
    sales, countries, _ = tables
    lines = mr.read_text("sales.csv").extract(r"(?P<country>\w+),(?P<product>\d+),(?P<amount>.*)")
    rows = {
        "extracted": lines.select("country", "product"),
        "cached": sales.cache(),
        "limited": sales.limit(5000),
        "best": sales.group_by("product").top(3, "amount"),
        "batches": sales.map_batches(lambda batch: batch),
    }.get(kind, sales)

    def grouped():
        joined = rows.join(countries, left_on="country", right_on="code")
        if kind == "extracted behind":
            joined = joined.with_columns(name=NAME.extract(r"(?=(\w))", 1))
        return joined.group_by("name").agg(n=mr.count()).collect(mr.Inline())

    found = grouped()
    assert found
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)
    assert grouped() == found

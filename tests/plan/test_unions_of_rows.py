"""Unions of rows from files whose columns have other types, or another order."""

from __future__ import annotations

from decimal import Decimal

import pytest

import mrcore as mr

HERE = mr.Inline()


@pytest.fixture
def years(tmp_path):
    """Two files of one table: in the first, all amounts happen to be ints."""
    (tmp_path / "2025.csv").write_text("k,amount\na,1\nb,2\n")
    (tmp_path / "2026.csv").write_text("amount,k\n2.0,b\n2.5,c\n")
    return mr.read_csv(tmp_path / "2025.csv"), mr.read_csv(tmp_path / "2026.csv")


def test_ints_beside_floats_are_floats(years, tmp_path):
    both = years[0].union(years[1])
    groups = both.group_by("amount").agg(n=mr.count()).collect(HERE)
    assert groups == [{"amount": 1.0, "n": 1}, {"amount": 2.0, "n": 2}, {"amount": 2.5, "n": 1}]
    both.write_csv(tmp_path / "out", single=True, executor=HERE)
    assert (tmp_path / "out").read_text() == "k,amount\na,1.0\nb,2.0\nb,2.0\nc,2.5\n"
    assert both.distinct().size(HERE) == 3
    assert both.join(years[0], on=["k", "amount"]).size(HERE) == 3


def test_a_union_widens_dates_to_timestamps_and_decimals_to_one_scale(tmp_path):
    (tmp_path / "x.csv").write_text("day,price\n2026-01-31,1.5\n")
    one = mr.read_csv(tmp_path / "x.csv", types={"day": "date", "price": "decimal(1)"})
    other = mr.read_csv(tmp_path / "x.csv", types={"day": "timestamp", "price": "decimal(2)"})
    groups = one.union(other).group_by("day", "price").agg(total=mr.sum("price")).collect(HERE)
    assert [(str(row["price"]), row["total"]) for row in groups] == [("1.50", Decimal("3.00"))]


def test_lines_of_json_keep_their_other_keys(tmp_path):
    (tmp_path / "x.jsonl").write_text('{"a": 1, "u": {"b": 2}}\n')
    (tmp_path / "y.jsonl").write_text('{"a": 1.5, "u": {"b": 3}}\n' * 60_000 + '{"a": 2, "late": 1}\n')
    rows = mr.read_jsonl(tmp_path / "x.jsonl").union(mr.read_jsonl(tmp_path / "y.jsonl")).collect(HERE)
    assert rows[0] == {"a": 1.0, "u": {"b": 2}} and type(rows[0]["a"]) is float
    assert rows[-1]["late"] == 1


def test_columns_that_differ_are_named(years, tmp_path):
    (tmp_path / "z.csv").write_text("k,amount\na,much\n")
    both = years[0].union(mr.read_csv(tmp_path / "z.csv"))
    with pytest.raises(mr.UsageError, match="'amount' is int in one dataset of the union, and string in another"):
        both.write_csv(tmp_path / "out")
    with pytest.raises(mr.UsageError, match="column 'amount' is missing in one"):
        years[0].select("k").union(years[1]).join(years[0], on="k")


def test_loops_may_make_unions_of_unions(years):
    """If each union looked for its columns in all those below it, this would never end."""
    rows = years[0].union(years[1])
    for _ in range(60):
        rows = rows.union(rows.where(mr.col("amount") > 9))
    with pytest.raises(mr.UsageError, match="no column 'z': the columns are k, amount"):
        rows.where(mr.col("z") > 1)


def test_a_table_refuses_ints_beside_text(years):
    pytest.importorskip("pyarrow")
    texts = years[0].with_columns(amount=mr.col("amount").cast(str))
    for both in (years[0].union(texts), texts.union(years[0])):
        with pytest.raises(mr.UsageError, match=r"have no common type: column 'amount': .*cast\(str\)"):
            both.to_arrow(HERE)


def test_a_table_has_the_columns_that_the_first_row_lacks(years):
    assert years[0].select("k").union(years[0]).to_arrow(HERE)["amount"].to_pylist() == [None, None, 1, 2]

"""Steps that depend on the order of their input see that of a sort before them, also if it has several partitions."""

import pytest

import mrcore as mr

ROWS = 30_000
v = mr.col("v")


@pytest.fixture(scope="module")
def rows(tmp_path_factory):
    path = tmp_path_factory.mktemp("rows") / "rows.csv"
    path.write_text("k,v,text\n" + "".join([f"{at % 2},{ROWS - at},{'x' * 160}\n" for at in range(ROWS)]))
    return mr.read_csv(path)


@pytest.mark.parametrize("executor", [mr.Inline(memory="1GiB"), pytest.param(mr.Local(2), marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    ("query", "wanted"),
    [
        (lambda rows: rows.sort("v").unique("k", keep="first"), [2, 1]),
        (lambda rows: rows.sort_by("v").agg(v=mr.last("v")), [ROWS]),
        (lambda rows: rows.sort("v").filter(v > 2).group_by("k").head(2), [4, 6, 3, 5]),
        (lambda rows: rows.sort("v").sort("k").head(3), [2, 4, 6]),
        (lambda rows: rows.sort("v").map(dict).named(k=int, v=int).group_by("k").last(), [ROWS, ROWS - 1]),
        (lambda rows: rows.with_columns(mr.col("text").str.split(" ")).sort("v").unique("k", keep="first"), [2, 1]),
        (lambda rows: rows.with_columns(w=v.shift()).group_by("k").agg(v.first()), [ROWS, ROWS - 1]),
        (lambda rows: rows.select(v=(v.rank("ordinal") - v).abs().max()), [0]),
        (lambda rows: rows.select(v=(v.shift(-1) - v).n_unique()), [2]),
    ],
)
def test_the_order_of_a_sort_reaches_the_next_shuffle(rows, query, wanted, executor):
    assert [row["v"] for row in query(rows).collect(executor)] == wanted

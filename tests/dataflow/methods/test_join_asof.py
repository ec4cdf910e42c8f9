"""``join_asof`` against Polars, which needs sorted inputs, and against DuckDB."""

import datetime
import random

import pytest

import mrcore as mr

polars = pytest.importorskip("polars")
pytest.importorskip("pyarrow")

HERE = mr.Inline()
START = datetime.datetime(2026, 3, 1)


def side(rng, rows):
    seconds = rng.choices([*range(0, 400, 4), None], k=rows)
    return polars.DataFrame(
        {
            "id": range(rows),
            "n": seconds,
            "k": rng.choices([1, 2, None], k=rows),
            "name": rng.choices(["a", "a longer name"], k=rows),
            "list": rng.choices([[1], [], None], k=rows),
        }
    ).with_columns(
        x=polars.col("n") / 4,
        at=START + polars.duration(seconds="n"),
        day=(START + polars.duration(days="n")).dt.date(),
        price=(polars.col("n") / 4).cast(polars.Decimal(9, 2)),
        text=polars.col("n").cast(str),
        wide=polars.col("k").cast(polars.Decimal(38, 20)),
    )


@pytest.fixture(scope="module")
def paths(tmp_path_factory):
    rng = random.Random(57)
    folder = tmp_path_factory.mktemp("sides")
    side(rng, 120).write_parquet(folder / "left.parquet")
    side(rng, 90).write_parquet(folder / "right.parquet")
    return folder / "left.parquet", folder / "right.parquet"


@pytest.mark.parametrize(
    "options",
    [
        {"on": "n"},
        {"on": "n", "strategy": "forward", "allow_exact_matches": False, "by": "k"},
        {"on": "n", "strategy": "nearest", "by": ["k", "name"], "tolerance": 8},
        {"on": "x", "strategy": "nearest", "allow_exact_matches": False, "tolerance": 1.5},
        {"on": "at", "by": "name", "tolerance": "8s", "suffix": "_2"},
        {"on": "at", "strategy": "forward", "tolerance": datetime.timedelta(seconds=4), "coalesce": False},
        {"on": "day", "tolerance": "4d", "allow_exact_matches": False},
        {"on": "price", "by": "wide"},
        {"on": "text", "strategy": "forward"},
        {"left_on": "n", "right_on": "id", "by_left": "name", "by_right": "name"},
        {"on": "n", "by_left": "id", "by_right": "k"},
    ],
    ids=str,
)
def test_results_equal_those_of_polars(paths, options):
    found = mr.read_parquet(paths[0]).join_asof(mr.read_parquet(paths[1]), **options).collect(HERE)
    left, right = [
        polars.read_parquet(path).sort(options.get(argument) or options["on"], maintain_order=True)
        for path, argument in zip(paths, ("left_on", "right_on"), strict=True)
    ]
    wanted = left.join_asof(right, **options, check_sortedness=False).sort("id")
    assert list(found[0]) == wanted.columns
    assert found == wanted.to_dicts()


def test_results_equal_those_of_sql(paths):
    duckdb = pytest.importorskip("duckdb")
    query = f"select a.id, b.n from '{paths[0]}' a asof left join '{paths[1]}' b on a.k = b.k and a.at > b.at"
    rows = mr.read_parquet(paths[0]).join_asof(mr.read_parquet(paths[1]), on="at", by="k", allow_exact_matches=False)
    found = [(row["id"], row["n_right"]) for row in rows.collect(HERE)]
    assert found == duckdb.sql(f"{query} order by a.id").fetchall()


def test_a_side_may_have_no_rows(paths):
    rows = mr.read_parquet(paths[0]).select("id", "n")
    none = rows.filter(mr.col("id") < 0)
    assert none.join_asof(rows, on="n").collect(HERE) == []
    assert rows.join_asof(none, on="n").collect(HERE) == [row | {"id_right": None} for row in rows.collect(HERE)]


def test_times_in_text_are_compared_as_times(tmp_path):
    (tmp_path / "trades.csv").write_text("at\n2026-03-01T10:00:00Z\n")
    (tmp_path / "quotes.csv").write_text("at,bid\n2026-03-01T11:59:58+02:00,1\n2026-03-01T12:00:01+02:00,2\n")
    trades = mr.read_csv(tmp_path / "trades.csv")
    rows = trades.join_asof(mr.read_csv(tmp_path / "quotes.csv"), on="at", tolerance="5s")
    assert [row["bid"] for row in rows.collect(HERE)] == [1]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "needs one column"),
        ({"on": "n", "left_on": "n"}, "needs one column"),
        ({"on": "m"}, "no column 'm'"),
        ({"on": "n", "by_left": "k"}, "different keys"),
        ({"on": "n", "strategy": "closest"}, "use 'backward'"),
        ({"left_on": "n", "right_on": "at"}, "differ in type"),
        ({"on": "n", "tolerance": "5s"}, "write a number"),
        ({"on": "n", "tolerance": -1}, "not negative"),
        ({"on": "at", "tolerance": 5}, "write a duration"),
        ({"on": "name", "strategy": "nearest"}, "need numbers or times"),
        ({"on": "list"}, "not scalar"),
        ({"on": "n", "suffix": ""}, "duplicate column"),
    ],
    ids=str,
)
def test_bad_arguments_are_refused(paths, options, message):
    with pytest.raises(mr.UsageError, match=message):
        mr.read_parquet(paths[0]).join_asof(mr.read_parquet(paths[1]), **options)


def test_a_stream_with_a_bounded_dataset_is_refused(tmp_path):
    path = tmp_path / "events.jsonl"
    path.write_text('{"n": 1}\n')
    with pytest.raises(mr.UsageError, match="read both with follow=True"):
        mr.read_jsonl(path, follow=True).join_asof(mr.read_jsonl(path), on="n")

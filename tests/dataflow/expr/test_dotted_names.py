"""A field is found by its path, whatever dots the names have, and whatever steps came before."""

import json

import pytest

import mrcore as mr

pyarrow = pytest.importorskip("pyarrow")
parquet = pytest.importorskip("pyarrow.parquet")


@pytest.fixture(params=["jsonl", "parquet", pytest.param("dicts", marks=pytest.mark.slow)])
def read(request, tmp_path):
    def write_and_read(*rows):
        if request.param == "dicts":
            return mr.from_dicts(rows)
        path = tmp_path / f"rows.{request.param}"
        if request.param == "jsonl":
            path.write_text("".join(json.dumps(row) + "\n" for row in rows))
        else:
            parquet.write_table(pyarrow.Table.from_pylist(list(rows)), path)
        return mr.read_files(path)

    return write_and_read


@pytest.mark.parametrize(
    "row",
    [
        {"k": 1, "u": {"id": "x", "n": 2}, "u.id": 10, "u.other": 3},
        {"k": 1, "u": {"a.b": 1, "a": {"b": 2}}},
        {"k": 1, "u.a": {"b": 1}, "u": {"a": {"b": 2}}},
        {"k": 1, "u": {"a.b": 1}, "v.w": {"x": 3}},
    ],
)
def test_unnest_takes_the_fields_of_the_objects(read, row):
    expected = [
        pair for name in row for pair in (row[name].items() if type(row[name]) is dict else [(name, row[name])])
    ]
    rows = read(row)
    for before in (rows, rows.sort_by("k"), rows.select(*row)):
        assert list(before.unnest().collect()[0].items()) == expected
    assert rows.select([mr.col("u").struct.field(key) for key in row["u"]]).collect() == [row["u"]]


def test_unnest_ignores_a_namesake_of_another_origin(read):
    rows = read({"u": {"id": 1, "n": 2}, "l": [{"x": 3}], "l.x": 4}).with_columns(mr.lit(5).alias("u.id"))
    assert rows.explode("l").unnest("u", "l").collect() == [{"id": 1, "n": 2, "x": 3, "l.x": 4, "u.id": 5}]


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    "step",
    [
        "select('u.c', mr.col('u.n') + 1)",
        "filter(mr.col('u.n') > 1)",
        "group_by('u.c').agg(total=mr.sum('u.n'))",
        "group_by(mr.col('u.c')).agg(mr.col('u.n').max())",
        "sort('u.c', descending=True)",
        "sort_by('u.n')",
        "with_columns(mr.col('u.n').sum().over('u.c') + mr.col('u.n'))",
        "join(mr.from_dict({'n': [1], 'w': [5]}), left_on='u.n', right_on='n', how='left')",
        "explode('u.l')",
        "field('u.c')",
        "words('u.c')",
    ],
)
def test_a_projection_keeps_the_dotted_names(read, step):
    rows = read({"x": 0, "u": {"c": "a", "n": 2, "l": [1, 2]}}, {"x": 0, "u": {"c": "b", "n": 1, "l": [3]}})
    projected = rows.with_columns(other=1).drop("other")
    actual, expected = [eval(f"rows.{step}", {"mr": mr, "rows": given}).collect() for given in (projected, rows)]
    assert actual == expected


@pytest.mark.parametrize("windows", [mr.Tumbling("1h"), mr.Sessions("1h")], ids=repr)
def test_windows_after_a_join_read_fields(read, windows):
    rows = read({"k": 1, "x": 0, "ts": "2026-01-01T00:00:00", "u": {"c": "a", "n": 2}})
    table = mr.from_dict({"k": [1], "w": [5]})
    for timed in (rows.join(table, "k").with_time("ts"), rows.with_time("ts").join(table, "k")):
        groups = timed.window(windows).group_by("u.c").agg(total=mr.sum("u.n"))
        assert groups.select("u.c", "total").rows() == [("a", 2)]
        assert timed.filter(mr.col("u.n") > 1).window(windows).group_by("k").len()["len"].to_list() == [1]

"""Each cell of the table "Forty operations" is run, and has the rows of the other cells of its line."""

import datetime
import re
from pathlib import Path

import pytest

import mrcore as mr

pytest.importorskip("pyarrow")
PAGE = Path(__file__).parents[2] / "docs" / "guides" / "coming-from.md"
SECTION = PAGE.read_text().partition("## Forty operations")[2].partition("\n## ")[0]
LINES = {line.split(" | ")[0][2:]: line for line in SECTION.split("\n") if line.startswith("| ") and "`" in line}
ROWS = """key,n,price,text,day
a,3,1.5,Köln 50667,31.01.2026
b,1,,two words,01.02.2026
a,4,2.25,ONE,28.02.2026
c,2,8.5,room 12 b,01.03.2026
"""
TIMES = [datetime.datetime(2026, 1, 31, hour, minute) for hour, minute in ((9, 0), (9, 59), (23, 30))]


def cell(task, at):
    return re.findall(r"`([^`]+)`", LINES[task])[at]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a.csv").write_text(ROWS)
    for name, rows in {
        "a": mr.read_csv("a.csv"),
        "other": mr.from_dict({"key": ["a", "b"], "name": ["first", "second"]}),
        "events": mr.from_dict({"ts": TIMES}),
    }.items():
        rows.write_parquet(f"{name}.parquet", executor=mr.Inline())


def answer(code, read, rows_of, **names):
    """The values of each row as text; sorted, unless the code sorts them."""
    names |= {name: read(f"{file}.parquet") for name, file in (("df", "a"), ("other", "other"), ("events", "events"))}
    written = f"{rows_of.__name__}.parquet"
    found = eval(code.replace("b.parquet", written), names)
    found = read(written) if "b.parquet" in code else found
    rows = [found] if isinstance(found, list) else [[found]] if not hasattr(found, "head") else rows_of(found)
    rows = [["None" if one != one else str(one).removesuffix(".0") for one in row] for row in rows]
    return rows if re.search("sort|desc\\(|top_k|nlargest", code) else sorted(rows)


def of_mrcore(task):
    def dataset(found):
        return [row.values() for row in found.collect(mr.Inline())]

    return answer(cell(task, 0), mr.read_parquet, dataset, mr=mr, col=mr.col)


def test_the_page_has_forty_examples():
    assert len(LINES) == 40


@pytest.mark.parametrize("task", LINES)
def test_mrcore_and_polars_give_the_same_answer_to_each_example(task, folder):
    found = of_mrcore(task)
    assert found
    if "★" not in LINES[task]:
        polars = pytest.importorskip("polars")
        assert found == answer(cell(task, 0), polars.read_parquet, polars.DataFrame.rows, mr=polars, col=polars.col)


@pytest.mark.parametrize(
    ("code", "in_mrcore", "in_polars"),
    [
        ('df.filter(col("v") > 9).select(mr.sum("v"))', {"v": [None]}, {"v": [0]}),
        ('df.filter(col("k") == "a").select(mr.sum("v"))', {"v": [None]}, {"v": [0]}),
        ('df.filter(col("v") > 9).select(col("v").sum())', {"v": [0]}, None),
        ('df.select(mr.first("v"))', {"v": [1]}, {"v": [None]}),
        ('df.select(mr.last("v"))', {"v": [2]}, {"v": [None]}),
        ('df.select(a=col("v").first(), b=col("v").last())', {"a": [None], "b": [None]}, None),
        ('df.select(col("v").is_in([1, None]))', {"v": [None, True, None, None]}, {"v": [None, True, False, None]}),
        ('df.filter(~col("v").is_in([1, None])).select(mr.len())', {"len": [0]}, {"len": [1]}),
        ('df.select(col("v").is_in([1]))', {"v": [None, True, False, None]}, None),
        ('df.join(other, left_on="k", right_on="j", how="right")', {"k": ["b"], "v": [1]}, {"v": [1], "j": ["b"]}),
        ("df.select(mr.lit(1))", {"literal": [1] * 4}, {"literal": [1]}),
    ],
)
def test_the_documented_differences_from_polars_hold(code, in_mrcore, in_polars):
    def result(library):
        df = library.from_dict({"k": ["a", "b", "c", "d"], "v": [None, 1, 2, None]})
        return eval(code, {"df": df, "other": library.from_dict({"j": ["b"]}), "mr": library, "col": library.col})

    assert list(result(mr).to_arrow(mr.Inline()).to_pydict().items()) == list(in_mrcore.items())
    columns = result(pytest.importorskip("polars")).to_dict(as_series=False)
    assert list(columns.items()) == list((in_polars or in_mrcore).items())


@pytest.mark.slow
@pytest.mark.parametrize("task", LINES)
def test_pandas_has_the_same_answer(task, folder):
    pandas = pytest.importorskip("pandas")

    def frame(found):
        return list(pandas.DataFrame(found).itertuples(index=bool(found.index.name) or task == "Summary"))

    found = answer(cell(task, 1), pandas.read_parquet, frame, pd=pandas, np=pytest.importorskip("numpy"))
    if task == "Summary":  # which interpolates its percentiles, and does not count nulls
        assert [row for row in found if "%" not in row[0]] == [r for r in of_mrcore(task) if not re.search("%|_", r[0])]
    else:
        assert found == of_mrcore(task)


@pytest.mark.soak
def test_spark_has_the_same_answers(folder):
    sql = pytest.importorskip("pyspark.sql")
    builder = sql.SparkSession.builder.master("local[1]").config("spark.driver.host", "127.0.0.1")
    spark = builder.config("spark.ui.enabled", "false").config("spark.sql.session.timeZone", "UTC").getOrCreate()
    names = {"spark": spark, "F": sql.functions, "col": sql.functions.col, "Window": sql.Window}
    try:
        found = {task: answer(cell(task, 2), spark.read.parquet, lambda it: it.collect(), **names) for task in LINES}
    finally:
        spark.stop()
    assert [task for task in LINES if found[task] != of_mrcore(task)] == ["Summary"], "which has other statistics"

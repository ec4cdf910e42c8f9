"""A partition column works in conditions wherever a CSV column of the same texts does, and skips folders."""

import datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import mrcore as mr

HERE = mr.Inline()
col = mr.col
NULL = "__HIVE_DEFAULT_PARTITION__"
TRUTHS = [col("k"), ~col("k"), col("k") == True, col("k") != True, col("k") & (col("v") > 0), col("k").is_null()]  # noqa: E712
DAY = datetime.date(2026, 1, 2)
DAYS = [col("k").date() < DAY, col("k") == "2026-01-02", col("k") >= "2026-01-01", col("k").dt.year() == 2025]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(texts, form):
    """Writes a folder for each text, and one CSV file with the same rows."""
    for number, text in enumerate(texts):
        path = Path(f"t/k={text or NULL}/a.{form}")
        path.parent.mkdir(parents=True)
        if form == "parquet":
            pq.write_table(pa.table({"v": [number]}), path)
        else:
            path.write_text(f"v\n{number}\n" if form == "csv" else f'{{"v": {number}}}\n')
    Path("flat.csv").write_text("v,k\n" + "".join(f"{number},{text}\n" for number, text in enumerate(texts)))


def values(rows):
    return sorted(row["v"] for row in rows.collect(HERE))


@pytest.mark.parametrize(
    ("form", "texts", "conditions"),
    [
        ("csv", ["true", "false", ""], TRUTHS),
        ("parquet", ["True", "False", ""], TRUTHS),
        ("jsonl", ["", "true", "false"], TRUTHS),
        ("parquet", ["2025-12-25", "2026-01-02", ""], DAYS),
        ("csv", ["25.12.2025", "02.01.2026"], DAYS),
    ],
)
def test_folders_filter_like_a_column_and_are_skipped(form, texts, conditions):
    write(texts, form)
    for condition in conditions:
        expected = values(mr.read_csv("flat.csv").filter(condition))
        assert values(mr.read_files("t").filter(condition)) == expected, condition
    rows = mr.read_files("t").filter(conditions[0])
    (number,) = values(rows)
    for text in texts[:number] + texts[number + 1 :]:
        Path(f"t/k={text or NULL}/a.{form}").write_text('v\ndamaged,"\n')
    assert values(rows) == [number]


def test_a_folder_that_is_no_truth_value_fails_the_job():
    write(["false", "maybe", "true"], "csv")
    with pytest.raises(mr.MrcoreError, match="maybe"):
        values(mr.read_csv("t").filter(~col("k")))


def test_a_stated_type_stays_text():
    write(["true", "false"], "csv")
    rows = mr.read_csv("t", types={"k": str})
    assert values(rows.filter(col("k") == "true")) == [0]
    with pytest.raises(mr.UsageError):
        rows.filter(col("k"))

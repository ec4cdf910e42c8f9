"""A stage that falls back to Python for many rows says why; here, "many" is over 1,500."""

import json
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore import col
from mrcore.runtime.stages import runner

LOOK_BEHIND = r"(?<=w)(\d+)"


@pytest.fixture
def notes(monkeypatch, capsys):
    monkeypatch.setattr(runner, "QUIET_PYTHON_ROWS_MAX", 1500)
    monkeypatch.setattr("mrcore.runtime.sinks.table.QUIET_OBJECT_ROWS_MAX", 1500)
    return lambda: [line for line in capsys.readouterr().err.splitlines() if "ran in Python" in line]


@pytest.fixture
def rows(tmp_path):
    (tmp_path / "rows.csv").write_text("n,word\n" + "".join(f"{n},w{n}\n" for n in range(2000)))
    return mr.read_csv(tmp_path / "rows.csv")


def test_an_expression_of_python_is_named_for_any_splits(rows, notes, tmp_path):
    for split in (None, 1000):
        digits = rows.with_columns(digits=col("word").extract(LOOK_BEHIND))
        result = digits.write_csv(tmp_path / f"out{split}", split=split, executor=mr.Inline())
        (note,) = notes()
        assert "stage 0 ran in Python" in note and "only Python computes" in note
        assert "" not in result.counters


def test_the_remedy_of_filtering_first_works(rows, notes, tmp_path):
    few = rows.filter(col("n") < 1500).with_columns(digits=col("word").extract(LOOK_BEHIND))
    few.write_csv(tmp_path / "out", executor=mr.Inline())
    assert notes() == []


def test_functions_of_the_user_and_objects_of_a_result_are_no_fallback(rows, notes):
    assert len(rows.filter(lambda row: True).sort("n").collect(mr.Inline())) == 2000
    assert len(rows.sort("word").collect(mr.Inline())) == 2000
    assert len(rows.collect(mr.Inline())) == 2000
    assert len(rows.with_columns(twice=col("n") * 2).collect(mr.Inline())) == 2000
    assert notes() == []


def test_late_keys_of_json_are_named(notes, tmp_path):
    lines = [{"n": n, "text": "x" * 1000, **({"late": 1} if n > 1200 else {})} for n in range(3000)]
    (tmp_path / "rows.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    mr.read_jsonl(tmp_path / "rows.jsonl").filter(col("n") >= 0).write_jsonl(tmp_path / "out", executor=mr.Inline())
    (note,) = notes()
    assert "keys that schema inference did not see" in note and "types=" in note
    typed = mr.read_jsonl(tmp_path / "rows.jsonl", types={"late": int})
    typed.filter(col("n") >= 0).write_jsonl(tmp_path / "typed", executor=mr.Inline())
    assert notes() == []


def test_a_table_that_is_built_of_objects_is_named(notes, capsys):
    pytest.importorskip("pyarrow")
    rows = mr.from_dicts([{"n": n, "of": [n]} for n in range(2000)])
    assert rows.to_arrow(mr.Inline(), plain_types=True).num_rows == 2000
    assert "the table was built of Python objects" in capsys.readouterr().err
    rows.select("n").to_arrow(mr.Inline(), plain_types=True)
    assert "Python objects" not in capsys.readouterr().err


def test_the_wide_column_is_named_and_no_unused_one(notes, tmp_path):
    pa = pytest.importorskip("pyarrow")
    amounts = pa.array([Decimal(n) / 8 for n in range(2000)], pa.decimal128(38, 18))
    table = pa.table({"tags": [[n] for n in range(2000)], "k": [1, 2] * 1000, "w": amounts})
    pytest.importorskip("pyarrow.parquet").write_table(table, tmp_path / "rows.parquet")
    rows = mr.read_parquet(tmp_path / "rows.parquet")
    rows.group_by("k").agg(col("w").median()).collect(mr.Inline())
    (note,) = notes()
    assert "column 'w'" in note
    rows.select(col("w").round(2).sum()).collect(mr.Inline())
    (note,) = notes()
    assert "wide numbers" in note and "cast(float)" in note
    rows.select(col("w").cast(float).round(2).sum(), exact=col("w").sum()).collect(mr.Inline())
    assert notes() == []

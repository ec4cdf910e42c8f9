"""The queries derived from ClickBench, on a small table: mrcore and Polars answer as DuckDB does."""

from __future__ import annotations

import importlib
import subprocess
import sys
from pathlib import Path

import pytest

import mrcore as mr

BENCHMARKS = Path(__file__).resolve().parents[2] / "benchmarks"
ROWS = 30_000


def rounded(rows):
    return sorted(tuple(f"{value:.12g}" if isinstance(value, float) else value for value in row) for row in rows)


@pytest.mark.slow
def test_all_engines_agree(tmp_path, monkeypatch):
    duckdb = pytest.importorskip("duckdb")
    polars = pytest.importorskip("polars")
    pytest.importorskip("numpy")
    pytest.importorskip("pyarrow")
    monkeypatch.syspath_prepend(str(BENCHMARKS / "peers" / "query_suites"))
    path = tmp_path / "hits.parquet"
    subprocess.run([sys.executable, "-P", BENCHMARKS / "corpora" / "hits.py", str(ROWS), path], check=True)
    sql, of_polars, of_mrcore = [
        importlib.import_module(f"queries.clickbench.{engine}").QUESTIONS for engine in ("sql", "polars", "mrcore")
    ]
    connection = duckdb.connect()
    connection.execute(f"create view hits as from '{path}'")
    answered = 0
    for name, query in sql.items():
        expected = rounded(connection.execute(query).fetchall())
        rows = of_mrcore[name](lambda _: mr.read_parquet(path)).collect(mr.Inline())
        assert rounded(row.values() for row in rows) == expected, name
        assert rounded(of_polars[name](lambda _: polars.scan_parquet(path)).collect().rows()) == expected, name
        answered += bool(expected)
    assert len(sql) == 43
    assert answered >= 34  # the others ask for large groups, or skip many

"""mrcore and DuckDB give the same rows, in the same order, for random queries with windows, nested columns and joins.

A seed stands for two tables, a query of ``ordered_queries.py``, and the workers, splits and memory with which it runs.
`make soak` tries new seeds as ``test_against_duckdb.py`` does, with larger tables, too.
"""

import math
import os
import random
import shutil
import time

import pytest

pytest.importorskip("duckdb", reason="DuckDB is missing, which the extra soak brings")

import duckdb
import pyarrow.parquet as pq
from ordered_queries import KINDS, Query, make_query, make_table, write_table

import mrcore as mr
from mrcore.plan.rewrite import broadcast_joins, join_order
from mrcore.stages.operators import sorted_hash_joins

SMALL_TABLES = (0, 1, 6, 6, 40, 40, 40, 40, 300, 300, 300, 2500, 2500)
ANY_TABLES = (*SMALL_TABLES * 2, 14_000, 14_000, 60_000)


def answer_of(rng, rows, folder):
    """Returns the rows as they are collected, or read from a table or a file."""
    executor = rng.choices(
        [mr.Inline(), mr.Inline(memory="256MiB"), mr.Local(workers=2), mr.Local(workers=3, memory="800MiB")],
        [6, 6, 1, 1],
    )[0]
    end = rng.choice(["collect", "table", "file"])
    if end == "collect":
        return rows.collect(executor)
    if end == "table":
        return rows.to_arrow(executor).to_pylist()
    rows.write_parquet(folder / "out.parquet", single=True, split=rng.choice([None, 4000, 100_000]), executor=executor)
    return pq.read_table(folder / "out.parquet").to_pylist()


def is_same(ours, theirs, kind):
    if kind == "rough" and None not in (ours, theirs):
        return math.isclose(ours, theirs, rel_tol=1e-9, abs_tol=1e-9)
    return ours == theirs and type(ours) is type(theirs)


def check(seed, sizes, folder, monkeypatch):
    """Returns the number of rows; fails if the answers differ."""
    rng = random.Random(seed)
    database = duckdb.connect(config={"threads": 1})
    sides = []
    for name in ("t", "u"):
        table = make_table(rng, rng.choice(sizes))
        database.register("arrow", table)
        database.execute(f"CREATE TABLE {name}_rows AS FROM arrow")
        sides.append(Query(write_table(rng, table, folder / name), f"SELECT *, id AS _n FROM {name}_rows", KINDS))
    query = make_query(rng, *sides)
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", rng.choice([0, 1 << 24]))
    monkeypatch.setattr(join_order, "INPUT_BYTES_MIN", 0 if seed % 3 else math.inf)
    monkeypatch.setattr(sorted_hash_joins, "PROBE_ROWS_MIN", 0 if seed % 2 else math.inf)
    expected = database.execute(f"SELECT {', '.join(query.kinds)} FROM ({query.sql}) ORDER BY _n").fetchall()
    rows = answer_of(rng, query.rows, folder)
    place = f"seed {seed}\n{query.rows!r}\n{query.sql}\n"
    assert len(rows) == len(expected), place
    assert not rows or list(rows[0]) == list(query.kinds), place
    for number, (row, values) in enumerate(zip(rows, expected, strict=True)):
        for (name, kind), value in zip(query.kinds.items(), values, strict=True):
            assert is_same(row[name], value, kind), f"row {number}, {name}: {row[name]!r}, not {value!r}: {place}"
    return len(rows)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("seed", range(20))
def test_ordered_queries_are_correct_on_fixed_seeds(seed, tmp_path, monkeypatch):
    check(seed, SMALL_TABLES, tmp_path, monkeypatch)


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_ordered_queries_are_correct_on_new_seeds(tmp_path, monkeypatch, record_property):
    minutes = float(os.environ.get("MRCORE_FUZZ_MINUTES", "20"))
    first = int(os.environ.get("MRCORE_FUZZ_SEED", random.SystemRandom().randrange(1 << 32)))
    print(f"the first seed is {first}")
    end = time.monotonic() + 60 * minutes
    counts = []
    while time.monotonic() < end:
        folder = tmp_path / "tables"
        folder.mkdir()
        counts.append(check(first + len(counts), ANY_TABLES, folder, monkeypatch))
        shutil.rmtree(folder)
    assert counts.count(0) < len(counts) / 2
    record_property("soak", f"{len(counts):,} queries from seed {first} on, of {sum(counts):,} rows; DuckDB agrees")

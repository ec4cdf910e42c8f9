"""mrcore and DuckDB answer the same random queries of small tables: filters, expressions, groups, joins, sorts.

A seed stands for two tables, the files that they are read from, and a query in both languages. What the pages of
expressions, aggregates and types say about differences is in the SQL. `make soak` tries new seeds for 20 minutes, or as
many as ``MRCORE_FUZZ_MINUTES`` says, from ``MRCORE_FUZZ_SEED`` on if there is one. A seed that shows a defect goes to
``seeds.txt``, and the defect gets a test of its own: another generator makes other queries of the same seed.
"""

from __future__ import annotations

import os
import random
import re
import shutil
import time
from pathlib import Path

import pytest

pytest.importorskip("duckdb", reason="DuckDB is missing, which the extra soak brings")

from against_duckdb import Comparison, connect

FIRST_SEEDS = 30
KEPT = [int(seed) for seed in re.findall(r"^\d+", (Path(__file__).parent / "seeds.txt").read_text(), re.MULTILINE)]


def check(seed: int, folder: Path, database) -> str:
    """Returns how it ended; fails if the answers differ."""
    compared = Comparison(seed, folder, database)
    difference = compared.difference()
    assert difference is None, f"seed {seed}: {difference}\n{compared.query.rows!r}\n{compared.query.sql}"
    return compared.outcome


def test_queries_match_duckdb_on_fixed_and_regression_seeds(tmp_path):
    database = connect()
    outcomes = [check(seed, tmp_path, database) for seed in (*range(FIRST_SEEDS), *KEPT)]
    assert outcomes.count("rows") > len(outcomes) / 2


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_queries_match_duckdb_on_new_seeds(tmp_path, record_property):
    minutes = float(os.environ.get("MRCORE_FUZZ_MINUTES", "20"))
    first = int(os.environ.get("MRCORE_FUZZ_SEED", random.SystemRandom().randrange(1 << 32)))
    print(f"the first seed is {first}")
    database = connect()
    seed = first
    end = time.monotonic() + 60 * minutes
    refused = 0
    while time.monotonic() < end:
        folder = tmp_path / "tables"
        folder.mkdir()
        refused += check(seed, folder, database) != "rows"
        shutil.rmtree(folder)
        seed += 1
    count = seed - first
    assert count > 0 and refused < count / 5
    record_property("soak", f"{count:,} queries from seed {first} on, {refused:,} refused; DuckDB says the same")

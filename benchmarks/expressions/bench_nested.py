#!/usr/bin/env python3
"""Times jobs with lists, structs, maps and wide decimals beside Polars. It needs Polars, NumPy and PyArrow.

The cases ``carry-*`` take one such column through a step without looking at it. Those with ``text`` take a string of
about the size of the list instead, which is the cost that carrying should have. Both engines run on one thread of this
process, in turns. The figures are the least seconds of processor time. The script exits with 1 if two results differ.
"""

from __future__ import annotations

import argparse
import math
import os
import re
import sys
import tempfile
import time
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import Any

os.environ["POLARS_MAX_THREADS"] = "1"  # which is read on import

import numpy as np
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr

Query = Callable[[Any, Any, Any], Any]
"""Takes the module of an engine, the rows, and a small table with the column ``key``."""

KEYS = 1000
CARRIED = ("text", "ints", "words", "user", "items", "attributes", "amount")
STEPS: dict[str, Query] = {
    "filter": lambda m, rows, _: rows.filter(m.col("key") < KEYS // 2),
    "sort": lambda m, rows, _: rows.sort("key", "id"),
    "join": lambda m, rows, small: rows.join(small, on="key"),
    "first": lambda m, rows, _: rows.group_by("key").agg(m.all().first()),
    "unique": lambda m, rows, _: rows.unique("key", keep="first"),
    "row-index": lambda m, rows, _: rows.with_row_index(),
}
QUERIES: dict[str, Query] = {
    "list-len": lambda m, rows, _: rows.select(m.col("ints").list.len()),
    "list-sum": lambda m, rows, _: rows.select(m.col("ints").list.sum()),
    "list-sort": lambda m, rows, _: rows.select(m.col("ints").list.sort()),
    "list-first": lambda m, rows, _: rows.select(m.col("words").list.first()),
    "list-contains": lambda m, rows, _: rows.select(m.col("words").list.contains("w7")),
    "list-join": lambda m, rows, _: rows.select(m.col("words").list.join("-")),
    "explode-ints": lambda m, rows, _: rows.select("id", "ints").explode("ints"),
    "explode-words": lambda m, rows, _: rows.select("id", "words").explode("words"),
    "explode-structs": lambda m, rows, _: rows.select("id", "items").explode("items"),
    "struct-field": lambda m, rows, _: rows.select(m.col("user").struct.field("age")),
    "unnest": lambda m, rows, _: rows.select("id", "user").unnest("user"),
    "agg-list": lambda m, rows, _: rows.group_by("key").agg(m.col("id")),
    "wide-sum": lambda m, rows, _: rows.select(m.col("amount").sum()),
    "wide-group-sum": lambda m, rows, _: rows.group_by("key").agg(m.col("amount").sum()),
    "wide-group-max": lambda m, rows, _: rows.group_by("key").agg(m.col("amount").max()),
    "wide-compare": lambda m, rows, _: rows.filter(m.col("amount") > Decimal("5000.5")).select("id"),
    "wide-add": lambda m, rows, _: rows.select(m.col("amount") + m.col("amount")),
    "wide-sort": lambda m, rows, _: rows.select("id", "amount").sort("amount", "id"),
    "wide-key": lambda m, rows, _: rows.group_by("amount").len(),
    "wide-unused": lambda m, rows, small: rows.join(small, on="key").group_by("label").len(),
}


def carrying(step: Query, column: str) -> Query:
    """Returns a step on rows that have only one of the large columns."""
    return lambda m, rows, small: step(m, rows.select("id", "key", column), small)


def cases() -> dict[str, tuple[str, str, Query]]:
    """Returns the format of the input, the sink and the query of each case."""
    found = {name: ("parquet", "frame", query) for name, query in QUERIES.items()}
    for column in CARRIED:
        for name, step in STEPS.items():
            found[f"carry-{name}-{column}"] = ("parquet", "frame", carrying(step, column))
        for source, sink in (("parquet", "parquet"), ("parquet", "jsonl"), ("jsonl", "jsonl"), ("jsonl", "parquet")):
            if "jsonl" not in (source, sink) or column not in ("attributes", "amount"):  # Polars spells these otherwise
                found[f"carry-{source}-to-{sink}-{column}"] = (source, sink, carrying(STEPS["sort"], column))
    return found


def table_of(count: int) -> pa.Table:
    """Returns rows whose lists have one to five elements."""
    random = np.random.default_rng(57)
    offsets = pa.array(np.concatenate([[0], np.cumsum(random.integers(1, 6, count))]), pa.int32())
    numbers = pa.array(random.integers(0, 100_000, offsets[-1].as_py()))
    vocabulary = pa.array([f"w{number}" for number in range(5000)])
    words = vocabulary.take(random.integers(0, len(vocabulary), len(numbers)))
    names = vocabulary.take(random.integers(0, len(vocabulary), count))
    cents = pl.Series(random.integers(0, 1_000_000, count)).cast(pl.Decimal(38, 18)) / 100
    ints = pa.ListArray.from_arrays(offsets, numbers)
    return pa.table({
        "id": np.arange(count),
        "key": random.integers(0, KEYS, count),
        "text": pl.Series(ints).cast(pl.List(pl.String)).list.join(", ").to_arrow(),
        "ints": ints,
        "words": pa.ListArray.from_arrays(offsets, words),
        "user": pa.StructArray.from_arrays([names, pa.array(random.integers(0, 100, count))], ["name", "age"]),
        "items": pa.ListArray.from_arrays(offsets, pa.StructArray.from_arrays([words, numbers], ["sku", "count"])),
        "attributes": pa.MapArray.from_arrays(offsets, pa.array(np.arange(len(numbers)) % 7), words),
        "amount": cents.to_arrow().cast(pa.decimal128(38, 18)),
    })  # fmt: skip


def measure(folder: Path, source: str, sink: str, query: Query, runs: int) -> tuple[float, float, bool]:
    """Returns the seconds of mrcore and of Polars, and whether their rows are the same."""
    path = folder / f"in.{source}"
    outputs = [folder / f"{engine}.{sink}" for engine in ("mrcore", "polars")]

    def run_mrcore() -> Any:
        rows = query(mr, mr.read_files(path), mr.read_parquet(folder / "small.parquet"))
        if sink == "frame":
            return rows.to_arrow(mr.Inline())
        return getattr(rows, f"write_{sink}")(outputs[0], single=True, overwrite=True, executor=mr.Inline())

    def run_polars() -> Any:
        scan = pl.scan_parquet if source == "parquet" else pl.scan_ndjson
        rows = query(pl, scan(path), pl.scan_parquet(folder / "small.parquet"))
        if sink == "frame":
            return rows.collect()
        return (rows.sink_parquet if sink == "parquet" else rows.sink_ndjson)(outputs[1])

    seconds = [math.inf, math.inf]
    results = [None, None]
    for index in (0, 1) * runs:
        start = time.process_time()
        results[index] = (run_mrcore, run_polars)[index]()
        seconds[index] = min(seconds[index], time.process_time() - start)
    if sink == "frame":
        frames = [pl.DataFrame(result) for result in results]
    else:
        frames = [(pl.read_parquet if sink == "parquet" else pl.read_ndjson)(output) for output in outputs]
    ours, theirs = [frame.cast(frames[1].schema).hash_rows().sort() for frame in frames]  # joins differ in their order
    return seconds[0], seconds[1], ours.equals(theirs)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pattern", nargs="?", default="", help="only the cases whose names match it")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--work", help="the directory for the files")
    arguments = parser.parse_args()
    chosen = {name: case for name, case in cases().items() if re.search(arguments.pattern, name)}
    print(f"{arguments.rows:,} rows, mrcore {mr.__version__}, Polars {pl.__version__}")
    print(f"{'case':36} {'mrcore':>7} {'Polars':>7} {'ratio':>6}")
    have_agreed = True
    with tempfile.TemporaryDirectory(dir=arguments.work) as name:
        folder = Path(name)
        table = table_of(arguments.rows)
        pq.write_table(table, folder / "in.parquet", row_group_size=1 << 17)
        pq.write_table(pa.table({"key": np.arange(KEYS), "label": np.arange(KEYS) % 10}), folder / "small.parquet")
        if any(source == "jsonl" for source, _, _ in chosen.values()):
            pl.DataFrame(table.drop(["attributes", "amount"])).write_ndjson(folder / "in.jsonl")
        del table
        for case, (source, sink, query) in chosen.items():
            ours, theirs, agrees = measure(folder, source, sink, query, arguments.runs)
            have_agreed &= agrees
            print(f"{case:36} {ours:7.3f} {theirs:7.3f} {ours / theirs:6.2f}{'' if agrees else ' DIFFERS'}", flush=True)
    return int(not have_agreed)


if __name__ == "__main__":
    sys.exit(main())

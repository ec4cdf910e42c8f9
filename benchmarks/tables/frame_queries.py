"""Answers a query of bench_frames.py for each line of standard input: frame_queries.py mrcore|polars QUERY FOLDER."""

import json
import sys
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.peers.query_suites.warm_process import descendants_cpu_s

QUERIES: dict[str, Callable[[Any, Any], Any]] = {
    "join1": lambda read, col: read("x").join(read("small"), on="id1"),
    "join2": lambda read, col: read("x").join(read("medium"), on="id2"),
    "join3": lambda read, col: read("x").join(read("medium"), on="id2", how="left"),
    "join4": lambda read, col: read("x").join(read("medium"), on="id5"),
    "add": lambda read, col: read("rows").select("x", "y").with_columns(total=col("x") + col("y")),
    "cum_sum": lambda read, col: read("rows").select("x").with_columns(total=col("x").cum_sum()),
    "list": lambda read, col: read("rows").select("x", "numbers").filter(col("x") < 500),
    "struct": lambda read, col: read("rows").select("x", "record").filter(col("x") < 500),
    "list_len": lambda read, col: read("rows").select("words").with_columns(count=col("words").list.len().cast(int)),
    "explode": lambda read, col: read("rows").select("x", "words").explode("words"),
}


def main() -> None:
    library_name, query, folder = sys.argv[1:]
    library = import_module(library_name)
    is_polars = library_name == "polars"
    scan = library.scan_parquet if is_polars else library.read_parquet
    for _ in sys.stdin:
        start_cpu_s = descendants_cpu_s() + time.process_time()
        start_s = time.perf_counter()
        rows = QUERIES[query](lambda name: scan(f"{folder}/{name}.parquet"), library.col)
        frame = rows.collect() if is_polars else rows.to_polars()
        seconds = time.perf_counter() - start_s
        cpu_s = time.process_time() + descendants_cpu_s() - start_cpu_s
        checksum = frame.hash_rows().sum()  # the joins of Polars have no order
        del frame
        print(json.dumps({"seconds": seconds, "cpu_s": cpu_s, "checksum": checksum}), flush=True)


if __name__ == "__main__":
    main()

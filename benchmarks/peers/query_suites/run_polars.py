"""Answers a question about tables in Polars: run_polars.py SUITE QUESTION OUTPUT THREADS NAME=PATH...

SUITE is a folder in `queries/`. Tables are files of CSV or Parquet. OUTPUT is a file of CSV.
"""

import os
import sys
from importlib import import_module

os.environ["POLARS_MAX_THREADS"] = sys.argv[4]  # read once, when Polars is imported

import polars as pl
from warm_process import answer_as_asked


def main() -> None:
    chosen, question, output, _, *tables = sys.argv[1:]
    paths = dict(table.split("=", 1) for table in tables)

    def read(name: str) -> pl.LazyFrame:
        path = paths[name]
        return pl.scan_parquet(path) if path.endswith(".parquet") else pl.scan_csv(path)

    asked = import_module(f"queries.{chosen}.polars").QUESTIONS[question]

    def write_answer(path: str) -> None:
        asked(read).sink_csv(path, datetime_format="%Y-%m-%d %H:%M:%S", engine="streaming")

    answer_as_asked(write_answer, output)


if __name__ == "__main__":
    main()

"""Answers a question about tables in Polars: ask_polars.py SET QUESTION OUTPUT THREADS NAME=PATH...

SET is a module of questions without `_polars`. Tables are files of CSV or Parquet. OUTPUT is a file of CSV.
"""

import os
import sys
from importlib import import_module

os.environ["POLARS_MAX_THREADS"] = sys.argv[4]  # read once, when Polars is imported

import polars as pl
from started import answer_as_asked


def main() -> None:
    chosen, question, output, _, *tables = sys.argv[1:]
    paths = dict(table.split("=", 1) for table in tables)

    def read(name: str) -> pl.LazyFrame:
        path = paths[name]
        return pl.scan_parquet(path) if path.endswith(".parquet") else pl.scan_csv(path)

    asked = import_module(f"questions.{chosen}_polars").QUESTIONS[question]

    def write_answer(path: str) -> None:
        asked(read).sink_csv(path, datetime_format="%Y-%m-%d %H:%M:%S", engine="streaming")

    answer_as_asked(write_answer, output)


if __name__ == "__main__":
    main()

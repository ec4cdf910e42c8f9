"""Answers a question about tables in DuckDB: run_duckdb.py SUITE QUESTION OUTPUT THREADS NAME=PATH...

SUITE is a folder in `queries/`. Tables are files of CSV or Parquet. OUTPUT is a file of CSV.
MEMORY in the environment, such as 300MB, is the limit of its memory.
"""

import os
import sys
from importlib import import_module
from pathlib import Path

import duckdb
from warm_process import answer_as_asked


def main() -> None:
    chosen, question, output, threads, *tables = sys.argv[1:]
    asked = import_module(f"queries.{chosen}.sql").QUESTIONS[question]
    *before, query = [asked] if isinstance(asked, str) else asked
    connection = duckdb.connect()
    connection.execute(f"set threads = {threads}")
    connection.execute(f"set temp_directory = '{Path(output).parent}'")
    connection.execute("set preserve_insertion_order = false")
    if memory := os.environ.get("MEMORY"):
        connection.execute(f"set memory_limit = '{memory}'")
    for table in tables:
        name, path = table.split("=", 1)
        connection.execute(f"create view {name} as from '{path}'")

    def write_answer(path: str) -> None:
        connection.begin()
        for statement in before:
            connection.execute(statement)
        connection.execute(f"copy ({query}) to '{path}' (format csv)")
        connection.rollback()  # drops the tables that the statements have made

    answer_as_asked(write_answer, output)


if __name__ == "__main__":
    main()

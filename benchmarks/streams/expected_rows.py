"""Compares the JSON lines that a program has written with the rows of a query in DuckDB. Nothing here is timed."""

from __future__ import annotations

import json
from contextlib import closing
from pathlib import Path

import duckdb
from paired_runs import part_files


def connect() -> duckdb.DuckDBPyConnection:
    """Returns a database in memory that downloads nothing, prints nothing and writes no files of its own."""
    database = duckdb.connect(config={"autoinstall_known_extensions": False, "temp_directory": ""})
    database.execute("SET enable_progress_bar = false")
    return database


class ExpectedRows:
    """The answer to a query as a multiset: its columns, its number of rows, and the sum of their hashes."""

    def __init__(self, query: str) -> None:
        with closing(connect()) as database:
            rows = database.sql(query)
            self._types = dict(zip(rows.columns, map(str, rows.types), strict=True))
            self.row_count, self._hash_sum = _digest(rows)

    def difference(self, out: Path) -> str | None:
        """Says how the part files below a folder differ from the answer, or returns None."""
        parts = part_files(out)
        if not parts:
            return f"all {self.row_count:,} rows are missing" if self.row_count else None
        # DuckDB would ignore a column that it was not asked for.
        with parts[0].open() as file:
            names = list(json.loads(file.readline()))
        if sorted(names) != sorted(self._types):
            return f"the columns are {names}, not {list(self._types)}"
        with closing(connect()) as database:
            written = database.read_json(list(map(str, parts)), columns=self._types, format="newline_delimited")
            row_count, hash_sum = _digest(written)
        if row_count != self.row_count:
            return f"{row_count:,} rows, not {self.row_count:,}"
        return None if hash_sum == self._hash_sum else f"{row_count:,} rows as expected, but with other values"


def _digest(rows: duckdb.DuckDBPyRelation) -> tuple[int, int]:
    # The hash of a row's text also notices values that have changed places between rows.
    return rows.query("rows", "SELECT count(*), sum(hash(rows::VARCHAR)) FROM rows").fetchall()[0]

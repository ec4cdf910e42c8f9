"""One comparison of mrcore with DuckDB: a seed makes tables and a query, and both programs answer it."""

from __future__ import annotations

import math
import random
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import duckdb
import random_queries
import two_languages
from random_tables import FORMS, Field, make_table, write_table

import mrcore as mr
from mrcore.plan.properties import columns_of
from mrcore.plan.rewrite import broadcast_joins, build_sides, join_order, loop_inputs
from mrcore.runtime.stages import table_steps
from mrcore.stages.aggregate.group_distributor import GroupDistributor

MAY_NOT_COMPUTE = re.compile(
    "CASE|coalesce| AND | OR | IN |WHERE|LIMIT|JOIN|QUALIFY|GROUP|DISTINCT|_floor|_remainder|DECIMAL"
    "|SELECT.*SELECT.*SELECT",  # a step may leave out a column that one before it computed
    re.DOTALL,
)
"""Where one program may leave out values that are too large for the other, which computes them."""
REFUSALS = (duckdb.OutOfRangeException, duckdb.ConversionException, duckdb.InvalidInputException)


def connect() -> duckdb.DuckDBPyConnection:
    """Returns a database that has the macros of the queries."""
    made = duckdb.connect(config={"threads": 1})
    made.execute(two_languages.MACROS + random_queries.MACROS)
    return made


_begin = GroupDistributor.begin


def _begin_bypassing(groups: GroupDistributor, *given: Any) -> None:
    """Has the rows of a task bypass the group table from the first on: the tables are too small for a trial."""
    _begin(groups, *given)
    groups._bypasses = True


class Comparison:
    """What a seed stands for.

    Attributes:
        query: in both languages.
        is_rewritten: the query has a shape that the planner treats specially, even for these small tables.
        outcome: ``rows``; or ``both refuse`` or ``one refuses``, where a number is too large.
    """

    def __init__(self, seed: int, folder: Path, database: duckdb.DuckDBPyConnection) -> None:
        rng = random.Random(seed)
        self.rng = rng
        self.database = database
        self.folder = folder
        self.seed = seed
        sides = []
        self.is_rewritten = seed % 2 == 0
        for name in ("t", "u"):
            form = rng.choice(FORMS + (("parquet",) * 2 if self.is_rewritten else ()))
            table = make_table(rng, finite=form == "jsonl")
            database.register("arrow", table.to_arrow())
            database.execute(f"CREATE OR REPLACE TABLE {name} AS SELECT * FROM arrow")
            database.unregister("arrow")
            rows = write_table(rng, table, form, folder / f"{name}{seed}")
            fields = {column.name: table.fields[column.name] for column in columns_of(rows.plan) or ()}
            sides.append(random_queries.Query(rows, f"SELECT * FROM {name}", fields, most=table.size))
        make = random_queries.make_rewritten_query if self.is_rewritten else random_queries.make_query
        self.query = make(rng, *sides, self._is_empty)
        self.outcome = "rows"

    def difference(self) -> str | None:
        """Runs the query in both; returns how the answers differ."""
        query = self.query
        wanted = self._wanted()
        may_differ = MAY_NOT_COMPUTE.search(query.sql) is not None
        try:
            found = self._found()
        except mr.MrcoreError as error:
            is_overflow = "overflowed" in str(error)
            self.outcome = "both refuse" if isinstance(wanted, str) else "one refuses"
            is_expected = is_overflow and (may_differ or isinstance(wanted, str))
            return None if is_expected else f"mrcore alone fails: {error!r}"
        if isinstance(wanted, str):
            self.outcome = "one refuses"
            return None if may_differ else f"DuckDB alone fails: {wanted}"
        kinds = {column.name: column.type for column in columns_of(query.rows.plan) or ()}
        stated = {name: field.kind for name, field in query.fields.items()}
        if list(kinds) != list(stated) or any(kinds[name] != stated[name] != "list" for name in stated):
            return f"columns {kinds}, not {stated}"
        rows = [tuple(row.values()) for row in found]
        if any(list(row) != list(stated) for row in found):
            return f"rows of other columns, such as {found[0]}"
        return differing(rows, wanted, list(query.fields.values()), in_order=query.sorted)

    def _found(self) -> list[dict[str, Any]]:
        """The rows, as they are collected or read from files that were written."""
        rows = self.query.rows
        fields = self.query.fields.values()
        rng = self.rng
        self.end = rng.choices(["collect", "csv", "parquet", "ipc"], [8, 2, 1, 1])[0]
        with (
            mock.patch.object(broadcast_joins, "BROADCAST_BYTES", rng.choice([0, broadcast_joins.BROADCAST_BYTES])),
            mock.patch.object(table_steps, "PRIVATE_BYTES", rng.choice([-1, table_steps.PRIVATE_BYTES])),
            mock.patch.object(table_steps, "TABLE_BYTES", rng.choice([0, 1000, *[table_steps.TABLE_BYTES] * 3])),
            mock.patch.object(
                build_sides, "BUILD_SELECTIVITY_MAX", 1.0 if self.is_rewritten else build_sides.BUILD_SELECTIVITY_MAX
            ),
            mock.patch.object(loop_inputs, "INPUT_BYTES_MIN", 0),
            mock.patch.object(join_order, "INPUT_BYTES_MIN", 0),
            mock.patch.object(GroupDistributor, "begin", _begin if self.seed % 3 else _begin_bypassing),
        ):
            if self.end == "collect" or any(field.kind == "list" for field in fields):
                return rows.collect(mr.Local(workers=2) if rng.random() < 0.02 else mr.Inline())
            how: dict[str, Any] = {"reducers": 1 if self.query.sorted else rng.choice([None, None, 3])}
            if self.end == "csv" and self.query.sorted:
                how = {"single": True}
            write = getattr(rows, f"write_{self.end}")
            split = rng.choice([40, 1000, None, None, None])
            return list(write(self.folder / f"o{self.seed}", split=split, executor=mr.Inline(), **how).read())

    def _is_empty(self, sql: str) -> bool:
        try:
            return self.database.execute(f"SELECT 1 FROM ({sql}) LIMIT 1").fetchone() is None
        except REFUSALS:
            return False

    def _wanted(self) -> list[tuple[Any, ...]] | str:
        names = ", ".join(f'"{name}"' for name in self.query.fields)
        try:
            return self.database.execute(f"SELECT {names} FROM ({self.query.sql})").fetchall()
        except REFUSALS as error:
            return str(error)


def differing(
    found: list[tuple[Any, ...]], wanted: list[tuple[Any, ...]], fields: list[Field], *, in_order: bool
) -> str | None:
    """Returns the first difference between two lists of rows; their order does not matter unless it is said to."""
    if len(found) != len(wanted):
        return f"{len(found)} rows, not {len(wanted)}"
    alike: dict[Any, list[tuple[Any, ...]]] = {}  # wanted rows, by their exact values or by their place
    for key, row in _keyed(wanted, fields, in_order):
        alike.setdefault(key, []).append(row)
    for key, row in _keyed(found, fields, in_order):
        others = alike.get(key, [])
        if (same := next((other for other in others if are_same(row, other, fields)), None)) is None:
            return f"{row}, and not {others[:3] or 'such a row'}; there are {wanted[:3]}"
        others.remove(same)
    return None


def _keyed(rows: list[tuple[Any, ...]], fields: list[Field], in_order: bool) -> Iterator[tuple[Any, tuple[Any, ...]]]:
    exact = [at for at, field in enumerate(fields) if not field.rough]
    for number, row in enumerate(rows):
        yield number if in_order else tuple([order(row[at]) for at in exact]), row


def are_same(a: tuple[Any, ...], b: tuple[Any, ...], fields: list[Field]) -> bool:
    return all(is_same(x, y, rough=field.rough) for x, y, field in zip(a, b, fields, strict=True))


def order(value: Any) -> str:
    """Equal values have equal texts."""
    if isinstance(value, list):
        return repr([order(one) for one in value])
    return repr(value + 0.0) if isinstance(value, float) else repr(value)


def is_same(a: Any, b: Any, *, rough: bool) -> bool:
    if type(a) is not type(b):
        return False
    if rough and isinstance(a, float) and math.isfinite(a):
        return math.isclose(a, b, rel_tol=1e-9, abs_tol=1e-9)
    return order(a) == order(b)

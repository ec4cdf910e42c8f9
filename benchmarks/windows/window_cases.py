"""The cases of ``bench_windows.py``, each in one text for mrcore and Polars. It imports neither."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

CARRIED = ("id", "price", "note", "flag")


class Case(NamedTuple):
    """The columns that a case reads, and its steps: a function of the module ``mrcore`` or ``polars`` and the rows."""

    columns: str
    steps: Callable[[Any, Any], Any]

    def query(self, engine: Any, rows: Any, carried: Sequence[str]) -> Any:
        return self.steps(engine, rows.select(*self.columns.split(), *carried))


def adding(columns: str, expression: Callable[[Any], Any]) -> Case:
    """Returns the case that adds an expression, given as a function of ``col``."""
    return Case(columns, lambda engine, rows: rows.with_columns(result=expression(engine.col)))


def joining(*by: str) -> Case:
    """Returns the case that gives each row the latest of a tenth of them."""

    def steps(engine: Any, rows: Any) -> Any:
        quotes = rows.filter(engine.col("n") < 100_000).select("at", *by, quote=engine.col("y"))
        return rows.join_asof(quotes, on="at", by=by or None, check_sortedness=False)

    return Case(" ".join(["at", "n", "y", *by]), steps)


CASES = {
    "shift": adding("x", lambda col: col("x").shift()),
    "diff": adding("x", lambda col: col("x").diff()),
    "pct_change": adding("y", lambda col: col("y").pct_change()),
    "forward_fill": adding("x", lambda col: col("x").forward_fill()),
    "cum_sum": adding("x", lambda col: col("x").cum_sum()),
    "cum_max": adding("n", lambda col: col("n").cum_max()),
    "rank": adding("x", lambda col: col("x").rank()),
    "rank-text": adding("name", lambda col: col("name").rank("dense")),
    "is_duplicated": adding("n", lambda col: col("n").is_duplicated()),
    "rolling_max-10": adding("y", lambda col: col("y").rolling_max(10)),
    "rolling_max-100000": adding("y", lambda col: col("y").rolling_max(100_000)),
    "rolling_mean-10": adding("y", lambda col: col("y").rolling_mean(10)),
    "rolling_mean-1000": adding("y", lambda col: col("y").rolling_mean(1000)),
    "rolling_mean_by": adding("y at", lambda col: col("y").rolling_mean_by("at", "1h")),
    "rolling_max_by-over": adding("y at k", lambda col: col("y").rolling_max_by("at", "1d").over("k")),
    "cum_sum-over": adding("x k", lambda col: col("x").cum_sum().over("k")),
    "cum_sum-over-hot": adding("x hot", lambda col: col("x").cum_sum().over("hot")),
    "shift-over-user": adding("x user", lambda col: col("x").shift().over("user")),
    "shift-over-text": adding("x name", lambda col: col("x").shift().over("name")),
    "rank-over": adding("x k", lambda col: col("x").rank().over("k")),
    "rank-over-hot": adding("x hot", lambda col: col("x").rank().over("hot")),
    "order_by": adding("x user t", lambda col: col("x").cum_sum().over("user", order_by="t")),
    "share": adding("x k", lambda col: col("x") / col("x").sum().over("k")),
    "share-of-user": adding("x user", lambda col: col("x") / col("x").sum().over("user")),
    "above-mean": Case("x", lambda engine, rows: rows.filter(engine.col("x") > engine.col("x").mean())),
    "join_asof": joining(),
    "join_asof-by": joining("k"),
}

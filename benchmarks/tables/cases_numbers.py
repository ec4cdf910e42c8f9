"""The cases of mathematical functions; see bench_tables.py."""

from __future__ import annotations

from typing import Any

import polars as pl


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Positive floats, floats of both signs, and ints; 2% of each are null."""
    made = {"x": rng.random(rows) * 100, "y": rng.normal(0, 3, rows), "n": rng.integers(-(10**6), 10**6, rows)}
    kept = {name: pl.when(pl.Series(rng.random(rows) > 0.02)).then(pl.Series(one)) for name, one in made.items()}
    return pl.select(**kept)


def method(column: str, name: str, *arguments: Any) -> Any:
    return lambda m: getattr(m.col(column), name)(*arguments)


CASES = {
    "copy": lambda m: m.col("x"),
    "square": method("x", "pow", 2),
    "cube": method("x", "pow", 3),
    "pow": method("x", "pow", 1.7),
    "pow-int": method("n", "pow", 3),
    **{name: method("x", name) for name in ("sqrt", "log", "log10", "log1p")},
    **{name: method("y", name) for name in ("exp", "floor", "ceil", "sign", "is_nan", "is_finite")},
    "clip": method("y", "clip", -1.0, 2.0),
    "fill_nan": method("y", "fill_nan", 0.0),
    "hash": lambda m: m.col("n").hash() >= 0,  # the values are not those of Polars
    "cast-bool": method("n", "cast", bool),
    "min_horizontal": lambda m: m.min_horizontal("x", "y"),
    "sum_horizontal": lambda m: m.sum_horizontal("x", "y"),
}

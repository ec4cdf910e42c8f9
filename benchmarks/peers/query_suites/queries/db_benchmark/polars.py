"""The questions of db-benchmark in Polars; q1 to q10 group, and j1 to j5 join."""

from collections.abc import Callable

import polars as pl
from polars import col

Read = Callable[[str], pl.LazyFrame]  # takes the name of a table


def by(*columns: str) -> Callable[..., Callable[[Read], pl.LazyFrame]]:
    """Returns a function that takes aggregates and returns a question about groups."""
    return lambda *aggregates: lambda read: read("groups").group_by(*columns).agg(*aggregates)


def joined(other: str, on: str, how: str = "inner") -> Callable[[Read], pl.LazyFrame]:
    return lambda read: read("x").join(read(other), on=on, how=how)


def largest_two(read: Read) -> pl.LazyFrame:
    return read("groups").group_by("id6").agg(col("v3").top_k(2)).explode("v3")


QUESTIONS = {
    "q1": by("id1")(col("v1").sum()),
    "q2": by("id1", "id2")(col("v1").sum()),
    "q3": by("id3")(col("v1").sum(), col("v3").mean()),
    "q4": by("id4")(col("v1").mean(), col("v2").mean(), col("v3").mean()),
    "q5": by("id6")(col("v1").sum(), col("v2").sum(), col("v3").sum()),
    "q6": by("id4", "id5")(col("v3").median().alias("median"), col("v3").std().alias("deviation")),
    "q7": by("id3")((col("v1").max() - col("v2").min()).alias("range")),
    "q8": largest_two,
    "q9": by("id2", "id4")((pl.corr("v1", "v2") ** 2).alias("r2")),
    "q10": by("id1", "id2", "id3", "id4", "id5", "id6")(col("v3").sum(), pl.len().alias("n")),
    "j1": joined("small", on="id1"),
    "j2": joined("medium", on="id2"),
    "j3": joined("medium", on="id2", how="left"),
    "j4": joined("medium", on="id5"),
    "j5": joined("big", on="id3"),
}

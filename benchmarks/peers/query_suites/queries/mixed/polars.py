"""Rows sorted, joined and grouped in Polars."""

from collections.abc import Callable

import polars as pl
from polars import col

Read = Callable[[str], pl.LazyFrame]  # takes the name of a table

ROUNDS = 3


def sort(read: Read) -> pl.LazyFrame:
    return read("rows").sort("k", "v")


def join(read: Read) -> pl.LazyFrame:
    groups = read("rows").join(read("names"), on="k").group_by("name")
    return groups.agg(pl.len().alias("count"), col("n").sum(), col("v").sum())


def group(read: Read) -> pl.LazyFrame:
    return (
        read("rows")
        .group_by("k")
        .agg(pl.len().alias("count"), col("n").sum(), col("v").sum(), col("v").mean().alias("mean"))
    )


def keep(read: Read) -> pl.LazyFrame:
    return read("rows").filter((col("v") > 150) & (col("k") % 10 == 3))


def million(read: Read) -> pl.LazyFrame:
    return read("rows").group_by("n").agg(pl.len().alias("count"), col("v").sum())


def medians(read: Read) -> pl.LazyFrame:
    return read("rows").group_by("k").agg(col("v").median())


def labels(read: Read) -> pl.LazyFrame:
    edges = read("rows").filter(col("v") > 100).select("k", "n").collect(engine="streaming").lazy()
    of_k = edges.group_by("k").agg(col("n").min().alias("label"))
    for _ in range(ROUNDS):
        of_n = edges.join(of_k, on="k").group_by("n").agg(col("label").min())
        of_k = edges.join(of_n, on="n").group_by("k").agg(col("label").min()).collect(engine="streaming").lazy()
    return of_k


QUESTIONS = {
    "sort": sort,
    "join": join,
    "group": group,
    "filter": keep,
    "million": million,
    "medians": medians,
    "labels": labels,
}

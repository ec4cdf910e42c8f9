"""PageRank in Polars: a frame for each round."""

from collections.abc import Callable

import polars as pl
from polars import col

ROUNDS = 10


def pagerank(read: Callable[[str], pl.LazyFrame]) -> pl.LazyFrame:
    links = read("edges").collect(engine="streaming").lazy()
    nodes = links.group_by(col("source").alias("node")).agg(pl.len().alias("degree")).collect().lazy()
    count = nodes.select(pl.len()).collect().item()
    ranks = nodes.select("node", "degree", pl.lit(1 / count).alias("rank"))
    for _ in range(ROUNDS):
        shares = ranks.select("node", (col("rank") / col("degree")).alias("share"))
        sums = links.join(shares, left_on="source", right_on="node").group_by("target").agg(col("share").sum())
        rank = 0.15 / count + 0.85 * col("share").fill_null(0)
        joined = nodes.join(sums, left_on="node", right_on="target", how="left")
        ranks = joined.select("node", "degree", rank.alias("rank")).collect(engine="streaming").lazy()
    return ranks.select("node", "rank")


QUESTIONS = {"pagerank": pagerank}

"""PageRank in mrcore: one job with a loop."""

from collections.abc import Callable
from typing import Any

import mrcore as mr
from mrcore import col

ROUNDS = 10


def pagerank(read: Callable[[str], mr.Dataset[Any]]) -> mr.Dataset[Any]:
    edges = read("edges")
    nodes = edges.group_by("source").agg(degree=mr.count())
    count = nodes.size()

    def once(ranks: mr.Dataset[Any]) -> mr.Dataset[Any]:
        shares = ranks.select("source", share=col("rank") / col("degree"))
        sums = edges.join(shares, on="source").group_by("target").agg(sum=mr.sum("share"))
        rank = 0.15 / count + 0.85 * mr.coalesce(col("sum"), 0.0)
        joined = nodes.join(sums, left_on="source", right_on="target", how="left")
        return joined.select("source", "degree", rank=rank)

    return nodes.with_columns(rank=1 / count).iterate(once, ROUNDS).select("source", "rank")


QUESTIONS = {"pagerank": pagerank}

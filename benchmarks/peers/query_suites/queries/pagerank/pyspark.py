"""PageRank in PySpark: a data frame for each round. The edges are shuffled once, and then stay in memory."""

from collections.abc import Callable

from pyspark.sql import DataFrame
from pyspark.sql.functions import coalesce, col, count, lit
from pyspark.sql.functions import sum as total

ROUNDS = 10


def pagerank(read: Callable[[str], DataFrame]) -> DataFrame:
    links = read("edges").repartition("source").persist()
    nodes = links.groupBy("source").agg(count("*").alias("degree")).persist()
    number = nodes.count()
    ranks = nodes.withColumn("rank", lit(1 / number))
    for _ in range(ROUNDS):
        shares = ranks.select("source", (col("rank") / col("degree")).alias("share"))
        sums = links.join(shares, "source").groupBy(col("target").alias("source")).agg(total("share").alias("sum"))
        rank = 0.15 / number + 0.85 * coalesce(col("sum"), lit(0.0))
        ranks = nodes.join(sums, "source", "left").select("source", "degree", rank.alias("rank")).localCheckpoint()
    return ranks.select("source", "rank")


QUESTIONS = {"pagerank": pagerank}

"""The lower-case names of aggregates, which read well for columns: ``agg(n=mr.count(), total=mr.sum("amount"))``."""

from __future__ import annotations

from mrcore.engine import aggregates
from mrcore.engine.aggregates import list_aggregates, moments, value_aggregates

collect = list_aggregates.Collect
corr = moments.Corr
count = aggregates.Count
distinct = value_aggregates.Distinct
first = aggregates.First
last = aggregates.Last
max = aggregates.Max
mean = aggregates.Mean
min = aggregates.Min
quantile = value_aggregates.Quantile
std = moments.Std
sum = aggregates.Sum
top_k = list_aggregates.TopK
var = moments.Var


def median(column: str | None = None) -> value_aggregates.Quantile:
    """Returns the median aggregate. For an even number of values, it is the mean of the middle two.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sales.group_by("year").agg(median=mr.median("amount")).collect()
        [{'year': 2025, 'median': 23.625}, {'year': 2026, 'median': 10.25}]
    """
    return value_aggregates.Quantile(column, 0.5, interpolate=True)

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
    """Returns the aggregate for the value in the middle; of an even number of values, for the mean of the two there."""
    return value_aggregates.Quantile(column, 0.5, interpolate=True)

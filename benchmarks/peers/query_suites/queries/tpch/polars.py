"""The queries of TPC-H in Polars.

It gets the decimals as floats, whose sums are right to 12 digits. Its decimals are slower, and their products rounded.
"""

from collections.abc import Callable

import polars as pl
from queries.tpch.frames import Read, questions_in


def on_floats(query: Callable[[Read], pl.LazyFrame]) -> Callable[[Read], pl.LazyFrame]:
    return lambda read: query(lambda name: read(name).with_columns(pl.selectors.decimal().cast(pl.Float64)))


QUESTIONS = {name: on_floats(query) for name, query in questions_in(pl).items()}

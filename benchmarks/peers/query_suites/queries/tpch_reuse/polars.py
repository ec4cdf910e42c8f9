"""The queries of TPC-H in Polars, in their second spelling."""

import polars as pl
from queries.tpch.polars import on_floats
from queries.tpch_reuse.frames import questions_in

QUESTIONS = {name: on_floats(query) for name, query in questions_in(pl).items()}

"""The queries of TPC-H in Polars, in their second spelling."""

import polars as pl
from questions.tpch_polars import on_floats
from questions.tpch_reuse_frames import questions_in

QUESTIONS = {name: on_floats(query) for name, query in questions_in(pl).items()}

"""The queries derived from ClickBench in Polars."""

import polars as pl
from queries.clickbench.frames import questions_in

QUESTIONS = questions_in(pl)

"""The queries derived from ClickBench in Polars."""

import polars as pl
from questions.clickbench_frames import questions_in

QUESTIONS = questions_in(pl)

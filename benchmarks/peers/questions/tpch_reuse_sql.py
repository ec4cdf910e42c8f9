"""DuckDB answers the same SQL beside both spellings of the TPC-H queries."""

from questions.tpch_sql import QUESTIONS

__all__ = ["QUESTIONS"]

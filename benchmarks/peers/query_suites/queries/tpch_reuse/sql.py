"""DuckDB answers the same SQL beside both spellings of the TPC-H queries."""

from queries.tpch.sql import QUESTIONS

__all__ = ["QUESTIONS"]

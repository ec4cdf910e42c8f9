"""Readers of CSV, JSON, Parquet, lines and column files."""

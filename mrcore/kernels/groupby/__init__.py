"""Aggregation of rows by key: group tables, their shuffle, and the rows of the results."""

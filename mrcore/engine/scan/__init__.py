"""Divides the input into splits, and reads rows from CSV, JSON lines, Parquet and Arrow files."""

"""Parquet: footers, schemas, statistics and codecs for the native scan, and the reader that uses pyarrow."""

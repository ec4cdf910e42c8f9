"""Reads Parquet metadata for the native scan, and reads with pyarrow the files that the native scan cannot.

Start with ``parquet_footer``, which parses a footer without loading pyarrow.

* Types: ``parquet_schema`` and ``parquet_intervals``.
* Statistics for predicate pushdown: ``parquet_statistics``, and ``parquet_writers`` for which of them to trust.
* Legacy and out-of-range times: ``spark_calendar`` and ``time_corrections``.
* Page compression: ``parquet_codecs``.
* The fallback reader: ``pyarrow_reader``.

Pages are decoded in :mod:`mrcore.kernels.formats.parquet_pages`, and files are written by
:mod:`mrcore.formats.arrow.table_writer`.
"""

"""Native parsers that turn the bytes of input formats into batches of columns.

- Text: ``csv``, ``json`` and ``line_rows``. ``message_runs`` turns broker messages into lines.
- Parquet: start with ``parquet_scan``, which drives the cursors of ``parquet_pages`` and ``parquet_nested`` and the
  pushed-down predicates of ``scan_filter``. ``thrift`` decodes the footer.
- Intermediate column files: ``chunks``, which also encodes them.
- Output: ``formulas`` finds the cells of CSV that a spreadsheet would run.

Opening files, splitting them and inferring schemas is left to :mod:`mrcore.formats`.
"""

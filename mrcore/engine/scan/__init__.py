"""Divides the input into splits, and reads each split inside a task, as batches of rows or as text.

:mod:`mrcore.formats` defines the file formats themselves, and :mod:`mrcore.engine.rows` processes the batches. Start
with ``row_reader``, which chooses a reader, and ``text_rows``, which defines the readers' interface.

- Planning splits: ``splits``, ``compressed_splits`` (compressed files) and ``parquet_splits``.
- Rows of text: ``text_rows``, with ``csv_rows``, ``json_rows`` and ``line_rows`` for each format. ``row_boundaries``
  and ``boundary_task`` find where CSV rows start, and ``csv_pieces`` parses CSV incrementally.
- Columnar files: ``parquet_rows``, ``parquet_columns`` and ``nested_columns`` (the native scan), ``table_rows``
  (pyarrow), and ``column_rows`` (intermediate files).
- Reading less: ``pruning`` (statistics) and ``pushdown`` (filters inside the scan).
- Messages: ``message_reader``, ``message_rows``, ``message_keys``, ``missing_fields``, ``joined_values`` and
  ``job_sources``.
- Compressed input: ``unpacking``, ``decompressed_text`` and ``pieces``.
- ``text_feed`` feeds plain text to a tokenizer, and ``folder_reader`` adds partition columns.
- Errors: ``row_faults``, ``bad_values`` and ``bad_times``.
"""

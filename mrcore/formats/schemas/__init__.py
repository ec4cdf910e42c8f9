"""Schema handling that several file formats share.

Start with ``schema``, which parses the schemas that users declare.

- Parquet and Arrow: ``table_columns`` unifies the schemas of files, supported by ``text_numbers_metadata`` and
  ``column_notes``.
- Dates and timestamps in text: ``time_formats``, ``polars_formats``, and ``column_sample``, which samples values.
- ``schema_check`` checks the objects that planning did not sample, and ``column_ranges`` describes statistics.

Type inference for CSV and JSON is in :mod:`mrcore.formats.csv` and :mod:`mrcore.formats.json`.
"""

"""The interface to Apache Arrow: converts types and arrays, reads IPC files, and writes columnar output.

Start with ``arrow_types`` and ``arrow_arrays``, which map pyarrow's types and arrays to the engine's columns.
``arrow_library`` imports pyarrow on demand.

* Nested and wide values: ``arrow_cells``, ``arrow_leaves`` and ``stored_arrays``.
* Files: ``arrow_ipc``, ``flatbuffers``, ``pandas_index``, and ``table_writer``, which also writes Parquet.
* User batch functions: ``record_batches`` and ``kept_columns``.
* Regular expressions with pyarrow's RE2: ``arrow_regex``.

Reading Parquet is covered by :mod:`mrcore.formats.parquet`.
"""

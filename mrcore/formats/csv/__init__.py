"""Infers the dialect, header and column types of CSV files, and encodes CSV in Python.

Start with ``csv_schema``, which samples the files and drives the inference:

* Dialect: ``csv_dialect``, with ``csv_layout`` and ``csv_records`` to locate the header.
* Types: ``csv_sample``, ``csv_separators`` for number formats, and ``csv_pieces`` to read whole files.
* Reading headers and encoding rows: ``csv_header``.
* Output: ``csv_single_header``, and ``formulas``, which prevents CSV injection.

The parser that tasks use for the rows is :mod:`mrcore.kernels.formats.csv`.
"""

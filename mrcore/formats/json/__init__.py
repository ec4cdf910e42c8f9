"""Infers the schema of JSON input, and converts JSON documents and values.

Start with ``json_schema``, which infers columns from a sample. ``json_shapes`` infers nested types for Parquet and
Arrow output. ``json_documents`` converts arrays and multi-line objects to JSON lines. ``json_text`` encodes and decodes
single values in Python.

The parser that tasks use for the rows is :mod:`mrcore.kernels.formats.json`.
"""

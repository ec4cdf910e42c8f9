"""Finds, detects and describes the user's data files, and converts between their formats and the engine's rows.

Start with ``registry``, the table of formats, and ``row_form``, which defines columns and the read options of each
format. ``table_formats`` detects the format of an input, and ``message_rules`` describes how messages become rows.
``counted_json`` and ``plain_text`` recognize input of another kind than a command expects.

* ``csv``, ``json``, ``parquet``, ``arrow`` and ``text`` each cover one format.
* ``discovery`` expands the user's paths into a list of input files.
* ``codecs`` detects, reads and writes compressed data.
* ``schemas`` has the parts of schema inference and validation that the formats share.

``typed_text`` and ``typed_calls`` parse the output of Python jobs. ``typed_text`` must not move, because pickles in
output files refer to it by name.

The native parsers are in :mod:`mrcore.kernels`. File access and the engine's own files are in :mod:`mrcore.storage`.
"""

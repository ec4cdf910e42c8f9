"""The options that several commands share, and the code that turns their values into plans and settings.

Start with ``options``, which has the common input, output, execution and cluster options. Options that belong to a
single command are in that command's module.

- Input: ``input_options`` (file discovery and schema inference), ``row_options`` (tables) and ``encoding_options``.
- Output: ``output_options``.
- External systems: ``server_options`` (Kafka and PostgreSQL) and ``store_urls`` (object stores).
"""

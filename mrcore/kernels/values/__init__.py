"""The columnar batch that the kernels exchange, and conversions of its values.

- Batches: ``columns`` (start here) defines the batch and writes it as text, and ``row_order`` reverses or slices it.
- Scalars: ``value`` has the column types and their Python objects, and ``number`` parses and formats numbers.
- Arrow: ``arrow`` reads Arrow buffers, and ``arrow_builder`` writes them.
- JSON, nested and wide values, encoded as bytes: ``cell_types`` defines their types, and ``cells`` and ``cell_objects``
  convert them.

Expressions over batches are evaluated in :mod:`mrcore.kernels.expr`.
"""

"""Column expressions: their representation, type checking, and evaluation in Python.

Start with ``expressions`` (the tree, the core operations and the evaluator), then ``expression_types``.

- Namespaces, loaded on first use: ``dt_operations``, ``list_operations``, ``math_operations``, ``regex_operations``,
  ``str_operations``, ``text_operations``, and the internal ``cells_operations``.
- Special values: ``json_values``, ``list_values``, and ``wide_types`` and ``wide_values`` for numbers beyond int64 and
  UUIDs.
- Helpers: ``predicates`` (boolean algebra), ``float_bounds`` (comparisons with float literals) and ``conversions``
  (warnings about failed casts).

The public API that builds expressions is :mod:`mrcore.dataflow.expr`, and their kernels are in
:mod:`mrcore.kernels.expr`.
"""

"""Column expressions as users write them, such as ``mr.col("a") + 1``.

- The ``Expr`` class: start at ``expressions``. Its base classes are in ``operands`` and ``numbers``, and ``series``
  binds an expression to a dataset.
- Functions and types of ``mr``: ``horizontal``, ``time_functions``, ``duration`` and ``data_types``.
- Resolving expressions against a plan: ``placeholders``, ``selection``, ``returned_types`` and ``deletions``.
- Error messages: ``type_errors``.

The ``.str``, ``.dt``, ``.list`` and ``.struct`` methods are in :mod:`mrcore.dataflow.namespaces`. The expression trees
that plans hold, with their typing and evaluation, are in :mod:`mrcore.engine.expr`.
"""

"""Detects common mistakes in users' programs, and suggests what to write instead.

- Unknown attributes and arguments: start at ``guesses``, which builds the errors from the tables in ``remedies``
  (pandas, Polars and Spark data frames), ``rdd_remedies`` (Spark RDDs and Dask bags) and ``text_remedies`` (plain
  Python and mrjob).
- Job classes: ``foreign_jobs`` (written for another framework) and ``uncalled_methods``.
- Silently wrong results: ``str_comparisons`` (bytes treated as str), ``lost_results`` (generators that return a value)
  and ``counts_as_numbers``.

Ordinary argument validation is in :mod:`mrcore.dataflow.arguments`, and type errors in expressions are explained by
:mod:`mrcore.dataflow.expr.type_errors`.
"""

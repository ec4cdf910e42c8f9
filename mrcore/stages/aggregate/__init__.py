"""Aggregation of rows: map tasks combine rows into partial groups, and reduce tasks merge the groups by key.

Start with ``plan`` (the ``HashAggregate`` reducer), ``driver`` and ``tasks``. The other modules are:

- Stage graph rewrites: ``grouped_stages`` (aggregation pushdown), ``top_groups`` (top-N pushdown) and
  ``session_stages``.
- Driver side: ``partitioned_groups`` avoids the shuffle if the input is already partitioned by the key.
- Map side: ``group_distributor`` (the adaptive combiner), ``clustered_keys`` and ``extremes``.
- Reduce side: ``first_groups`` (the top-N filter), ``scalar_aggregates``, ``session_merge`` and ``spilled_values``.

An aggregation outputs one row per group. Window functions, which keep every row, are in :mod:`mrcore.stages.analytic`.
"""

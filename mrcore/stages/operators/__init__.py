"""The general stage kind: chains of operators (filters, joins, sorts, user functions) with at most one shuffle.

Unlike the specialized kinds next to it, it runs each operator either natively or in Python. Start with ``plan``,
``driver``, ``map_task`` and ``reduce_task``; ``tasks`` only dispatches. The other modules are:

- Task planning: ``task_plans``, ``task_bounds`` (can user code observe task boundaries?), ``divided_splits`` and
  ``translated_maps``.
- Join strategies: ``adaptive_joins`` lists the options, and ``join_strategy`` chooses at run time.
- Order-preserving joins: ``presorted_joins``, and ``sorted_hash_joins`` with ``sorted_join_spec`` and
  ``sorted_join_task``.
- ``grouped_merge``: a reduce task that pre-aggregates its output for the next stage.
"""

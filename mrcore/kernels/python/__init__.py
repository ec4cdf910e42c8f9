"""Native loops that call user functions, and encode, combine and write their results.

Unlike the other kernel packages, this one works on Python objects instead of batches of columns. Start with ``chain``,
then follow a pair through ``pairs`` (map side), ``groups`` and ``reduce`` (reduce side), and ``output``.

- Encodings: ``codec``, ``key_types``, ``key_scalars``, ``sort_keys``, ``small_pickles`` and ``state_values``.
- Combiners and aggregates: ``fold``, ``adder``, ``best`` and ``user_folds``.
- Mappers translated to native code: ``mapper`` and ``mapper_feed``.
- Skipping the records on which functions fail: ``record_filter``.
- Other operators: ``pull`` (``map_partitions``), ``pair_joins``, ``key_groups`` (secondary sort) and ``rows`` (Python
  rows to columns).
"""

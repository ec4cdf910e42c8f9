"""Native hash aggregation and top-k selection over batches of rows.

- Aggregation: start with ``grouping`` (the hash tables), then read ``group_shuffle`` (their shuffle records) and
  ``gather`` (the result rows).
- Top-k: ``top_filter`` for a sort with a limit, and ``top_rows`` for the first rows of each group.

The aggregate states themselves are in :mod:`mrcore.kernels.aggregates`.
"""

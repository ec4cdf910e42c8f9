"""Native in-memory joins over batches of rows.

Start with ``lookup``, the broadcast hash join and its runtime filters. ``sorted_hash`` is a hash join that reproduces
the output order of a shuffle join, and ``cross`` is the cross join. The kernels that shuffle larger inputs are in
:mod:`mrcore.kernels.shuffle`.
"""

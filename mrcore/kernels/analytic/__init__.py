"""Native window functions and as-of joins, on arrays that hold all rows of a task.

Start with ``arrays``, which stores the columns, and ``partition_order``, which partitions and sorts the rows.
``over_functions`` and ``asof_join`` compute results from them. These are the windows of SQL's OVER; event-time windows
are in :mod:`mrcore.kernels.streaming`.
"""

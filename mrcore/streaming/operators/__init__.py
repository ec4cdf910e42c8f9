"""Stream operators: windows, sessions, running aggregates and deduplication, native and in Python.

Start with ``base``, the operator interface, and ``graph``, which builds and connects a program's operators in a worker.
Their data structures are in :mod:`mrcore.streaming.state`.

- Input and stateless steps: ``source_entry``, ``native_steps``, ``functions``, ``element_input``, ``sort_keys``.
- Windows: ``native_windows``, ``window_changes``, ``native_sessions``, ``late_sessions``, ``row_windows``.
- Running aggregates: ``running_counts``, ``running_groups``, ``running_pairs``, ``python_groups``.
- ``keyed`` runs ``process()`` and stream joins, and ``repeated_rows`` stores the ids of ``distinct(within=)``.
"""

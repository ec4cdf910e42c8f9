"""Native kernels for event time, windows and sessions, and for the state of streams and views.

They process batches of rows or blocks of records. :mod:`mrcore.windowing` defines the semantics of time and windows.

- Windows: ``windows`` (start here) computes watermarks and assigns rows to windows, ``sessions`` builds session
  windows, ``dense`` aggregates by narrow integer keys, and ``seen`` drops duplicate events.
- Keyed operators: ``event_records`` encodes rows as time-ordered events, which ``sorted_records`` sorts.
  ``keyed_process`` passes them to user functions, and ``time_joins`` joins them.
- State: ``keyed_table`` is a key-value store over ``hashed_runs`` on disk, and ``totals`` holds running totals.
- Results: ``key_index`` and ``ordered_rows`` look up rows by key, and ``part_order`` interleaves an epoch's parts.
"""

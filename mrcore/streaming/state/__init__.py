"""The state of stream operators, in memory and spilled to sorted runs.

These are the data structures that :mod:`mrcore.streaming.operators` uses. Start with ``sorted_runs``, on which most of
them build, and then ``window_state``.

- Tumbling and sliding windows: ``window_state``, with its fast path in ``pane_tables``, ``pane_parts`` and
  ``key_ranges``.
- Early and late firings: ``kept_groups``, ``late_groups``.
- Session windows: ``session_state``.
- Running aggregates: ``changes`` (one epoch), ``running_totals``, ``stored_totals``, and ``running_values`` for Python
  functions.
- Other files: ``state_file``, ``table_files``.
"""

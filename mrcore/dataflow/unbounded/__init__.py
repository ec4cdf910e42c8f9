"""Support for unbounded datasets: non-file sinks, materialized views, and resuming from a saved state.

- Sinks: ``stream_ends`` has ``View`` and ``ForEachEpoch``.
- Views on disk: ``view_ends`` (``mr.serve``) and ``view_writing`` (``write_view()``).
- Resuming: ``deferred`` postpones planning until the state is known, and ``resumed_streams`` adapts the plan to it.
- Joins with tables: ``join_tables``.

Start at :mod:`mrcore.dataflow.streams`, which plans a stream. :mod:`mrcore.streaming` runs it.
"""

"""Event-time logic: which window an event is in, whether it is late, and when a window fires.

Nothing here reads a clock, a file or a value: :mod:`mrcore.streaming` and the batch engine apply these rules to data.
Read the modules in this order:

- ``times``: event times and durations.
- ``windows``: the definitions that users write.
- ``lattice``, ``calendar_days``: the bounds of fixed windows.
- ``watermarks``: the progress of event time.
- ``panes``, ``sessions``: which windows fire when the watermark advances.
- ``seen_ids``: deduplication.

``docs/internals/design/streams.md`` explains the design.
"""

"""Event time: which window an event is in, whether it is late, and when a window's rows are due.

Nothing here reads a clock, a file or a value. Read in this order: ``times``, ``windows`` (what users write),
``lattice`` and ``calendar_days`` (where fixed windows lie), ``watermarks`` (how far time has come), ``panes`` and
``sessions`` (what is due when it moves on), ``seen_ids`` (which events have come before).
``docs/internals/design/streams.md`` gives the reasons.
"""

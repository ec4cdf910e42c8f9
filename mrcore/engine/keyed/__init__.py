"""Keyed operators, which process each key's rows in event-time order, in streams and in batch jobs.

They implement ``process()``, interval joins, and as-of joins on event time. Start with ``steps``, which describes them
as plain data, and ``operators``, which runs them.

- State: ``event_queue`` (the sort buffer and timers) and ``stores`` (per-key state), both built on ``runs``.
- User code: ``keyed_process`` (the public base class) and ``user_calls`` (encoding and errors).

The per-event loops are in :mod:`mrcore.kernels.streaming`. Window functions and as-of joins that keep the input order
are in :mod:`mrcore.engine.analytic`.
"""

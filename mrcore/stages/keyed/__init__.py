"""Event time in batch jobs: ``process()``, joins by time, and the assignment of event times or windows to rows.

Start with ``tasks``, which describes the two phases. ``plan`` defines the reducers, and ``driver`` runs the phases. The
operators themselves are in :mod:`mrcore.engine.keyed`, and are shared with streams.
"""

"""How the results of a stream come out exactly once: the mind of its coordinator, which does no I/O.

An *epoch* is a small batch job: all rows that came since the last one. :mod:`mrcore.streaming.epochs.ledger` decides
when an epoch is cut, and in which order its rows are staged, journaled and published;
``docs/internals/design/streams.md`` has the reasons.
"""

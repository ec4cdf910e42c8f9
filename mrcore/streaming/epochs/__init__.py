"""Exactly-once output: the state machine of a stream's coordinator, which does no I/O.

An *epoch* is a small batch job over the rows that arrived since the last one. :mod:`mrcore.streaming.epochs.ledger`
decides when an epoch ends, and in which order its rows are staged, journaled and published.
"""

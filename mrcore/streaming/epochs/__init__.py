"""Exactly-once output: the state machine of a stream's coordinator, which does no I/O.

An *epoch* is a small batch job over the rows that arrived since the last one. Start with
:mod:`mrcore.streaming.epochs.ledger`, which decides when an epoch ends, and in which order its rows are staged,
journaled and published. :mod:`mrcore.streaming.runner` executes its decisions.

- Interface: ``events`` (the ledger's input and output), ``options``, ``epoch`` (the transition table).
- Offsets and watermarks: ``partitions``, ``source_marks``, ``pauses``.
- Checkpoints and epoch length: ``sealing``, ``backlog``.
"""

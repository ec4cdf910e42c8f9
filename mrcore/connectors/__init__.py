"""Connects streams to external systems: the source and sink interfaces, and the built-in implementations.

Start with ``sources`` and ``sinks``, the public base classes. This package moves data in and out, whereas
:mod:`mrcore.streaming` runs the operators and decides when an epoch is committed.

- Sources: ``source_reader`` has the types that a source returns, and ``partitions`` the low-level interface that a
  running stream uses.
- Sinks: ``epoch_rows`` reads the rows to commit, ``sink_connection`` wraps the calls to a sink, and ``refusals`` logs
  the rows that a sink refuses.
- Both: ``outages`` retries calls while a server is unavailable.

Subpackages:

- ``files`` follows files and directories through log rotation.
- ``listen`` receives lines from senders and spools them to disk.
- ``messages`` adapts any source with offsets to the ``partitions`` interface, and to batch jobs.
- ``kafka`` is the Kafka source and sink, with Avro decoding.
- ``postgres`` is the PostgreSQL sink.
"""

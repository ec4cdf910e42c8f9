"""Reads any :class:`mrcore.StreamSource` of messages with offsets, in streams and in batch jobs.

A source such as :mod:`mrcore.connectors.kafka` only lists partitions and fetches messages. This package adds positions,
replay, and the handling of gaps and outages. Start with ``enumerator`` and ``partition``.

- Streams: ``enumerator`` discovers partitions in the coordinator, ``partition`` reads them in a worker, and
  ``positions`` defines their offsets in the journal.
- Batch jobs: ``job_ranges`` pins the offsets to read, and ``range_reader`` reads them in tasks.
- Planning: ``message_input`` holds a source with its format, and samples its messages.
"""

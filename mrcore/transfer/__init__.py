"""Moves files between machines: the data port of a worker, and the fetcher of shuffle output and remote input.

A *holder* is a worker that has a file, and a *slice* is one partition of a run file.

- Serving: start with ``segment_server``. It uses ``served_file``, ``listed_inputs`` and ``outgoing``.
- Fetching outputs: start with ``fetcher``. It does the I/O with ``fetch_connection``, ``buffered_tls`` and
  ``arriving_file``.
- The fetch policy, without I/O: ``fetching``, :mod:`mrcore.transfer.fetch_scheduler`, ``fetch_hedges``,
  ``fetch_sizes``, ``fetch_ledger`` and ``fetch_events``.
- Reading ranges of remote inputs and datasets: ``remote_reader``, ``part_reader``, ``connection_pool``.
- Metrics: ``transfer_counts``.

The protocol is in :mod:`mrcore.wire.fetch_messages`. Unlike the control connections of :mod:`mrcore.net`, these use
blocking sockets and threads.
"""

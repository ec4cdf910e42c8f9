"""Networking: the event loop, TCP with TLS, Unix sockets, tokens and reconnection.

Start with ``event_loop``, which drives all connections here.

- Connections: ``tcp``, ``unix``, ``unix_socket``, ``addresses``.
- Setting them up: ``listener`` accepts, ``dialler`` connects, ``redialler`` retries, and ``greeting`` runs the
  handshake.
- Framed messages: ``incoming`` and ``reconnecting``, with timestamps from ``process_clock``.
- Security: ``tokens``, ``tls``, ``port_tls``, ``certificates``, ``signatures``.
- Background threads: ``thread_pool``, ``write_thread``.

This package does the I/O. :mod:`mrcore.wire` defines the protocols, and :mod:`mrcore.transfer` moves bulk data.
"""

"""Networking: the event loop, TCP with TLS, Unix sockets, tokens and reconnection."""

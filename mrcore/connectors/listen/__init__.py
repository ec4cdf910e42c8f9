"""Receives lines on a socket or standard input, and spools them to disk. Start with ``source`` and ``server``."""

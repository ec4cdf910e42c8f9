"""Followed files and ``listen()`` as sources of streams; see :class:`mrcore.StreamSource`."""

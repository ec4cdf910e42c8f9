"""Adapts followed files (``files``) and ``listen()`` (``listening``) to :class:`mrcore.StreamSource`.

The file following and the listener themselves are in :mod:`mrcore.connectors`.
"""

"""Tests that every :class:`mrcore.StreamSink` must pass."""

from __future__ import annotations


class SinkContract:
    """Derive a test class from it."""

"""The import path that ``StreamView`` had in 0.9.0."""

from mrcore.streaming.view.view_reader import StreamView

__all__ = ["StreamView"]

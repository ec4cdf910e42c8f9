"""The import path that ``StreamResult`` had in 0.9.0."""

from mrcore.streaming.runner.run import StreamResult

__all__ = ["StreamResult"]

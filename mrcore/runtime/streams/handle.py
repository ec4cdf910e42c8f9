"""The import path that ``StreamHandle`` had in 0.9.0."""

from mrcore.streaming.runner.handle import StreamHandle

__all__ = ["StreamHandle"]

"""The import path that ``Cut`` had in 0.9.0."""

from mrcore.connectors.files.cut import Cut

__all__ = ["Cut"]

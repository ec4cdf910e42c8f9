"""The version of mrcore. It is written only here, and packaging reads it from this file."""

__version__ = "0.14.0"

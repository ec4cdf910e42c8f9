"""Identifies the build that runs tasks. Different builds may produce different bytes from the same task spec."""

from __future__ import annotations

import platform

from mrcore.version import __version__


def own_build() -> str:
    """Returns a string with this process's mrcore version, Python version and CPU architecture."""
    version = platform.python_version_tuple()
    return f"mrcore {__version__}, Python {version[0]}.{version[1]}, {platform.machine()}"

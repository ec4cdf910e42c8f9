"""What a process runs tasks with. Where two processes differ in this, the same spec may give other bytes."""

from __future__ import annotations

import platform

from mrcore.version import __version__


def own_build() -> str:
    """Returns the versions of mrcore and Python, and the kind of machine."""
    version = platform.python_version_tuple()
    return f"mrcore {__version__}, Python {version[0]}.{version[1]}, {platform.machine()}"

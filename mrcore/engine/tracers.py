"""Tells whether a tool watches the user's functions, which must then really be called."""

from __future__ import annotations

import sys

_MONITORING_TOOLS = 6  # the ids that sys.monitoring has


def is_traced() -> bool:
    """Whether this thread runs under a debugger, a profiler or a coverage tool."""
    if sys.version_info >= (3, 12) and any(map(sys.monitoring.get_tool, range(_MONITORING_TOOLS))):
        return True
    return sys.gettrace() is not None or sys.getprofile() is not None

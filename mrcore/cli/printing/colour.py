"""Colours text on standard output, if that is a terminal that supports colour and ``NO_COLOR`` is not set."""

from __future__ import annotations

import os
import sys

GREEN = 32
RED = 31
YELLOW = 33


def is_colour_enabled() -> bool:
    """Whether standard output is a terminal, ``$NO_COLOR`` is empty (no-color.org), and ``$TERM`` is not ``dumb``."""
    is_terminal = sys.stdout is not None and sys.stdout.isatty()
    return is_terminal and not os.environ.get("NO_COLOR") and os.environ.get("TERM", "dumb") != "dumb"


def painted(text: str, colour: int | None) -> str:
    """Returns ``text`` wrapped in ANSI colour codes if colour is enabled, and otherwise unchanged."""
    return f"\x1b[{colour}m{text}\x1b[0m" if colour is not None and is_colour_enabled() else text

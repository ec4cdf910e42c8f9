"""Pickles an ``itertools.count``, which Python itself cannot. Programs keep one in a global to number their records."""

from __future__ import annotations

import itertools
import re

_NUMBER = r"-?\d+(?:\.\d+)?"
_START_AND_STEP = rf"count\(({_NUMBER})(?:, ({_NUMBER}))?\)"  # the repr omits a step of 1


def count_parts(counter: itertools.count[float]) -> tuple[object, ...] | None:
    """Returns a counter's reduce tuple, or None if it counts in other numbers than plain ints and floats."""
    # Only the repr shows the next number without advancing the counter.
    match = re.fullmatch(_START_AND_STEP, repr(counter))
    if match is None:
        return None
    return itertools.count, tuple(float(text) if "." in text else int(text) for text in match.groups() if text)

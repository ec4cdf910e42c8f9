"""Notes for the user: what mrcore has detected, skipped or assumed in a job that goes on."""

from __future__ import annotations

import contextlib
import sys

from mrcore.errors import shown


def note(text: str) -> None:
    """Prints one line on standard error, with control characters escaped. Only the user's own process calls this."""
    if sys.stderr is not None:
        with contextlib.suppress(OSError, ValueError):  # nobody reads standard error: the job continues
            print(f"mrcore: note: {shown(text)}", file=sys.stderr, flush=True)

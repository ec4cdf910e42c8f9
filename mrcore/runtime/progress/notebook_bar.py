"""The progress bar of a Jupyter notebook: one output in each cell, which all jobs of that cell update in place."""

from __future__ import annotations

import contextlib
import functools
import html
import sys
import time
from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.runtime.progress.meter import Progress

INTERVAL_S = 0.25  # between updates: Jupyter limits the rate of messages


def bar_html(share: float, text: str) -> str:
    """Returns a bar that is filled to a share from 0 to 1, and a text beside it."""
    return f'<progress value="{share:.3f}" aria-label="progress"></progress> {html.escape(text)}'


def share_of(now: Progress) -> float:
    """Returns how much of a whole job is done, if all its stages count the same."""
    return (max(0, now.number - 1) + now.share) / max(1, now.stages)


def bar_of_cell() -> NotebookBar | None:
    """Returns the bar of the cell that is running; None outside a kernel of IPython."""
    shell: Any = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if not hasattr(shell, "kernel") or not hasattr(shell, "get_parent"):
        return None
    return _bar(shell, (shell.get_parent() or {}).get("header", {}).get("msg_id", ""))


@functools.lru_cache(1)
def _bar(shell: Any, request: str) -> NotebookBar:
    return NotebookBar(shell, f"mrcore-{request}")


class NotebookBar:
    """An output that appears with the first :meth:`show`."""

    def __init__(self, shell: Any, identity: str) -> None:
        self._shell = shell
        self._identity = identity
        self._shown = ""
        self._due_s = 0.0

    def show(self, now: Progress, text: str) -> None:
        """Updates the bar, unless the last update was a moment ago."""
        if time.monotonic() >= self._due_s:
            self._publish(share_of(now), text)

    def end(self, now: Progress, took: str, *, has_failed: bool) -> None:
        """Shows how a job has ended."""
        self._publish(share_of(now) if has_failed else 1.0, f"{'stopped after' if has_failed else 'done in'} {took}")

    def _publish(self, share: float, text: str) -> None:
        if (made := bar_html(share, text)) == self._shown:
            return
        with contextlib.suppress(OSError, ValueError):  # the kernel is shutting down
            self._shell.display_pub.publish(
                {"text/plain": text, "text/html": made},
                {},
                transient={"display_id": self._identity},
                update=bool(self._shown),
            )
        self._shown = made
        self._due_s = time.monotonic() + INTERVAL_S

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

INTERVAL_S = 0.25  # minimum time between updates, because Jupyter limits the message rate


def bar_html(share: float, text: str) -> str:
    """Returns the HTML of a progress bar filled to ``share`` (0 to 1), followed by ``text``."""
    return f'<progress value="{share:.3f}" aria-label="progress"></progress> {html.escape(text)}'


def share_of(progress: Progress) -> float:
    """Returns the completed fraction of the whole job, weighting all stages equally."""
    return (max(0, progress.number - 1) + progress.share) / max(1, progress.stages)


def bar_of_cell() -> NotebookBar | None:
    """Returns the progress bar of the running notebook cell, or None outside an IPython kernel."""
    shell: Any = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if not hasattr(shell, "kernel") or not hasattr(shell, "get_parent"):
        return None
    return _bar(shell, (shell.get_parent() or {}).get("header", {}).get("msg_id", ""))


@functools.lru_cache(1)
def _bar(shell: Any, request: str) -> NotebookBar:
    """Returns the bar for one cell execution. It is cached, so that all jobs of the cell share it."""
    return NotebookBar(shell, f"mrcore-{request}")


class NotebookBar:
    """A progress bar in a notebook cell, which appears at the first call of :meth:`show`."""

    def __init__(self, shell: Any, identity: str) -> None:
        self._shell = shell
        self._identity = identity
        self._shown = ""
        self._due_s = 0.0

    def show(self, now: Progress, text: str) -> None:
        """Updates the bar, at most once every ``INTERVAL_S`` seconds."""
        if time.monotonic() >= self._due_s:
            self._publish(share_of(now), text)

    def end(self, now: Progress, took: str, *, has_failed: bool) -> None:
        """Shows the job's outcome and duration."""
        self._publish(share_of(now) if has_failed else 1.0, f"{'stopped after' if has_failed else 'done in'} {took}")

    def _publish(self, share: float, text: str) -> None:
        """Sends the bar to the notebook, unless it is unchanged."""
        if (markup := bar_html(share, text)) == self._shown:
            return
        with contextlib.suppress(OSError, ValueError):  # the kernel is shutting down
            self._shell.display_pub.publish(
                {"text/plain": text, "text/html": markup},
                {},
                transient={"display_id": self._identity},
                update=bool(self._shown),
            )
        self._shown = markup
        self._due_s = time.monotonic() + INTERVAL_S

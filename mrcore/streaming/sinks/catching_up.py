"""Detects when a stream has caught up with its input, so that its view can replace an older version."""

from __future__ import annotations

from mrcore.streaming.epochs.events import CutDone, Found, Lost, Reported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.epochs.events import Event


class CatchingUp:
    """Tracks the ledger's events to determine whether all workers have run out of input.

    A worker's report of no input may predate its newest partition. Such reports therefore only trigger a cut (the end
    of an epoch), and the replies to the cut decide: a worker sends these after handling all earlier messages.

    Attributes:
        has_asked: whether such a cut is in progress.
    """

    def __init__(self, workers: int) -> None:
        self._is_silent = [False] * workers
        self._has_scanned_sources = False
        self.has_asked = False

    def note(self, event: Event) -> None:
        """Records from an event whether a worker is out of input, or whether the sources were scanned."""
        if isinstance(event, Reported | CutDone):
            self._is_silent[event.worker] = event.silence_us > 0
        elif isinstance(event, Found | Lost):
            self._has_scanned_sources = isinstance(event, Found)

    @property
    def is_at_end(self) -> bool:
        """Whether the sources were scanned and every worker last reported having no input."""
        return self._has_scanned_sources and all(self._is_silent)

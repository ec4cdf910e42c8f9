"""Notices when a stream has read all that there is, so that its view can take the place of an older one."""

from __future__ import annotations

from mrcore.streaming.epochs.events import CutDone, Found, Lost, Reported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.epochs.events import Event


class CatchingUp:
    """Listens to the events of a stream's ledger.

    A report that a worker has found nothing may be older than its newest partition. So such reports only ask for a cut,
    and the answers to the cut decide: a worker gives these after all that it was told before.

    Attributes:
        has_asked: whether such a cut is under way.
    """

    def __init__(self, workers: int) -> None:
        self._is_silent = [False] * workers
        self._has_looked = False
        self.has_asked = False

    def note(self, event: Event) -> None:
        """Takes an event."""
        if isinstance(event, Reported | CutDone):
            self._is_silent[event.worker] = event.silence_us > 0
        elif isinstance(event, Found | Lost):
            self._has_looked = isinstance(event, Found)

    @property
    def is_at_end(self) -> bool:
        """Whether no worker had anything to read when it was last heard."""
        return self._has_looked and all(self._is_silent)

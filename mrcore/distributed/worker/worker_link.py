"""What a worker needs of its connection to the coordinator."""

from __future__ import annotations

from typing import Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.wire import cluster_messages as wire


class WorkerLink(Protocol):
    """A worker's way to the coordinator."""

    def say(self, message: wire.FromWorker) -> None:
        """Sends a message, now or as soon as that is possible. A link repeats Drain after each registration."""
        ...

    @property
    def is_up(self) -> bool:
        """Whether the coordinator hears this worker."""
        ...

    def is_awaited(self, *, has_outputs: bool) -> bool:
        """Whether a job would lose work if the worker left now."""
        ...

    def beat_soon(self) -> None:
        """Sends the next heartbeat early, because it has news."""
        ...

    def close(self, reason: str = "") -> None:
        """Says goodbye."""
        ...

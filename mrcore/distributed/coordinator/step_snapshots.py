"""Sends a driver a snapshot of a step's state after it submits the step or reconnects.

The driver then receives every later record, so the snapshot must contain exactly the records up to one point in the
journal. It is therefore captured when a batch is taken for writing: at that moment the ledger holds exactly the state
that will be durable after the write.
"""

from __future__ import annotations

from mrcore.scheduler.ledger import encode_ledger
from mrcore.wire.driver_messages import StepKnown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.scheduler.ledger import Ledger


class StepSnapshots:
    """The snapshots of steps that drivers wait for.

    Args:
        send: sends a message to the driver of a step.
    """

    def __init__(self, send: Callable[[str, StepKnown], None]) -> None:
        self._tell = send
        self._wanted: dict[str, None] = {}
        self._taken: dict[str, bytes] = {}

    @property
    def are_wanted(self) -> bool:
        """Whether a requested snapshot has not been captured yet."""
        return bool(self._wanted)

    def request_snapshot(self, step: str) -> None:
        """Schedules a snapshot of the step for its driver."""
        self._wanted[step] = None

    def is_snapshot_pending(self, step: str) -> bool:
        """Returns whether a snapshot of the step is pending. If so, it includes every record that is durable now."""
        return step in self._wanted or step in self._taken

    def capture(self, ledger: Ledger) -> None:
        """Captures the requested snapshots.

        The ledger's state must be durable before the next :meth:`send_captured`.
        """
        self._taken |= {step: encode_ledger(ledger, step) for step in self._wanted}
        self._wanted.clear()

    def send_captured(self) -> None:
        """Sends the captured snapshots to their drivers."""
        snapshots = self._taken
        self._taken = {}
        for step, snapshot in snapshots.items():
            self._tell(step, StepKnown(step, snapshot))

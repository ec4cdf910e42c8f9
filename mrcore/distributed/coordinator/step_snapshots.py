"""Tells drivers what is known of their steps, when they have just submitted them, or have come back.

A driver hears of each later record. So the snapshot of a step must have all records before a moment, and none behind
it. That is easy when the next records are taken to be written: the ledger has then what will be durable afterwards.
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
        tell: tells the driver of a step something.
    """

    def __init__(self, tell: Callable[[str, StepKnown], None]) -> None:
        self._tell = tell
        self._wanted: dict[str, None] = {}
        self._taken: dict[str, bytes] = {}

    @property
    def are_wanted(self) -> bool:
        """Whether a driver waits."""
        return bool(self._wanted)

    def want(self, step: str) -> None:
        """Has the driver of a step told what is known of it."""
        self._wanted[step] = None

    def have(self, step: str) -> bool:
        """Whether a record of a step that is durable now is in the picture that its driver gets."""
        return step in self._wanted or step in self._taken

    def take(self, ledger: Ledger) -> None:
        """Takes the pictures that are wanted. All that the ledger has is durable when :meth:`show` is called next."""
        self._taken |= {step: encode_ledger(ledger, step) for step in self._wanted}
        self._wanted.clear()

    def show(self) -> None:
        """Tells drivers what was taken."""
        taken = self._taken
        self._taken = {}
        for step, image in taken.items():
            self._tell(step, StepKnown(step, image))

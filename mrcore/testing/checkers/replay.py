"""Replayed records give the ledger that the live scheduler has, and so does a snapshot.

The law compares ledgers field by field, not by their snapshots, which may leave something out.
"""

from __future__ import annotations

from array import array
from typing import Any

from mrcore.scheduler.ledger import Ledger, decode_ledger
from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.executors.coordinator.coordinator import Coordinator
    from mrcore.scheduler.records import Record
    from mrcore.testing.stories.story import Story


class Replay(Law):
    """Keeps a ledger of its own, from the durable records of all lives."""

    def __init__(self) -> None:
        self._ledger = Ledger()

    def on_record_durable(self, record: Record) -> None:
        """Applies the record."""
        self._ledger.apply(record)

    def on_started(self, coordinator: Coordinator) -> None:
        """Compares the ledger after a recovery: it holds what all lives before made durable."""
        self._compare(coordinator.scheduler.ledger, "after a recovery")

    def on_compacted(self, snapshot: bytes) -> None:
        """Compares a snapshot, which stands for all records so far."""
        self._compare(decode_ledger(snapshot), "in a snapshot")

    def on_end(self, story: Story) -> None:
        """Compares the ledger of the last life."""
        coordinator = story.cluster.coordinator
        if coordinator is not None and not coordinator.has_work:
            self._compare(coordinator.scheduler.ledger, "at the end")

    def _compare(self, found: Ledger, when: str) -> None:
        if _plain(found) != _plain(self._ledger):
            self.broken(f"{when} the ledger is not what the records say")


def _plain(thing: Any) -> Any:
    """All that is public in a ledger and durable, as lists and pairs in their order."""
    if isinstance(thing, dict):
        return [(key, _plain(value)) for key, value in thing.items()]
    if isinstance(thing, list):
        return [_plain(value) for value in thing]
    if isinstance(thing, array):
        return thing.tolist()
    if hasattr(thing, "__slots__"):
        names = [name for name in thing.__slots__ if not name.startswith("_") and name != "published"]
        return [(name, _plain(getattr(thing, name))) for name in names]
    return thing

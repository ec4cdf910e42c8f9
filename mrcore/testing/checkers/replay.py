"""Invariant: replaying the journal, or loading a snapshot, reproduces the live scheduler's ledger.

Ledgers are compared field by field rather than through their snapshots, which might omit a field.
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
    """Builds its own ledger from all durable records, and compares the coordinator's ledger with it."""

    def __init__(self) -> None:
        self._ledger = Ledger()

    def on_record_durable(self, record: Record) -> None:
        """Applies the record."""
        self._ledger.apply(record)

    def on_started(self, coordinator: Coordinator) -> None:
        """Checks that a recovered ledger holds everything that earlier coordinators made durable."""
        self._compare(coordinator.scheduler.ledger, "after a recovery")

    def on_compacted(self, snapshot: bytes) -> None:
        """Checks that a snapshot is equivalent to all records so far."""
        self._compare(decode_ledger(snapshot), "in a snapshot")

    def on_end(self, story: Story) -> None:
        """Checks the last coordinator's ledger at the end of the simulation."""
        coordinator = story.cluster.coordinator
        if coordinator is not None and not coordinator.has_work:
            self._compare(coordinator.scheduler.ledger, "at the end")

    def _compare(self, ledger: Ledger, when: str) -> None:
        if _comparable_form(ledger) != _comparable_form(self._ledger):
            self.report_violation(f"the ledger {when} differs from the result of replaying the journal")


def _comparable_form(state: Any) -> Any:
    """Returns the public, durable fields of a ledger as nested lists and pairs, preserving their order."""
    if isinstance(state, dict):
        return [(key, _comparable_form(value)) for key, value in state.items()]
    if isinstance(state, list):
        return [_comparable_form(value) for value in state]
    if isinstance(state, array):
        return state.tolist()
    if hasattr(state, "__slots__"):
        names = [name for name in state.__slots__ if not name.startswith("_") and name != "published"]
        return [(name, _comparable_form(getattr(state, name))) for name in names]
    return state

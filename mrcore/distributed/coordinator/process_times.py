"""How long the thread and the disk of one coordinator take. Coordinators that check each other differ in this."""

from __future__ import annotations

from mrcore.telemetry.metrics import Histogram, metrics_text

BOUNDS = (0.0001, 0.0005, 0.002, 0.01, 0.05, 0.25, 1.0, 5.0)


class ProcessTimes:
    """Two histograms. All calls are made on the thread of the coordinator's loop."""

    def __init__(self) -> None:
        self._loop = Histogram("mrcore_loop_seconds", "Iterations of the coordinator's loop.", bounds=BOUNDS)
        self._sync = Histogram("mrcore_journal_sync_seconds", "Time until records were durable.", bounds=BOUNDS)
        self._is_used = False

    def on_round(self, took_ns: int) -> None:
        """Counts a round of the loop."""
        self._loop.observe(took_ns / 1e9)
        self._is_used = True

    def on_sync(self, took_ns: int) -> None:
        """Counts a write of the journal; 0 stands for none."""
        if took_ns:
            self._sync.observe(took_ns / 1e9)

    def text(self) -> str:
        """Returns the metrics; none if the loop has no thread, as that of a replica's state machine."""
        return metrics_text([self._loop, self._sync] if self._is_used else [])

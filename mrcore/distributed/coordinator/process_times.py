"""Event loop and journal timings of one coordinator process. Unlike other metrics, they differ between replicas."""

from __future__ import annotations

from mrcore.telemetry.metrics import Histogram, metrics_text

BOUNDS = (0.0001, 0.0005, 0.002, 0.01, 0.05, 0.25, 1.0, 5.0)


class ProcessTimes:
    """Histograms of loop iteration and journal sync times. Used only on the coordinator's event loop thread."""

    def __init__(self) -> None:
        self._loop = Histogram(
            "mrcore_loop_seconds", "Duration of the coordinator's event loop iterations.", bounds=BOUNDS
        )
        self._sync = Histogram("mrcore_journal_sync_seconds", "Time until records were durable.", bounds=BOUNDS)
        self._is_used = False

    def on_round(self, took_ns: int) -> None:
        """Records the duration of one event loop iteration."""
        self._loop.observe(took_ns / 1e9)
        self._is_used = True

    def on_sync(self, took_ns: int) -> None:
        """Records the duration of a journal write. A duration of 0 means no write, and is ignored."""
        if took_ns:
            self._sync.observe(took_ns / 1e9)

    def text(self) -> str:
        """Returns the histograms as Prometheus text, or nothing if the loop has no thread (as in a PBFT replica)."""
        return metrics_text([self._loop, self._sync] if self._is_used else [])

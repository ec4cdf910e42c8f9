"""Counts what a worker fetches and serves, for its heartbeats.

The names are ``bytes_in``, ``bytes_out``, ``stored``, ``missing``, ``corrupt``, ``unreachable``, ``hedged``,
``hedge_won``, ``first_byte_ns``, and the buckets ``first_byte_0`` to ``first_byte_7``, which are not cumulative.
"""

from __future__ import annotations

import bisect
import threading

from mrcore.wire.cluster_fields import FIRST_BYTE_NS


class TransferCounts:
    """Thread-safe transfer counters, as totals since the process started."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._totals: dict[str, int] = {}

    def add(self, name: str, amount: int = 1) -> None:
        """Adds to a total."""
        with self._lock:
            self._totals[name] = self._totals.get(name, 0) + amount

    def add_answer(self, took_ns: int) -> None:
        """Records a request's time to first byte in the histogram."""
        self.add(f"first_byte_{bisect.bisect_left(FIRST_BYTE_NS, took_ns)}")
        self.add("first_byte_ns", took_ns)

    def totals(self) -> dict[str, int]:
        """Returns all totals."""
        with self._lock:
            return dict(self._totals)

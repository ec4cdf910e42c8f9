"""One memory budget for all jobs that a program runs at the same time.

A job that requests a number of bytes gets that number. Any other job gets half of the available memory if it runs
alone. Concurrent jobs share a pool of three quarters of the available memory, and each new job gets half of the pool's
free part. A job that does not fit waits.
"""

from __future__ import annotations

import contextlib
import threading

from mrcore import resources
from mrcore.base import config

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

OFFER_BYTES_MIN = 64 * config.MIB  # a job without an explicit budget waits for other jobs until it is offered this much
# How often a waiting job checks whether it was stopped.
STOP_POLL_INTERVAL_S = 0.25


class ProgramMemory:
    """Divides the process's memory among concurrent jobs. Thread-safe."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._reservations: list[int] = []
        self._total = 0
        # Marks the threads that are running a job. A nested job started by such a thread must not wait for memory: that
        # would deadlock, because the outer job waits for the nested one.
        self._thread = threading.local()

    @contextlib.contextmanager
    def lend(self, requested_bytes: int | None, check: Callable[[], None] = lambda: None) -> Iterator[int]:
        """Reserves memory for a job for the duration of the context, and yields its budget in bytes.

        Args:
            requested_bytes: the job's explicit budget, or None to get a share of the free memory.
            check: called several times a second while the job waits; it may raise to end the wait.
        """
        is_nested = getattr(self._thread, "is_active", False)
        with self._condition:
            min_bytes = OFFER_BYTES_MIN if requested_bytes is None else 0
            while not self._fits(budget := self._offer(requested_bytes), min_bytes, is_nested=is_nested):
                self._condition.wait(STOP_POLL_INTERVAL_S)
                check()
            self._reservations.append(budget)
        self._thread.is_active = True
        try:
            yield budget
        finally:
            self._thread.is_active = is_nested
            with self._condition:
                self._reservations.remove(budget)
                self._condition.notify_all()

    def _offer(self, requested_bytes: int | None) -> int:
        """Returns the budget that a new job would get now. If no job is running, first recomputes the pool size."""
        if not self._reservations:
            available = resources.available_memory()
            self._total = available * 3 // 4
            return available // 2 if requested_bytes is None else requested_bytes
        return max(0, self._total - sum(self._reservations)) // 2 if requested_bytes is None else requested_bytes

    def _fits(self, budget: int, min_bytes: int, *, is_nested: bool) -> bool:
        """Whether a job can start now with ``budget`` bytes. A job that is alone or nested always can."""
        if not self._reservations or is_nested:
            return True
        return min_bytes <= budget <= self._total - sum(self._reservations)


PROGRAM_MEMORY = ProgramMemory()
"""The budget of this process."""

"""One memory budget for all jobs that a program runs at the same time.

A job that asks for a number of bytes gets that number. Any other job gets half of the available memory if it runs
alone, and otherwise half of what the running jobs leave of three quarters of it. So several jobs can run side by side;
a job that does not fit waits.
"""

from __future__ import annotations

import contextlib
import threading

from mrcore import resources
from mrcore.base import config

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

LEAST = 64 * config.MIB  # a job that names no number waits beside others until it is offered so much
LOOK_S = 0.25


class ProgramMemory:
    """Lends memory to jobs. Any thread may ask."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._lent: list[int] = []
        self._total = 0
        # Marks threads that run a job: a job that they start must not wait for memory, because the outer job waits for
        # its end.
        self._thread = threading.local()

    @contextlib.contextmanager
    def lend(self, asked: int | None, check: Callable[[], None] = lambda: None) -> Iterator[int]:
        """Lends memory to a job while the body runs; yields the number of bytes that the job may hold.

        Args:
            asked: the bytes that the job wants; None: it takes what it is offered.
            check: called several times a second while the job waits; may raise, which ends the wait.
        """
        is_nested = getattr(self._thread, "at_work", False)
        with self._condition:
            least = LEAST if asked is None else 0
            while not self._fits(given := self._offer(asked), least, is_nested=is_nested):
                self._condition.wait(LOOK_S)
                check()
            self._lent.append(given)
        self._thread.at_work = True
        try:
            yield given
        finally:
            self._thread.at_work = is_nested
            with self._condition:
                self._lent.remove(given)
                self._condition.notify_all()

    def _offer(self, asked: int | None) -> int:
        if not self._lent:
            available = resources.available_memory()
            self._total = available * 3 // 4
            return available // 2 if asked is None else asked
        return max(0, self._total - sum(self._lent)) // 2 if asked is None else asked

    def _fits(self, given: int, least: int, *, is_nested: bool) -> bool:
        if not self._lent or is_nested:
            return True
        return least <= given <= self._total - sum(self._lent)


PROGRAM_MEMORY = ProgramMemory()
"""The budget of this process."""

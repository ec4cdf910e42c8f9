"""Runs tasks in threads, and yields their results in the order of the tasks, as soon as that order allows.

Threads take the tasks in order, so the first unfinished one is always running, and the others wait only for it. No
thread outlives the iteration.
"""

from __future__ import annotations

import collections
import contextlib
import threading
from typing import Generic, Protocol, TypeVar

from mrcore.base.urls import stop_checks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator

TASKS_AHEAD = 16  # for each thread, so that one long task does not leave the others idle


class Result(Protocol):
    """What a task yields."""

    @property
    def memory_bytes(self) -> int:
        """What it takes while it waits."""


R = TypeVar("R", bound=Result)
R_co = TypeVar("R_co", bound=Result, covariant=True)


class Turn(Protocol):
    """What a running task may ask. Both methods raise an exception of this module if nobody wants its results."""

    def check(self) -> None:
        """Returns at once."""

    def wait(self) -> None:
        """Returns when all results of earlier tasks have been taken."""


class Task(Protocol[R_co]):
    """A piece of work."""

    @property
    def is_inline(self) -> bool:
        """Whether it runs in its turn in the calling thread, as it must if only a signal may end its waiting."""

    def run(self, turn: Turn) -> Generator[R_co]:
        """Yields its results."""


class _Cancelled(BaseException):
    """Ends a task whose results nobody wants."""


class _Slot(Generic[R]):
    """A task, and its results that wait. It is the task's :class:`Turn`."""

    def __init__(self, task: Task[R], owner: OrderedTasks[R]) -> None:
        self.task = task
        self.results: list[R] = []
        self.result_bytes = 0
        self.is_finished = False
        self.error: BaseException | None = None
        self._owner = owner

    def check(self) -> None:
        self._owner.check_wanted()

    def wait(self) -> None:
        self._owner.wait_until(lambda: self._owner.is_first(self))


class OrderedTasks(Generic[R]):
    """Runs tasks once.

    Args:
        threads: with fewer than 2, the calling thread runs all tasks.
        waiting_bytes_max: of the results that wait. Each thread may exceed it by one result.
    """

    def __init__(self, threads: int, waiting_bytes_max: int) -> None:
        self._threads_max = threads if threads > 1 else 0
        self._waiting_bytes_max = waiting_bytes_max
        self._threads: list[threading.Thread] = []
        self._changed = threading.Condition(threading.Lock())  # guards all that follows
        self._slots = collections.deque[_Slot[R]]()
        self._unstarted = collections.deque[_Slot[R]]()
        self._waiting_bytes = 0
        self._is_closed = False

    def results(self, tasks: Iterator[Task[R]]) -> Generator[list[R]]:
        """Yields the results in order: each time all that are ready. An error of a task is raised in its turn."""
        try:
            while self._add_tasks(tasks):
                slot = self._slots[0]
                if slot.task.is_inline or not self._threads:
                    with contextlib.closing(slot.task.run(slot)) as results:
                        for result in results:
                            yield [result]
                else:
                    yield from self._results_of(slot)
                with self._changed:
                    self._slots.popleft()
                    if self._unstarted and self._unstarted[0] is slot:
                        self._unstarted.popleft()
                    self._changed.notify_all()
        finally:
            with self._changed:
                self._is_closed = True
                self._changed.notify_all()
            for thread in self._threads:
                thread.join()

    def check_wanted(self) -> None:
        """Ends the calling task if the iteration has ended."""
        if self._is_closed:
            raise _Cancelled

    def is_first(self, slot: _Slot[R]) -> bool:
        """Whether it is the turn of a task."""
        return self._slots[0] is slot

    def wait_until(self, is_met: Callable[[], object]) -> None:
        """Waits for a condition on the state that the lock guards, or ends the calling task."""
        with self._changed:
            self._changed.wait_for(lambda: self._is_closed or is_met())
        self.check_wanted()

    # ---- in the calling thread ----

    def _add_tasks(self, tasks: Iterator[Task[R]]) -> bool:
        """Takes further tasks, and starts threads for them. Returns whether any task is left."""
        while len(self._slots) < max(1, TASKS_AHEAD * self._threads_max):
            if self._slots and self._slots[0].results:  # finding tasks can be slow, and must not hold back the output
                break
            if (task := next(tasks, None)) is None:
                break
            slot = _Slot(task, self)
            with self._changed:
                self._slots.append(slot)
                if not task.is_inline:
                    self._unstarted.append(slot)
                    self._changed.notify_all()
            while len(self._threads) < self._threads_max and len(self._threads) < len(self._slots) > 1:
                self._start_thread()
        return bool(self._slots)

    def _start_thread(self) -> None:
        thread = threading.Thread(target=self._work, name="mrcore-search", daemon=True)
        try:
            thread.start()
        except RuntimeError:  # the system allows no more threads
            self._threads_max = len(self._threads)
        else:
            self._threads.append(thread)

    def _results_of(self, slot: _Slot[R]) -> Iterator[list[R]]:
        is_finished = False
        while not is_finished:
            with self._changed:
                self._changed.wait_for(lambda: slot.results or slot.is_finished)
                results = slot.results
                slot.results = []
                taken_bytes = slot.result_bytes
                is_finished = slot.is_finished
            if results:
                yield results
                with self._changed:
                    slot.result_bytes -= taken_bytes
                    self._waiting_bytes -= taken_bytes
                    self._changed.notify_all()
        if slot.error is not None:
            raise slot.error

    # ---- in the other threads ----

    def _work(self) -> None:
        stop_checks[threading.get_ident()] = self.check_wanted  # for a store that does not answer
        try:
            while True:
                with self._changed:
                    self._changed.wait_for(lambda: self._unstarted or self._is_closed)
                    if self._is_closed:
                        return
                    slot = self._unstarted.popleft()
                self._run(slot)
        finally:
            del stop_checks[threading.get_ident()]

    def _run(self, slot: _Slot[R]) -> None:
        def has_room() -> bool:
            return self._waiting_bytes < self._waiting_bytes_max or (self.is_first(slot) and not slot.result_bytes)

        try:
            with contextlib.closing(slot.task.run(slot)) as results:
                for result in results:
                    with self._changed:
                        slot.results.append(result)
                        slot.result_bytes += result.memory_bytes
                        self._waiting_bytes += result.memory_bytes
                        if self.is_first(slot):
                            self._changed.notify_all()
                    self.wait_until(has_room)
        except BaseException as error:  # the calling thread raises it
            slot.error = error
        with self._changed:
            slot.is_finished = True
            self._changed.notify_all()

"""The one thread of a program that minds worker processes: it reads their messages and notices when they end.

Each job lives on this thread from its first step to its end, and so does the pool of idle processes. So a coordinator
answers its workers while the thread that wants the job is busy, and two threads can run two jobs side by side. This
thread starts all worker processes, because the kernel ends a worker with the thread that started it, and this one ends
with the program.
"""

from __future__ import annotations

import collections
import contextlib
import os
import select
import signal
import threading
import time
import weakref
from typing import Protocol, TypeVar

from mrcore.engine.interruption import ASKING
from mrcore.errors import MrcoreError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

T = TypeVar("T")

STOPPED = "the event loop thread has stopped. Run the job again."
_CLOSE_S = 2.0
_POLL_S = 0.25


class LoopClient(Protocol):
    """A client of the thread: a job, or the pool."""

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the client must work, even if nothing happens; None: it need not."""
        ...

    def work(self, now_ns: int) -> None:
        """Called after each round of events, and at the latest after ``timeout_s``."""
        ...

    def leave(self, error: BaseException | None) -> None:
        """Called when the thread ends; ``error`` is the defect that ended it, if there was one."""
        ...


class EventLoop:
    """The thread, with its clients and the descriptors that it waits for.

    Attributes:
        on_round: hears after each round how many nanoseconds the thread was busy in it.
    """

    on_round: Callable[[int], None] | None = None

    def __init__(self) -> None:
        self.pid = os.getpid()
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        close_wake = weakref.finalize(self, os.close, self._wake)  # before that, somebody may still call `soon`
        close_wake.atexit = False
        self._calls: collections.deque[Callable[[], None]] = collections.deque()
        self._poll = select.poll()
        self._handlers: dict[int, Callable[[int], None]] = {}
        self._clients: dict[LoopClient, None] = {}
        self.is_closing = False
        self.watch(self._wake, select.POLLIN, lambda mask: self._drain())
        self._thread = threading.Thread(target=self._run, name="mrcore-cluster", daemon=True)
        try:
            self._thread.start()
        except RuntimeError as error:  # Python's error if the system has no room for a thread
            close_wake()
            raise MrcoreError("cannot start a thread: raise the limit of processes (ulimit -u)") from error

    # ---- for any thread ------------------------------------------------------------------

    def soon(self, call: Callable[[], None]) -> None:
        """Has the thread run ``call`` as soon as it can."""
        self._calls.append(call)
        os.eventfd_write(self._wake, 1)

    def call(self, work: Callable[[], T]) -> T:
        """Runs ``work`` on the thread, and returns its result or raises its error; MrcoreError if the thread stops."""
        done = threading.Event()
        results = list[T]()
        errors = list[BaseException]()

        def run() -> None:
            try:
                results.append(work())
            except BaseException as error:  # it belongs to the caller, not to the other clients of the thread
                errors.append(error)
            finally:
                done.set()

        self.soon(run)
        while not done.wait(_POLL_S):
            if not self.is_alive:
                raise MrcoreError(STOPPED)
        if errors:
            raise errors[0]
        return results[0]

    @contextlib.contextmanager
    def holding(self) -> Iterator[None]:
        """Keeps the thread waiting during the body, so that it never meets an object that is not complete."""
        done = threading.Event()
        self.soon(lambda: (done.wait(), None)[1])
        try:
            yield
        finally:
            done.set()

    @property
    def is_alive(self) -> bool:
        """Whether the thread runs."""
        return self._thread.is_alive() and not self.is_closing

    def close(self) -> None:
        """Ends the thread, and with it all processes that it has started."""
        if self.pid == os.getpid() and self._thread.is_alive():
            self.soon(self._stop)
            self._thread.join(_CLOSE_S)

    # ---- on the thread -------------------------------------------------------------------

    def add(self, client: LoopClient) -> None:
        """Adds a client."""
        self._clients[client] = None

    def remove(self, client: LoopClient) -> None:
        """Removes a client."""
        self._clients.pop(client, None)

    def watch(self, fd: int, mask: int, handler: Callable[[int], None] | None = None) -> None:
        """Passes the poll(2) events in ``mask`` to a handler, by default to the earlier one. With 0 it stops that."""
        if not mask:
            self._handlers.pop(fd, None)
            with contextlib.suppress(KeyError):  # it was not registered
                self._poll.unregister(fd)
            return
        if handler is not None:
            self._handlers[fd] = handler
        self._poll.register(fd, mask)

    def _run(self) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, ASKING)  # these signals are for the main thread
        try:
            self._serve()
        except Exception as error:  # a defect of ours: clients must know, or jobs would wait for ever
            is_heard = bool(self._clients)
            self._stop(error)
            if not is_heard:
                raise

    def _serve(self) -> None:
        while not self.is_closing:
            events = self._poll.poll(self._patience_ms())
            began_ns = 0 if self.on_round is None else time.monotonic_ns()
            for fd, mask in events:
                handler = self._handlers.get(fd)
                if handler is not None:
                    handler(mask)
                else:  # without a handler it would wake us again at once
                    self.watch(fd, 0)
            for _ in range(len(self._calls)):  # those that come meanwhile wait, so that clients have their turn
                self._calls.popleft()()
            now_ns = time.monotonic_ns()
            for client in list(self._clients):
                client.work(now_ns)
            if began_ns and self.on_round is not None:
                self.on_round(time.monotonic_ns() - began_ns)

    def _patience_ms(self) -> int | None:
        wanted = [client.timeout_s for client in self._clients]
        least = min((seconds for seconds in wanted if seconds is not None), default=None)
        return None if least is None else max(0, int(least * 1000)) + 1

    def _drain(self) -> None:
        os.eventfd_read(self._wake)

    def _stop(self, error: BaseException | None = None) -> None:
        self.is_closing = True
        for client in list(self._clients):
            client.leave(error)

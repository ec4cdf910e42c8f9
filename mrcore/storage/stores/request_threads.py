"""Runs the requests to stores in threads.

Client libraries block in native code, where Python handles no signal. So the caller only waits on a lock, and Ctrl-C or
the cancellation of an attempt ends that wait. The threads are daemons, unlike those of ``concurrent.futures``, so a
stalled request does not delay the exit. They block all signals, and so do the threads that libraries start from them.

A call whose caller has stopped waiting is *cancelled*: it finishes the request that is under way, and repeats none.
"""

from __future__ import annotations

import collections
import contextlib
import contextvars
import os
import queue
import signal
import threading
import time
from typing import Any, Generic, TypeVar

from mrcore.base.urls import stop_checks

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    Work = Callable[[], None]

T = TypeVar("T")
S = TypeVar("S")

THREADS_MAX = 32
STACK_BYTES = 1 << 20  # the usual 8 MiB would count against a worker's limit of memory
NAME = "mrcore-store"
CLEANUP_S = 3.0  # how long an interrupted caller waits for its call to abort an upload
_IDLE_S = 1.0
_CHECK_S = 0.25
_PAUSE_STEP_S = 0.05

_running: contextvars.ContextVar[Request[Any] | None] = contextvars.ContextVar("running_request", default=None)


class Request(Generic[T]):
    """A call that begins as soon as a thread is free."""

    __slots__ = ("_done", "_error", "_result", "_work", "is_cancelled", "needs_cleanup")

    def __init__(self, work: Callable[[], T]) -> None:
        self._work: Callable[[], T] | None = work
        self._result: T
        self._error: BaseException | None = None
        self.is_cancelled = False
        self.needs_cleanup = False
        self._done = threading.Lock()
        self._done.acquire()
        _pool().submit(self._run)

    def _run(self) -> None:
        token = _running.set(self)
        try:
            if (work := self._work) is not None:
                self._result = work()
        except BaseException as error:
            self._error = error
        _running.reset(token)
        self._done.release()

    def wait(self, seconds: float) -> bool:
        """Waits at most so long, and returns whether the call has ended."""
        if is_done := self._done.acquire(timeout=seconds):
            self._done.release()
        return is_done

    def result(self) -> T:
        """Waits for the result, or raises the call's error."""
        try:
            while (check := stop_checks.get(threading.get_ident())) is not None and not self.wait(_CHECK_S):
                check()
            with self._done:
                pass
        except BaseException:
            self.cancel()
            if self.needs_cleanup:
                self.wait(CLEANUP_S)
            raise
        if self._error is not None:
            context = self._error.__context__  # tells a denial from a refusal; a caller in a handler would replace it
            try:
                raise self._error
            finally:
                self._error.__context__ = context
        return self._result

    def cancel(self) -> None:
        """Skips the call unless it has begun, and else ends its retries. Nobody may ask for its result."""
        self._work = None
        self.is_cancelled = True


def is_cancelled() -> bool:
    """Whether nobody waits any more for the call that this thread makes."""
    return (request := _running.get()) is not None and request.is_cancelled


def pause(seconds: float) -> bool:
    """Sleeps inside a call, and returns True; or False as soon as the call is cancelled."""
    until = time.monotonic() + seconds
    while not is_cancelled():
        if (remaining_s := until - time.monotonic()) <= 0:
            return True
        time.sleep(min(remaining_s, _PAUSE_STEP_S))
    return False


@contextlib.contextmanager
def cleaning_up() -> Iterator[None]:
    """Makes an interrupted caller wait a moment for the body, which undoes its work when it is cancelled."""
    request = _running.get()
    if request is not None:
        request.needs_cleanup = True
    try:
        yield
    finally:
        if request is not None:
            request.needs_cleanup = False


def call(work: Callable[[], T]) -> T:
    """Returns the result of a call that is made in a thread of this module, which may be the current one."""
    return work() if threading.current_thread().name == NAME else Request(work).result()


def in_parallel(work: Callable[[S], T], items: Iterable[S]) -> Iterator[T]:
    """Yields the result for each item, in order. After an error, no further call begins."""
    running = collections.deque[Request[T]]()
    try:
        for item in items:
            running.append(Request(lambda item=item: work(item)))  # type: ignore[misc]
            if len(running) == THREADS_MAX:
                yield running.popleft().result()
        while running:
            yield running.popleft().result()
    finally:
        for request in running:
            request.cancel()
        until = time.monotonic() + CLEANUP_S
        for request in running:
            if request.needs_cleanup:
                request.wait(max(0.0, until - time.monotonic()))


def start_thread(work: Callable[[], None]) -> threading.Thread:
    """Starts a thread like those of the requests."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    stack = threading.stack_size(STACK_BYTES)
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - {signal.SIGSEGV, signal.SIGBUS})
        thread = threading.Thread(target=work, name=NAME, daemon=True)
        thread.start()
    finally:
        threading.stack_size(0 if stack == STACK_BYTES else stack)  # which a concurrent call has set
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    return thread


class _Pool:
    """Threads that end when they are idle. The one that became idle last gets the next call, so few of them work.

    That matters because malloc keeps freed buffers for each thread.

    ``concurrent.futures.ThreadPoolExecutor`` does not serve here. The interpreter joins its threads at exit, even in a
    stalled request. They never end when idle, and a worker with threads left over is not reused. And it refuses calls
    once the main thread has returned, although a submitted job is still running.

    An idle thread gets the call itself in its inbox, not a signal to look for one. Calls are delivered, and threads
    decide to end, only under the lock. So a call that arrives as a thread times out is either seen by that thread or
    given to another.
    """

    def __init__(self) -> None:
        self.pid = os.getpid()
        self._lock = threading.Lock()
        self._backlog = collections.deque["Work"]()  # calls that arrived while no thread was idle
        self._idle_inboxes: list[queue.SimpleQueue[Work]] = []
        self._thread_count = 0

    def submit(self, work: Work) -> None:
        with self._lock:
            if self._idle_inboxes:
                self._idle_inboxes.pop().put(work)
                return
            self._backlog.append(work)
            if self._thread_count < THREADS_MAX:
                try:
                    start_thread(self._serve)
                except RuntimeError:  # the system allows no further thread
                    if not self._thread_count:
                        self._backlog.pop()  # its caller gets an error, so it must not run later
                        raise MemoryError from None
                else:
                    self._thread_count += 1

    def _serve(self) -> None:
        inbox = queue.SimpleQueue["Work"]()
        while (work := self._next_work(inbox)) is not None:
            work()
            del work  # so that an idle thread keeps no buffers alive

    def _next_work(self, inbox: queue.SimpleQueue[Work]) -> Work | None:
        """Waits for the next call of the current thread. None means that the thread has left the pool."""
        with self._lock:
            if self._backlog:
                return self._backlog.popleft()
            self._idle_inboxes.append(inbox)
        try:
            return inbox.get(timeout=_IDLE_S)
        except queue.Empty:
            with self._lock:
                if not inbox.empty():
                    return inbox.get()
                if inbox in self._idle_inboxes:  # else Ctrl-C has interrupted submit() between pop and put
                    self._idle_inboxes.remove(inbox)
                self._thread_count -= 1
                return None


_current = _Pool()


def _pool() -> _Pool:
    global _current
    if _current.pid != os.getpid():  # a fork has none of the threads
        _current = _Pool()
    return _current

"""Runs the requests to stores in threads.

Client libraries block in native code, where Python handles no signal. So the caller only waits on a lock, and Ctrl-C or
the cancellation of an attempt ends that wait. The threads are daemons, unlike those of ``concurrent.futures``, so a
stalled request does not delay the exit. They block all signals, and so do the threads that libraries start from them.

A call whose caller has stopped waiting is *cancelled*: it finishes its current request, but does not retry.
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
    """A future for a call that runs in the store thread pool as soon as a thread is free."""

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
        """Waits up to ``seconds``, and returns whether the call has finished."""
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
            # Callers classify the error by its context, which raising inside an except block would replace.
            context = self._error.__context__
            try:
                raise self._error
            finally:
                self._error.__context__ = context
        return self._result

    def cancel(self) -> None:
        """Skips the call if it has not started, or else stops its retries. Do not call :meth:`result` afterwards."""
        self._work = None
        self.is_cancelled = True


def is_cancelled() -> bool:
    """Returns whether the store request running in this thread was cancelled."""
    return (request := _running.get()) is not None and request.is_cancelled


def pause(seconds: float) -> bool:
    """Sleeps and returns True, or returns False as soon as this thread's store request is cancelled."""
    deadline = time.monotonic() + seconds
    while not is_cancelled():
        if (remaining_s := deadline - time.monotonic()) <= 0:
            return True
        time.sleep(min(remaining_s, _PAUSE_STEP_S))
    return False


@contextlib.contextmanager
def cleaning_up() -> Iterator[None]:
    """Marks a block of a store request that undoes its work when cancelled, such as by aborting an upload.

    If the thread that waits for the request is interrupted during the block, it waits up to ``CLEANUP_S`` more for the
    request to end.
    """
    request = _running.get()
    if request is None or request.needs_cleanup:  # an enclosing block has marked it
        yield
        return
    request.needs_cleanup = True
    try:
        yield
    finally:
        request.needs_cleanup = False


def call(work: Callable[[], T]) -> T:
    """Runs ``work`` in a store thread, or directly if this already is one, and returns its result."""
    return work() if threading.current_thread().name == NAME else Request(work).result()


def in_parallel(work: Callable[[S], T], items: Iterable[S]) -> Iterator[T]:
    """Runs ``work`` on the items concurrently and yields the results in order. An error cancels the other calls."""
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
        deadline = time.monotonic() + CLEANUP_S
        for request in running:
            if request.needs_cleanup:
                request.wait(max(0.0, deadline - time.monotonic()))


def start_thread(work: Callable[[], None]) -> threading.Thread:
    """Starts and returns a store thread: a daemon with a small stack and with signals blocked."""
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    previous_stack_size = threading.stack_size(STACK_BYTES)
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals() - {signal.SIGSEGV, signal.SIGBUS})
        thread = threading.Thread(target=work, name=NAME, daemon=True)
        thread.start()
    finally:
        # If the previous size was STACK_BYTES, a concurrent call set it, so restore the default.
        threading.stack_size(0 if previous_stack_size == STACK_BYTES else previous_stack_size)
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)
    return thread


class _Pool:
    """A pool of threads that exit when idle.

    The most recently idle thread gets the next call, which keeps the number of active threads low. That matters because
    malloc keeps freed buffers for each thread.

    ``concurrent.futures.ThreadPoolExecutor`` is not suitable. The interpreter joins its threads at exit, even in a
    stalled request. They never exit when idle, and a worker with leftover threads is not reused. And it refuses calls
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
        """Hands a call to an idle thread, or queues it and starts a new thread if the limit allows."""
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
    if _current.pid != os.getpid():  # a forked child has none of the threads
        _current = _Pool()
    return _current

"""The handle of a submitted job, with which a program follows the job, waits for it or cancels it."""

from __future__ import annotations

import contextlib
import math
import threading
import time
from typing import Generic

from mrcore.errors import JobCancelledError, MrcoreError, short_tracebacks
from mrcore.executors.job_events import Consumed, Ended
from mrcore.runtime.job_control import JobControl, has_interrupt_ended_program

TYPE_CHECKING = False
if TYPE_CHECKING:
    import queue
    from collections.abc import Callable, Iterator, Mapping
    from typing import (
        Protocol,
        TypeVar,  # has a default: ``JobHandle`` alone has one result
    )

    from mrcore.executors.job_events import JobEvent
    from mrcore.runtime.progress.meter import Progress
    from mrcore.runtime.results import JobResult

    class _Result(Protocol):
        """What the results of jobs and of streams have in common."""

        @property
        def outputs(self) -> tuple[str, ...]: ...
        @property
        def counters(self) -> Mapping[str, int]: ...

    R = TypeVar("R", bound=_Result, default="JobResult")
else:
    from typing import TypeVar

    R = TypeVar("R")

STOP_S = 2.0
"""Seconds that an interrupted caller waits for the job's processes to end."""
EVENTS_KEPT = 10_000
"""How many of a job's first events are kept. A late listener receives these, followed by new events."""
_SIGNAL_CHECK_INTERVAL_S = 0.25  # the longest delay of a Ctrl-C that did not wake the waiting thread


def wait_interruptibly(event: threading.Event, timeout_s: float | None = None) -> bool:
    """Waits like ``event.wait(timeout_s)``, but never misses a Ctrl-C.

    A signal does not wake a waiting thread if it arrives just before the wait, or if another thread receives it. Python
    then runs the signal's handler only after the wait, so this function waits in short intervals.
    """
    deadline = math.inf if timeout_s is None else time.monotonic() + timeout_s
    while (remaining_s := deadline - time.monotonic()) > _SIGNAL_CHECK_INTERVAL_S:
        if event.wait(_SIGNAL_CHECK_INTERVAL_S):
            return True
    return event.wait(remaining_s)


def _get_interruptibly(events: queue.SimpleQueue[JobEvent]) -> JobEvent:
    """Returns the next event of a queue, waiting in short intervals like :func:`wait_interruptibly`."""
    import queue

    while True:
        with contextlib.suppress(queue.Empty):
            return events.get(timeout=_SIGNAL_CHECK_INTERVAL_S)


class JobHandle(Generic[R]):
    """A job that runs in the background; returned by ``mr.submit()`` and ``Dataset.submit()``.

    Your program waits for the job before it exits. If Ctrl-C ends the program, all of its jobs are interrupted. If a
    job fails while the program is waiting to exit, its error is printed. To stop a job early, call :meth:`cancel`.

    Args:
        work: runs the job, and raises its error if it fails.

    Attributes:
        id: the job's name in the history (``mrcore jobs``); empty while it has none.
        status: ``running``, ``succeeded``, ``failed``, ``cancelled`` or ``interrupted``.
        progress: see :attr:`progress`.
        outputs: paths of its output files, once it has succeeded.
        counters: its counters, once it has succeeded.
        history: its events so far, except byte progress events. Only the first 10,000 and the final event are kept.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> handle = sales.submit("copy.csv")
        >>> result = handle.wait(timeout=60)
        >>> handle.status, handle.outputs, handle.counters["records_out"]
        ('succeeded', ('copy.csv',), 4)
    """

    def __init__(self, work: Callable[[JobControl], R]) -> None:
        self.status = "running"
        self.history: list[JobEvent] = []
        self.control = JobControl(self._record_event)
        self._work: Callable[[JobControl], R] | None = work
        self._result: R | None = None
        self._error: BaseException | None = None
        self._done = threading.Event()
        self._followers: list[queue.SimpleQueue[JobEvent]] = []
        self._thread: threading.Thread | None = None

    @property
    def id(self) -> str:
        """The job's name in the history, known once worker processes have started."""
        return self.control.job_id

    @property
    def progress(self) -> Progress:
        """The job's current progress.

        The progress object has these attributes, among others:

        - ``stage`` is the name of the running stage, ``number`` is its position, and ``stages`` is the number of
          stages.
        - ``share`` is the fraction of the stage that is done, from 0 to 1.
        - ``done`` is the stage's number of completed tasks, and ``tasks`` is its total number of tasks.
        - ``bytes_in``, ``seconds``, ``workers`` and ``failed`` give the bytes read, the elapsed time, the number of
          workers and the failed attempts.

        Example:
            >>> handle = mr.read_text("book.txt").words().count().submit()
            >>> result = handle.wait()
            >>> handle.progress.share, handle.progress.failed
            (1.0, 0)
        """
        return self.control.meter.now()

    @property
    def outputs(self) -> tuple[str, ...]:
        """Paths of the output files; empty until the job has succeeded."""
        return () if self._result is None else self._result.outputs

    @property
    def counters(self) -> Mapping[str, int]:
        """The job's counters; empty until it has succeeded."""
        return {} if self._result is None else self._result.counters

    def start(self) -> JobHandle[R]:
        """Runs the job in a thread of its own. Without this call, :meth:`wait` runs the job in the calling thread."""
        from mrcore.engine.udf.interpreter_settings import with_decimal_context

        self._thread = threading.Thread(target=with_decimal_context(self._run_in_background), name="mrcore-job")
        self._thread.start()
        return self

    @short_tracebacks
    def wait(self, timeout: float | None = None) -> R:
        """Waits for the job to finish and returns its result, or one result per sink if it has several.

        An interrupt (Ctrl-C) interrupts the job, too: its processes end, and if it writes to a directory, a later run
        can resume it with ``resume=True``.

        Args:
            timeout: maximum seconds to wait; the job keeps running after a timeout.

        Raises:
            TimeoutError: the job is still running.
            JobCancelledError: the job was cancelled.
            MrcoreError: the job failed.

        Example:
            >>> handle = mr.read_text("book.txt").words().count().top(1).submit()
            >>> list(handle.wait(timeout=60).read())
            [(b'the', 6)]
        """
        if self._thread is None and not self._done.is_set():
            return self._run()
        try:
            if not wait_interruptibly(self._done, timeout):
                raise TimeoutError(f"job {self.id} is still running after {timeout} seconds")
        except KeyboardInterrupt:
            self._interrupt()
            if self._error is None:
                raise
        finally:
            self._on_waited()
        if self._error is not None:
            raise self._error
        assert self._result is not None
        return self._result

    def _on_waited(self) -> None:
        """Called in the waiting thread at the end of each :meth:`wait` for a job in the background."""

    def _interrupt(self) -> None:
        """Interrupts the job, and waits up to ``STOP_S`` seconds for it to stop."""
        self.control.stop(KeyboardInterrupt())
        self._done.wait(STOP_S)

    def cancel(self) -> None:
        """Cancels the job without waiting, and removes its output. Does nothing if the job has ended.

        A function that runs in this process (``mr.Inline()``) is not interrupted: the job ends after its task.

        Example:
            >>> import time
            >>> handle = mr.from_items(range(5)).map(lambda number: time.sleep(0.2)).submit()
            >>> handle.cancel()
            >>> try:
            ...     handle.wait()
            ... except mr.JobCancelledError:
            ...     print(handle.status)
            ...
            cancelled
        """
        self.control.stop(JobCancelledError("cancelled: by its program"))

    def events(self) -> Iterator[JobEvent]:
        """Yields the job's events: those so far, then new ones until the job ends. Several callers may listen.

        An interrupt (Ctrl-C) while this waits interrupts the job, as in :meth:`wait`.

        Example:
            >>> handle = mr.read_text("book.txt").words().count().submit()
            >>> names = [type(event).__name__ for event in handle.events()]
            >>> names[-1]
            'Ended'
        """
        import queue

        follower: queue.SimpleQueue[JobEvent] = queue.SimpleQueue()
        with self.control.lock:
            batch = list(self.history)
            self._followers.append(follower)
        yield from batch
        while not (batch and isinstance(batch[-1], Ended)):
            try:
                batch = [_get_interruptibly(follower)]
            except KeyboardInterrupt:
                self._interrupt()
                raise
            yield batch[0]

    def _record_event(self, event: JobEvent) -> None:
        """Adds an event to the bounded history, and forwards it to all callers of :meth:`events`."""
        if not isinstance(event, Consumed) and (len(self.history) < EVENTS_KEPT or isinstance(event, Ended)):
            self.history.append(event)
        for follower in self._followers:
            follower.put(event)

    def _run(self) -> R:
        """Runs the job in the current thread, records its outcome, and returns its result or raises its error."""
        # Drop the reference, so that the handle does not keep the job's data in memory.
        work = self._work
        self._work = None
        assert work is not None
        try:
            result = work(self.control)
            self._result = result
        except BaseException as error:
            self._error = error
            self._end(outcome_of(error), str(error))
            raise
        self._end("succeeded", "")
        return result

    def _end(self, status: str, error: str) -> None:
        """Sets the final status, emits the ``Ended`` event and wakes all waiting threads."""
        self.status = status
        self.control.say(Ended(status, error))
        self._done.set()

    def _run_in_background(self) -> None:
        """Runs the job on its own thread, and reports an error that no call of :meth:`wait` can raise any more."""
        try:
            self._run()
        except BaseException as error:  # wait() raises it, unless the main program has already ended
            if isinstance(error, MrcoreError) and has_interrupt_ended_program():
                from mrcore.base.notes import note

                note(f"the interrupted job has failed: {error}")
            elif isinstance(error, Exception) and not threading.main_thread().is_alive():
                raise

    def __repr__(self) -> str:
        return f"<JobHandle {self.id or '-'}: {self.status}>"

    def _repr_html_(self) -> str:
        """Returns the HTML that a notebook shows: the job's name, status and current progress."""
        from html import escape

        from mrcore.runtime.display import progress_text
        from mrcore.runtime.progress.notebook_bar import bar_html, share_of

        progress = self.progress
        status = self.status
        name = escape(self.id or "job")
        if url := getattr(self, "url", ""):
            name = f'<a href="{escape(url)}" target="_blank">{name}</a>'
        bar = bar_html(1.0 if status == "succeeded" else share_of(progress), progress_text(progress))
        return f"<div><code>{name}</code> <b>{escape(status)}</b> {bar}</div>"


def outcome_of(error: BaseException) -> str:
    """Returns the outcome of a job that ended with an error, as the history names it."""
    if isinstance(error, JobCancelledError):
        return "cancelled"
    return "failed" if isinstance(error, Exception) else "interrupted"

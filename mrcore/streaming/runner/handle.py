"""The handle with which a program monitors, stops or drains a stream."""

from __future__ import annotations

import threading
from typing import Self

from mrcore.base.notes import note
from mrcore.errors import MrcoreError, UsageError, short_tracebacks
from mrcore.runtime.handle import JobHandle, wait_interruptibly
from mrcore.runtime.job_control import has_interrupt_ended_program
from mrcore.streaming.runner.run import StreamResult
from mrcore.streaming.runner.standby import run_in_turn
from mrcore.streaming.runner.status import status_of_loop
from mrcore.streaming.runner.termination import TERMINATION
from mrcore.streaming.runner.watchdog import Watchdog
from mrcore.streaming.sinks.publishing_thread import stream_thread
from mrcore.streaming.view.view import view_of
from mrcore.streaming.view.view_reader import StreamView

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.connectors.files.cut import Cut
    from mrcore.runtime.job_control import JobControl
    from mrcore.streaming.runner.loop import StreamLoop, StreamProgress
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.runner.status import StreamStatus
    from mrcore.streaming.sinks.served_sink import ServedSink
    from mrcore.views.reader import ServedView


class StreamHandle(JobHandle[StreamResult]):
    """A stream that runs in the background, as ``submit()`` returns it.

    The program does not exit before the stream has ended: call :meth:`stop` or :meth:`drain`. If the main thread has
    started the stream and the program does not handle SIGTERM itself, that signal stops the stream before it ends the
    process.

    Example:
        >>> counts = mr.read_csv("clicks/", follow=True).with_time("ts").window(mr.Tumbling("1m")).len()
        >>> stream = counts.submit("counts/", state="state/")
        >>> stream.is_standby
        False
        >>> result = stream.drain()
        >>> mr.read_csv("counts/").field("len").collect()
        [3, 1, 1]
    """

    def __init__(self, plan: StreamPlan) -> None:
        super().__init__(self._run_stream)
        self._plan = plan
        self._loop: StreamLoop | None = None
        self._requested_drain: bool | None = None  # a request that may precede the start: True to drain, False to stop
        self._starting = threading.Lock()
        self._stopped = threading.Event()  # ends the wait for the state
        self._views: Mapping[str, ServedSink] = {}
        self._served: dict[bytes, ServedView] = {}  # by directory
        self._is_open = threading.Event()  # set once the stream has started or can no longer start

    def start(self) -> Self:
        """Runs the stream in a thread of its own. Without this call, :meth:`wait` runs it in the calling thread."""
        TERMINATION.add(self.cancel)  # here too, because the stream's thread cannot install a signal handler
        super().start()
        return self

    def _run_stream(self, control: JobControl) -> StreamResult:
        TERMINATION.add(self.cancel)
        try:
            with Watchdog(self._plan.outages, lambda: self._loop, self._stop_if_interrupted):
                return run_in_turn(self._plan, self._on_started, self._on_standby, self._stopped)
        except MrcoreError as error:
            if TERMINATION.is_requested:  # the process ends before wait() can raise it
                note(f"the terminated stream has failed: {error}")
            raise
        finally:
            try:
                if self._plan.supply is not None:
                    self._plan.supply.close()
            finally:
                TERMINATION.remove(self.cancel)
                self._is_open.set()

    def _on_waited(self) -> None:
        TERMINATION.uninstall_if_idle()

    def _stop_if_interrupted(self) -> None:
        """Stops the stream if Ctrl-C has ended the program outside :meth:`wait`, because it would never exit."""
        if has_interrupt_ended_program() and not self._stopped.is_set():
            self.cancel()

    def _on_started(self, loop: StreamLoop, views: Mapping[str, ServedSink]) -> None:
        """Records the running loop and its views, and applies any stop or drain that was requested earlier."""
        with self._starting:
            self._loop = loop
            self._views = views
            if self._requested_drain is not None:
                loop.stop(drains=self._requested_drain)
        self._is_open.set()

    def _on_standby(self) -> None:
        """Clears the loop and its views when the stream goes back to waiting for its state."""
        self._is_open.clear()
        with self._starting:
            self._loop = None
            self._views = {}

    @property
    def is_standby(self) -> bool:
        """Whether the stream was started with ``standby=True``, and has neither taken over nor ended."""
        return self._plan.settings.standby and not self._is_open.is_set()

    @short_tracebacks
    def cut(self) -> Cut:
        """Ends the current epoch (micro-batch), and returns a *cut*: the offsets up to which each input was read.

        Pass the cut to :meth:`mrcore.Dataset.upto` to run a batch job over exactly the rows that the stream has read so
        far. A cut is plain data: it can be pickled, and :meth:`Cut.encode` serializes it to bytes.

        Each :class:`mrcore.View` sink stores its results after this call separately from the earlier ones, so that
        :meth:`mrcore.Dataset.write_view` can replace the earlier results with a batch job's.

        Raises:
            UsageError: the source is ``listen()``, the stream has ended, or one of its own functions called this.

        Example:
            >>> import pickle
            >>> stream = mr.read_csv("clicks/", follow=True).submit("copy/", state="state/")
            >>> cut = stream.cut()
            >>> pickle.loads(pickle.dumps(cut)) == cut
            True
            >>> result = stream.stop()
        """
        self._check_outside("cut", "call it from another thread")
        return self._wait_for_loop().cut().result()

    def begun_state(self) -> bytes:
        """Waits until the stream has started, and returns its state directory, or the cache of a state in a store.

        Raises:
            MrcoreError: it failed to start.
        """
        return self._wait_for_loop().state.path

    def _wait_for_loop(self) -> StreamLoop:
        """Waits until the stream has started and returns its loop, or raises if it ends without starting."""
        while (loop := self._loop) is None:
            if wait_interruptibly(self._is_open) and self._loop is None and self._is_open.is_set():
                self.wait()  # raises the error that prevented the start
                raise UsageError(
                    "the stream has ended while this process was still a standby: call this method in the process "
                    "that ran the stream"
                )
        wait_interruptibly(self._is_open)
        return loop

    @property
    def workers(self) -> int:
        """How many workers read and group rows."""
        return self._plan.workers

    @property
    def view(self) -> StreamView | ServedView:
        """The stream's only :class:`mrcore.View`, for looking up rows by key. It stays readable after the stream ends.

        If the view is stored in a directory (``at=``), this is the object that :func:`mrcore.serve` returns for that
        directory.

        Raises:
            UsageError: the stream has no view, or several: then use :meth:`view_named`.

        Example:
            >>> counts = mr.read_csv("clicks/", follow=True).group_by("user").agg(n=mr.count())
            >>> stream = counts.changes().submit(mr.View("totals"), state="state/")
            >>> result = stream.drain()
            >>> stream.view["bob"]
            {'user': 'bob', 'n': 2}
            >>> stream.view_named("totals")["ann"]
            {'user': 'ann', 'n': 3}
        """
        return self.view_named("")

    def view_named(self, name: str) -> StreamView | ServedView:
        """Returns the view of this name; see :attr:`view`."""
        self.begun_state()
        sink = view_of(self._views, name)
        if sink.memory is not None:
            return StreamView(sink.memory)
        from mrcore.views.reader import ServedView

        if sink.end.at not in self._served:
            self._served[sink.end.at] = ServedView(sink.end.at)
        return self._served[sink.end.at]

    @short_tracebacks
    def stop(self) -> StreamResult:
        """Writes a checkpoint and stops the stream. A later run with the same state resumes from it.

        If the stream is a standby that is waiting to take over from another process, it stops waiting.

        Raises:
            MrcoreError: the stream has failed.
            UsageError: one of the stream's own functions called this.

        Example:
            >>> counts = mr.read_csv("clicks/", follow=True).with_time("ts").window(mr.Tumbling("1m")).len()
            >>> counts.submit("counts/", state="state/").stop().is_drained
            False
            >>> result = counts.submit("counts/", state="state/").drain()  # resumes, and counts each click once
            >>> mr.read_csv("counts/").field("len").collect()
            [3, 1, 1]
        """
        return self._end_stream(drains=False)

    @short_tracebacks
    def drain(self) -> StreamResult:
        """Reads the input that has arrived, closes all windows, emits their rows, and ends the stream permanently.

        If the stream is a standby for another process, it drains once it has taken over.

        Raises:
            MrcoreError: the stream has failed.

        Example:
            >>> counts = mr.read_csv("clicks/", follow=True).with_time("ts").window(mr.Tumbling("1h")).len()
            >>> result = counts.submit("counts/", state="state/").drain()
            >>> mr.read_csv("counts/").collect()
            [{'window_start': '2026-03-02T10:00:00', 'window_end': '2026-03-02T11:00:00', 'len': 5}]
        """
        return self._end_stream(drains=True)

    def cancel(self) -> None:
        """Stops the stream like :meth:`stop`, but does not wait."""
        self.ask_to_end(drains=False)

    def _interrupt(self) -> None:
        """Handles Ctrl-C by stopping the stream, which would otherwise never end. A second Ctrl-C ends the wait."""
        try:
            self.ask_to_end(drains=False)
            wait_interruptibly(self._done)
        except KeyboardInterrupt as interrupt:
            raise interrupt from None  # the first interrupt's traceback has only mrcore frames

    def _check_outside(self, name: str, remedy: str) -> None:
        """Raises ``UsageError`` if a blocking method was called from one of the stream's own functions."""
        if stream_thread() is self._thread:
            raise UsageError(f"{name}() would deadlock in a function of the stream itself: {remedy}")

    def _end_stream(self, *, drains: bool) -> StreamResult:
        name, remedy = ("drain", "ask_to_end(drains=True)") if drains else ("stop", "cancel()")
        self._check_outside(name, f"{remedy} does not wait")
        self.ask_to_end(drains=drains)
        return self.wait()

    def ask_to_end(self, *, drains: bool) -> None:
        """Ends the stream like :meth:`stop` or :meth:`drain`, but does not wait."""
        if not drains:
            self._plan.outages.give_up_soon()
            self._stopped.set()
        with self._starting:
            self._requested_drain = drains
            if self._loop is not None:
                self._loop.stop(drains=drains)

    @property
    def stream(self) -> StreamProgress:
        """The stream's current progress."""
        if (loop := self._loop) is None:
            raise MrcoreError("the stream has not started yet")
        return loop.progress

    def describe(self) -> StreamStatus | None:
        """Returns the stream's progress and its backlog in bytes, or None if it has not started or is a standby."""
        return None if (loop := self._loop) is None else status_of_loop(loop)

"""The handle of a stream, with which a program follows it, stops it and ends it."""

from __future__ import annotations

import threading

from mrcore.errors import MrcoreError, UsageError
from mrcore.runtime.handle import JobHandle
from mrcore.streaming.runner.run import StreamResult, run_stream
from mrcore.streaming.runner.status import status_of_loop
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
    from mrcore.streaming.sinks.served_end import ServedSink
    from mrcore.views.reader import ServedView


class StreamHandle(JobHandle[StreamResult]):
    """A stream that runs beside the program.

    The program does not exit before the stream has ended: call :meth:`stop` or :meth:`drain`.
    """

    def __init__(self, plan: StreamPlan) -> None:
        super().__init__(self._work_on)
        self._plan = plan
        self._loop: StreamLoop | None = None
        self._wanted: bool | None = None  # whether the stream is to be drained, if it is to end before it has begun
        self._starting = threading.Lock()
        self._views: Mapping[str, ServedSink] = {}
        self._served: dict[bytes, ServedView] = {}  # by their folders
        self._is_open = threading.Event()  # whether the views are there, or will never be

    def _work_on(self, control: JobControl) -> StreamResult:
        try:
            return run_stream(self._plan, self._began)
        finally:
            self._is_open.set()

    def _began(self, loop: StreamLoop, views: Mapping[str, ServedSink]) -> None:
        with self._starting:
            self._loop, self._views = loop, views
            if self._wanted is not None:
                loop.stop(drains=self._wanted)
        self._is_open.set()

    def cut(self) -> Cut:
        """Ends an epoch, and returns how far the stream has read by then.

        With :meth:`mrcore.Dataset.upto`, a batch job reads the same rows: those that this epoch and all before it are
        made of. A cut is plain data: it can be pickled, and :meth:`Cut.encode` makes bytes of it.

        Each end :class:`mrcore.View` begins a new generation, so that :meth:`mrcore.Dataset.write_view` can replace
        the earlier ones.

        Raises:
            UsageError: the rows come from programs that send them, or the stream has ended. Or a function of the stream
                itself has called this.
        """
        self._check_outside("cut", "another thread can do it")
        self.begun_state()
        assert self._loop is not None
        return self._loop.cut().result()

    def begun_state(self) -> bytes:
        """Waits until the stream has begun, and returns the path of its state.

        Raises:
            MrcoreError: it could not begin.
        """
        self._is_open.wait()
        if self._loop is None:
            self.wait()  # raises why it has not begun
        return self._plan.state

    @property
    def workers(self) -> int:
        """How many workers read and group rows."""
        return self._plan.workers

    @property
    def view(self) -> StreamView | ServedView:
        """The newest rows by key, if the stream has one end :class:`mrcore.View`. They stay when the stream has ended.

        If the view has a folder, this is what :func:`mrcore.serve` returns for it.

        Raises:
            UsageError: it has none, or several: then :meth:`view_named` returns them.
        """
        return self.view_named("")

    def view_named(self, name: str) -> StreamView | ServedView:
        """Returns the view of this name; see :attr:`view`."""
        self.begun_state()
        found = view_of(self._views, name)
        if found.memory is not None:
            return StreamView(found.memory)
        from mrcore.views.reader import ServedView

        if found.end.at not in self._served:
            self._served[found.end.at] = ServedView(found.end.at)
        return self._served[found.end.at]

    def stop(self) -> StreamResult:
        """Writes down the state and ends the stream. A later run with the same state goes on from here.

        Raises:
            MrcoreError: the stream has failed.
            UsageError: a function of the stream itself has called this.
        """
        return self._end_stream(drains=False)

    def drain(self) -> StreamResult:
        """Closes all windows, so that all rows come out, and ends the stream for good.

        Raises:
            MrcoreError: the stream has failed.
        """
        return self._end_stream(drains=True)

    def cancel(self) -> None:
        """Ends the stream soon, as :meth:`stop` does, but does not wait."""
        self.ask_to_end(drains=False)

    def _interrupt(self) -> None:
        """Ends the stream as :meth:`stop` does, because it would never end. A second Ctrl-C waits no more."""
        self.ask_to_end(drains=False)
        self._done.wait()

    def _check_outside(self, name: str, remedy: str) -> None:
        if threading.current_thread() is self._thread:
            raise UsageError(f"{name}() in a function of the stream itself would wait for ever: {remedy}")

    def _end_stream(self, *, drains: bool) -> StreamResult:
        name, remedy = ("drain", "ask_to_end(drains=True)") if drains else ("stop", "cancel()")
        self._check_outside(name, f"{remedy} does not wait")
        self.ask_to_end(drains=drains)
        return self.wait()

    def ask_to_end(self, *, drains: bool) -> None:
        """Ends the stream soon, as :meth:`stop` or :meth:`drain` does, but does not wait."""
        with self._starting:
            self._wanted = drains
            if self._loop is not None:
                self._loop.stop(drains=drains)

    @property
    def stream(self) -> StreamProgress:
        """How far the stream is."""
        if self._loop is None:
            raise MrcoreError("the stream has not begun yet")
        return self._loop.progress

    def describe(self) -> StreamStatus | None:
        """Returns how far the stream is, with the bytes that wait to be read; None: it has not begun yet."""
        return None if self._loop is None else status_of_loop(self._loop)

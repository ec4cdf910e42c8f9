"""Shows a job's progress on one terminal line, with the log messages of user functions above it.

A separate thread redraws the line ten times a second, so that a blocked terminal does not delay the job, and the
elapsed time advances even when there are no events.
"""

from __future__ import annotations

import contextlib
import os
import queue
import sys
import threading
import time

from mrcore.errors import shown
from mrcore.executors.job_events import Noted, StageBegan
from mrcore.formats.discovery.message_ranges import unit_of
from mrcore.runtime.progress.status_line import StatusLine

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import TextIO

    from mrcore.executors.job_events import JobEvent, RecordAtWork
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.notebook_prints import NotebookPrints
    from mrcore.runtime.progress.meter import Progress
    from mrcore.runtime.progress.notebook_bar import NotebookBar

INTERVAL_S = 0.1  # how long the display waits for a message before it refreshes
# How long to wait for the operating system thread to disappear after join().
_EXIT_MS = 50
STATUS_MAX = 40  # characters of a function's status that are shown


class Display:
    """A context manager that displays a job's progress and log messages.

    Args:
        control: the source of the job's events.
        out: the terminal for the progress line. With None, only log messages are shown, on standard error.
        after_s: how many seconds the job must run before its progress is shown.
        bar: the progress bar that replaces the line in a notebook.
        prints: shows the printed output of user functions in a notebook.
    """

    def __init__(
        self,
        control: JobControl,
        out: TextIO | None,
        after_s: float = 0.0,
        bar: NotebookBar | None = None,
        prints: NotebookPrints | None = None,
    ) -> None:
        self._bar = bar
        self._prints = prints
        self.line = None if out is None else StatusLine(out)
        self._meter = control.meter
        self._after_s = after_s
        self._notes: queue.SimpleQueue[str | threading.Event | None] = queue.SimpleQueue()
        self._stack = contextlib.ExitStack()
        self._thread: threading.Thread | None = None
        control.add(self._on_job_event)
        control.without_threads = self._paused

    def _on_job_event(self, event: JobEvent) -> None:
        """Queues a log message or a redraw for the display thread."""
        if isinstance(event, Noted) and event.kind in ("log", "evicted"):
            self._notes.put(event.text)
        elif isinstance(event, StageBegan | Noted) and self.line is not None:
            self._notes.put("")  # an empty string requests an immediate redraw

    def __enter__(self) -> Display:
        if self.line is not None:
            self._stack.enter_context(self.line.watched())
        self._start()
        self._stack.callback(self._stop)
        return self

    def __exit__(self, *error: object) -> None:
        self._stack.close()
        if self._prints is not None:
            self._prints.show(has_ended=True)
        if self._bar is not None and (progress := self._meter.now()).seconds >= self._after_s:
            self._bar.end(progress, clock(progress.seconds), has_failed=error[0] is not None)

    def _start(self) -> None:
        thread = threading.Thread(target=self._display_loop, name="mrcore-display", daemon=True)
        thread.start()
        self._thread = thread

    def _stop(self) -> None:
        if self._thread is not None:
            self._notes.put(None)
            self._thread.join()
            self._thread = None

    @contextlib.contextmanager
    def _paused(self) -> Iterator[None]:
        """Stops the display thread for the duration of the block, so that the process can fork."""
        thread_path = f"/proc/self/task/{self._thread and self._thread.native_id}"
        self._stop()
        for _ in range(_EXIT_MS):  # join() returns shortly before the operating system thread is gone
            if not os.path.exists(thread_path):
                break
            time.sleep(0.001)
        try:
            yield
        finally:
            self._start()

    def settle(self) -> None:
        """Waits until all log messages are printed, then closes the progress line so that results can be printed."""
        printed = threading.Event()
        self._notes.put(printed)
        printed.wait()
        if self.line is not None:
            self.line.close()

    def _display_loop(self) -> None:
        """Runs the display thread, which redraws periodically and processes the queue.

        A queued string is printed, an empty string forces a redraw, an event is set, and None ends the thread.
        """
        self._draw()
        while True:
            try:
                text = self._notes.get(timeout=INTERVAL_S if self.line or self._bar or self._prints else None)
            except queue.Empty:
                self._draw()
                continue
            if text is None:
                return
            if isinstance(text, threading.Event):
                text.set()
                continue
            if not text:
                self._draw()
                continue
            with contextlib.suppress(OSError, ValueError):  # a closed standard error must not fail the job
                prefix = "" if text.startswith(("mrcore: warning: ", "mrcore: note: ")) else "mrcore: log: "
                print(prefix + shown(text), file=sys.stderr, flush=True)

    def _draw(self) -> None:
        """Refreshes the progress line or notebook bar, and a notebook's printed output."""
        if self._prints is not None:
            self._prints.show()
        progress = self._meter.now()
        if self.line is not None and progress.seconds >= self._after_s:
            self.line.show(f"mrcore: {progress_text(progress)}")
        if self._bar is not None and progress.seconds >= self._after_s:
            self._bar.show(progress, progress_text(progress))


def progress_text(progress: Progress) -> str:
    """Returns a one-line summary of a job's progress."""
    detail = shown(progress.status)[:STATUS_MAX] or shown(progress.operators)
    return ", ".join(_parts(progress)) + (f"; {detail}" if detail else "")


def _parts(progress: Progress) -> Iterator[str]:
    """Yields the comma-separated fields of the progress line."""
    if progress.stage:
        yield f"{progress.stage} {int(100 * progress.share)} % ({progress.number} of {progress.stages})"
    yield clock(progress.seconds)
    if progress.bytes_in:
        yield f"{progress.bytes_in / 1e6:,.0f} MB, {progress.bytes_in / 1e6 / max(progress.seconds, 1e-9):,.0f} MB/s"
    if progress.seconds_left is not None and not progress.slow:
        yield f"{clock(progress.seconds_left)} left"
    if progress.workers:
        yield f"{progress.workers} workers" if progress.workers > 1 else "1 worker"
    if progress.failed:
        yield f"{progress.failed} failed attempts" if progress.failed > 1 else "1 failed attempt"
    if progress.slow:
        yield slow_text(progress.slow[0])


def slow_text(record: RecordAtWork) -> str:
    """Describes a slow record: how long a user function has spent on it, and its position in the input."""
    return f"{clock(record.seconds)} at {shown(record.path)}, {unit_of(record.path)} {record.offset}"


def clock(seconds: float) -> str:
    """Formats a duration as ``42 s``, ``3:05`` or ``2 h 10 min``."""
    whole = round(seconds)
    if whole < 60:
        return f"{whole} s"
    return f"{whole // 60}:{whole % 60:02d}" if whole < 3600 else f"{whole // 3600} h {whole // 60 % 60} min"

"""Shows how far a job is in one line of a terminal, and above it what users' functions log.

A separate thread draws the line ten times a second, so that a blocked terminal does not delay the job, and the clock in
the line runs on while nothing else happens.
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

INTERVAL_S = 0.1
_EXIT_MS = 50
STATUS_MAX = 40  # characters of a function's status that are shown


class Display:
    """Shows a job while its body runs; a context manager.

    Args:
        control: passes on the job's events.
        out: the terminal for the progress line; None: no line, only what functions log, to standard error.
        after_s: seconds for which the job must have run before the line appears.
        bar: shows the progress in a notebook, where there is no line.
        prints: shows in a notebook what functions print.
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
        control.add(self._read)
        control.without_threads = self._paused

    def _read(self, event: JobEvent) -> None:
        if isinstance(event, Noted) and event.kind in ("log", "evicted"):
            self._notes.put(event.text)
        elif isinstance(event, StageBegan | Noted) and self.line is not None:
            self._notes.put("")  # draws the line at once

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
        if self._bar is not None and (now := self._meter.now()).seconds >= self._after_s:
            self._bar.end(now, clock(now.seconds), has_failed=error[0] is not None)

    def _start(self) -> None:
        thread = threading.Thread(target=self._show, name="mrcore-display", daemon=True)
        thread.start()
        self._thread = thread

    def _stop(self) -> None:
        if self._thread is not None:
            self._notes.put(None)
            self._thread.join()
            self._thread = None

    @contextlib.contextmanager
    def _paused(self) -> Iterator[None]:
        task = f"/proc/self/task/{self._thread and self._thread.native_id}"
        self._stop()
        for _ in range(_EXIT_MS):  # join() returns a moment before the system's thread is gone
            if not os.path.exists(task):
                break
            time.sleep(0.001)
        try:
            yield
        finally:
            self._start()

    def settle(self) -> None:
        """Waits until all logged text is printed, and removes the line for good, because results may follow it."""
        printed = threading.Event()
        self._notes.put(printed)
        printed.wait()
        if self.line is not None:
            self.line.close()

    def _show(self) -> None:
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
            with contextlib.suppress(OSError, ValueError):  # nobody reads standard error: the job continues
                prefix = "" if text.startswith(("mrcore: warning: ", "mrcore: note: ")) else "mrcore: log: "
                print(prefix + shown(text), file=sys.stderr, flush=True)

    def _draw(self) -> None:
        if self._prints is not None:
            self._prints.show()
        now = self._meter.now()
        if self.line is not None and now.seconds >= self._after_s:
            self.line.show(f"mrcore: {progress_text(now)}")
        if self._bar is not None and now.seconds >= self._after_s:
            self._bar.show(now, progress_text(now))


def progress_text(now: Progress) -> str:
    """Returns one line that says how far a job is."""
    last = shown(now.status)[:STATUS_MAX] or shown(now.operators)
    return ", ".join(_parts(now)) + (f"; {last}" if last else "")


def _parts(now: Progress) -> Iterator[str]:
    if now.stage:
        yield f"{now.stage} {int(100 * now.share)} % ({now.number} of {now.stages})"
    yield clock(now.seconds)
    if now.bytes_in:
        yield f"{now.bytes_in / 1e6:,.0f} MB, {now.bytes_in / 1e6 / max(now.seconds, 1e-9):,.0f} MB/s"
    if now.seconds_left is not None and not now.slow:
        yield f"{clock(now.seconds_left)} left"
    if now.workers:
        yield f"{now.workers} workers" if now.workers > 1 else "1 worker"
    if now.failed:
        yield f"{now.failed} failed attempts" if now.failed > 1 else "1 failed attempt"
    if now.slow:
        yield slow_text(now.slow[0])


def slow_text(at: RecordAtWork) -> str:
    """Returns how long a function has been at one record, and which one."""
    return f"{clock(at.seconds)} at {shown(at.path)}, {unit_of(at.path)} {at.offset}"


def clock(seconds: float) -> str:
    """Returns a duration in short form."""
    whole = round(seconds)
    if whole < 60:
        return f"{whole} s"
    return f"{whole // 60}:{whole % 60:02d}" if whole < 3600 else f"{whole // 3600} h {whole // 60 % 60} min"

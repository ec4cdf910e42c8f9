"""Runs a stream's only worker in the coordinator's process, so nothing is sent or written within an epoch."""

from __future__ import annotations

import os
import select
from typing import Any

from mrcore.streaming.epochs.events import Assign
from mrcore.streaming.worker.exchange import Exchange, ExchangeWritten, merges_of, open_files
from mrcore.streaming.worker.worker import POLL_S, StreamWorker
from mrcore.streaming.worker.worker_sources import WorkerSources

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.streaming.epochs.events import Event
    from mrcore.streaming.operators.graph import Functions
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.stream_sources import StreamSources
    from mrcore.streaming.worker.stopwatch import Stopwatch
    from mrcore.streaming.worker.worker import Action, Settings

WAIT_S = 0.1
"""How long to wait for input if the OS reports file growth.

The first wait after the last available row is shorter, because the reader has not yet checked whether the file was
rotated.
"""


class InProcessWorker:
    """Implements :class:`mrcore.streaming.runner.loop.Workers` with one worker in the calling thread.

    Args:
        functions: the user functions that the operators call, which ``program`` does not contain.
        sources: supply the handles of assigned partitions.
        watch: the stopwatch of this thread.
    """

    def __init__(
        self,
        program: Program,
        functions: Functions,
        settings: Settings,
        sources: StreamSources,
        watch: Stopwatch | None = None,
    ) -> None:
        self._files = open_files(settings.state, 1)
        exchange = Exchange(self._files, 0, settings.state)
        self._sources = sources
        self._worker_sources = WorkerSources(
            program, sources.sources, settings.memory, self._send_to_enumerator, sources.check_replay, is_remote=False
        )
        self._worker = StreamWorker(program, functions, settings, exchange, self._worker_sources.open, watch)
        self._wait_s = 0.0
        self._has_performed = False

    def _send_to_enumerator(self, source: int, note: Any, asks: bool) -> bool:
        """Passes a message from the worker to a source's enumerator, and returns its answer."""
        return self._sources.take(source, 0, note)

    def _send(self, source: int, message: Any) -> None:
        """Passes a message from a source's enumerator to the worker."""
        self._worker_sources.openers[source].on_enumerator_message(message)

    def perform(self, action: Action) -> Event | None:
        """Performs an action of the ledger, and returns the worker's reply, if the action has one."""
        self._wait_s = 0.0
        self._has_performed = True
        if isinstance(action, Assign):
            name = action.cut.name
            self._worker_sources.handles[name] = self._sources.hand_over(name, self._send, is_remote=False)
        answer = self._worker.handle(action)
        # A replay of an epoch that several workers wrote, so it needs several files.
        while isinstance(answer, ExchangeWritten):
            answer = self._worker.handle(*merges_of([answer], 1))
        return answer

    def poll_events(self) -> list[Event]:
        """Reads some input, continues any checkpoint in progress, and returns the resulting events."""
        report = self._worker.read()
        sealed = self._worker.continue_checkpoint()
        self._wait_s = WAIT_S if report.silence_us else POLL_S if report.is_at_end else 0.0
        if self._worker.is_writing:
            self._wait_s = 0.0
        return [report] if sealed is None else [report, sealed]

    def wait(self, watched: Sequence[int], patience_s: float) -> None:
        """Waits up to ``patience_s`` seconds for new input or a readable ``watched`` fd, unless work is pending."""
        if not self._wait_s:
            return
        if self._has_performed:  # skip prepare(): a reader woken by the last epoch may be waiting for this core
            self._wait_s = POLL_S
            self._has_performed = False
        else:
            self._worker.prepare()
        if len(watched) == 1 and self._wait_s == WAIT_S:
            watched = [*watched, *self._worker_sources.descriptors()]
        select.select(watched, [], [], min(patience_s, self._wait_s if len(watched) > 1 else self._worker.poll_s))

    def awaited(self) -> list[tuple[int, int, int]]:
        """Returns an empty list: this worker runs in the coordinator's thread, so no reply is outstanding."""
        return []

    def close(self) -> None:
        """Closes the worker, its sources and its exchange files."""
        self._worker.close()
        self._worker_sources.close()
        while self._files:
            os.close(self._files.pop())

"""The coordinator's side of a stream's worker processes.

Each worker has a socket pair with the coordinator, and all share the exchange files. Workers never communicate
directly, so none can block on a worker that was suspended or has died.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket

from mrcore.executors.local.dedicated_workers import DedicatedWorkers
from mrcore.net.unix import LocalConnection
from mrcore.streaming.epochs.events import Assign, CutDone, Lost, Seal, Sealed, Staged
from mrcore.streaming.runner.worker_messages import (
    Answer,
    Begin,
    Failed,
    FromEnumerator,
    PartitionAssignment,
    ToEnumerator,
    decode_message,
    encode_message,
)
from mrcore.streaming.worker.exchange import ExchangeWritten, merges_of, open_files
from mrcore.streaming.worker.stopwatch import Spent
from mrcore.wire.frames import FrameDecoder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from mrcore.executors.worker_process import WorkerProcess
    from mrcore.streaming.epochs.events import Event
    from mrcore.streaming.operators.graph import Functions
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.stream_sources import StreamSources
    from mrcore.streaming.worker.worker import Action, Settings
    from mrcore.streaming.worker.worker_sources import ReadSource

MODULE = "mrcore.streaming.runner.worker_main"


def start_supply() -> DedicatedWorkers:
    """Starts and returns a pool of stream worker processes, which begins to import their code."""
    return DedicatedWorkers(MODULE, ("streaming.runner.worker_main",))


class _Worker:
    """One worker process and the connection to it."""

    def __init__(
        self, process: WorkerProcess, begin: Begin, files: list[int], watch: Callable[[int, int], None]
    ) -> None:
        self.process = process
        self.received_count = 0
        self.last_action: Action | None = None  # None once it has replied and waits for the other workers
        frame = encode_message(begin)
        sent = 0
        with contextlib.suppress(OSError):  # it has died already, which receive() will detect
            sent = socket.send_fds(self.process.control, [frame], files)
        self.link = LocalConnection(self.process.control, watch)
        self._frames = FrameDecoder()
        self.send_bytes(frame[sent:])

    def send(self, message: object) -> None:
        """Sends a message, unless the process is dead."""
        self.send_bytes(encode_message(message))

    def send_bytes(self, data: bytes) -> None:
        """Sends raw bytes, if any, ignoring a broken connection."""
        if data:
            with contextlib.suppress(OSError):  # receive() will detect that it has died
                self.link.send(data)

    def receive(self) -> list[Any] | None:
        """Returns the messages that have arrived, or None if the process has exited."""
        data = self.link.receive()
        return None if data == b"" else [decode_message(frame) for frame in self._frames.feed(data or b"")]


class WorkerProcesses:
    """Implements :class:`mrcore.streaming.runner.loop.Workers` with one process per worker.

    Args:
        supply: the pool of processes; see :func:`start_supply`.
        settings: the settings of each worker.
        sources: supply the handles of assigned partitions.
        hear_spent: called with a worker's number and its stopwatch measurements.
        functions: the user functions that the operators call.
    """

    def __init__(
        self,
        supply: DedicatedWorkers,
        program: Program,
        settings: Sequence[Settings],
        sources: StreamSources,
        hear_spent: Callable[[int, Spent], None],
        functions: Functions,
    ) -> None:
        self._sources = sources
        self._on_time_report = hear_spent
        self._poll = select.poll()
        self._ready = dict[int, int]()
        self._workers = list[_Worker]()
        self._exchange_reports = dict[int, ExchangeWritten]()
        code_fields = _serialize_user_code(dict(sources.sources), functions)
        files = open_files(settings[0].state, len(settings))
        try:
            for worker_settings in settings:
                self._workers.append(
                    _Worker(supply.take(), Begin(program, worker_settings, *code_fields), files, self._watch)
                )
        except BaseException:
            self.close()
            raise
        finally:
            for file in files:
                os.close(file)

    def _watch(self, fd: int, events: int) -> None:
        """Sets the poll events for a descriptor; 0 unregisters it."""
        if events:
            self._poll.register(fd, events)
        else:
            with contextlib.suppress(KeyError):
                self._poll.unregister(fd)

    def perform(self, action: Action) -> None:
        """Sends an action to its worker. The reply is returned later by :meth:`poll_events`."""
        worker = self._workers[action.worker]
        worker.last_action = action
        if isinstance(action, Assign):
            handle = self._sources.hand_over(
                action.cut.name, lambda source, message: worker.send(FromEnumerator(source, message)), is_remote=True
            )
            worker.send(PartitionAssignment(action, handle))
        else:
            worker.send(action)

    def wait(self, watched: Sequence[int], patience_s: float) -> None:
        """Waits up to ``patience_s`` seconds for a worker's message or a readable ``watched`` fd."""
        for fd in watched:
            self._poll.register(fd, select.POLLIN)
        self._ready = dict(self._poll.poll(1 + int(1000 * patience_s)))

    def poll_events(self) -> list[Event]:
        """Returns the events that the workers have sent.

        Raises:
            MrcoreError: a worker reported a fatal error.
        """
        events: list[Event] = []
        for number, worker in enumerate(self._workers):
            mask = self._ready.get(worker.link.fd, 0)
            if mask & select.POLLOUT:
                worker.link.on_writable()
            if not mask & ~select.POLLOUT:
                continue
            messages = worker.receive()
            if messages is None:
                return [*events, Lost(number)]  # all workers will be restarted
            for message in messages:
                events += self._handle_message(number, message)
        self._ready = {}
        return events

    def _handle_message(self, number: int, message: Any) -> list[Event]:
        """Handles a message from worker ``number``, and returns the events for the ledger."""
        worker = self._workers[number]
        worker.received_count += 1
        if isinstance(message, Sealed if isinstance(worker.last_action, Seal) else (CutDone, ExchangeWritten, Staged)):
            worker.last_action = None
        if isinstance(message, Failed):
            raise message.error()
        if isinstance(message, ExchangeWritten):
            self._merge(message)
            return []
        if isinstance(message, Spent):
            self._on_time_report(number, message)
            return []
        if not isinstance(message, ToEnumerator):
            return [message]
        answer = self._sources.take(message.source, number, message.note)
        if message.asks:
            worker.send(Answer(answer))
        return []

    def _merge(self, report: ExchangeWritten) -> None:
        """Records that a worker has written its exchange data. Once all have, tells them to merge it into rows."""
        self._exchange_reports[report.worker] = report
        if len(self._exchange_reports) == len(self._workers):
            reports = [self._exchange_reports[number] for number in range(len(self._workers))]
            self._exchange_reports = {}
            for merge in merges_of(reports, len(self._workers)):
                self.perform(merge)

    def awaited(self) -> list[tuple[int, int, int]]:
        """Returns (worker number, process ID, messages received) for each worker whose reply is outstanding."""
        workers = enumerate(self._workers)
        return [(number, worker.process.pid, worker.received_count) for number, worker in workers if worker.last_action]

    def close(self) -> None:
        """Kills all worker processes and waits for them to exit."""
        for worker in self._workers:  # signal all first, because large processes are slow to exit
            worker.process.begin_kill()
        for worker in self._workers:
            worker.process.close()
        self._workers = []


def _serialize_user_code(
    sources: dict[int, ReadSource], functions: Functions
) -> tuple[dict[int, ReadSource] | bytes, bytes, tuple[bytes, ...], dict[str, bytes]]:
    """Returns the ``sources``, ``functions``, ``places`` and ``script_classes`` fields of a ``Begin`` message.

    Raises:
        SerializationError: something cannot be pickled; the error names it.
    """
    has_messages = any(source.message_format is not None for source in sources.values())
    if not has_messages and not functions:
        return sources, b"", (), {}
    from mrcore.engine.udf.by_value import dump_script_classes
    from mrcore.engine.udf.module_files import places_of_modules
    from mrcore.engine.udf.pickling import dump_program

    dumped_sources = dump_program(sources) if has_messages else sources
    return dumped_sources, dump_program(functions) if functions else b"", places_of_modules(), dump_script_classes()

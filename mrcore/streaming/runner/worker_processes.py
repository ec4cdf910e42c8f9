"""The worker processes of a stream, as its coordinator sees them.

Each has a socket pair with the coordinator, and they share the files of an exchange. They know nothing of each other,
so none waits for another one that was stopped or has died.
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
    Given,
    Sent,
    Told,
    decode_message,
    encode_message,
)
from mrcore.streaming.worker.exchange import Laid, merges_of, open_files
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
    """Returns the supply of a stream's processes, which begins to load their code."""
    return DedicatedWorkers(MODULE, ("streaming.runner.worker_main",))


class _Worker:
    """One process, and the messages to and from it."""

    def __init__(
        self, process: WorkerProcess, begin: Begin, files: list[int], watch: Callable[[int, int], None]
    ) -> None:
        self.process = process
        self.heard_count = 0
        self.last_action: Action | None = None  # None: it has answered, and waits for the others
        frame = encode_message(begin)
        sent = 0
        with contextlib.suppress(OSError):  # it is dead already, which will be heard
            sent = socket.send_fds(self.process.control, [frame], files)
        self.link = LocalConnection(self.process.control, watch)
        self._frames = FrameDecoder()
        self.send_bytes(frame[sent:])

    def send(self, message: object) -> None:
        """Sends a message, unless the process is dead."""
        self.send_bytes(encode_message(message))

    def send_bytes(self, data: bytes) -> None:
        """Sends bytes, unless there are none."""
        if data:
            with contextlib.suppress(OSError):  # its end will be heard
                self.link.send(data)

    def receive(self) -> list[Any] | None:
        """Returns the messages that have come; None: the process has ended."""
        data = self.link.receive()
        return None if data == b"" else [decode_message(one) for one in self._frames.feed(data or b"")]


class WorkerProcesses:
    """See :class:`mrcore.streaming.runner.loop.Workers`.

    Args:
        supply: of the processes; see :func:`start_supply`.
        settings: of each worker.
        sources: hand their partitions over.
        hear_spent: takes the number of a worker, and where its time has gone.
        functions: that the operators call.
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
        self._hear_spent = hear_spent
        self._poll = select.poll()
        self._ready = dict[int, int]()
        self._workers = list[_Worker]()
        self._laid = dict[int, Laid]()
        sent = _to_send(dict(sources.sources), functions)
        files = open_files(settings[0].state, len(settings))
        try:
            for one in settings:
                self._workers.append(_Worker(supply.take(), Begin(program, one, *sent), files, self._watch))
        except BaseException:
            self.close()
            raise
        finally:
            for file in files:
                os.close(file)

    def _watch(self, fd: int, events: int) -> None:
        if events:
            self._poll.register(fd, events)
        else:
            with contextlib.suppress(KeyError):
                self._poll.unregister(fd)

    def perform(self, action: Action) -> None:
        """Has a worker do what the ledger wants. Its answer is heard later."""
        worker = self._workers[action.worker]
        worker.last_action = action
        if isinstance(action, Assign):
            handle = self._sources.hand_over(
                action.cut.name, lambda source, message: worker.send(Sent(source, message)), is_remote=True
            )
            worker.send(Given(action, handle))
        else:
            worker.send(action)

    def wait(self, watched: Sequence[int], patience_s: float) -> None:
        """Waits until a worker says something, or there may be something else to do."""
        for fd in watched:
            self._poll.register(fd, select.POLLIN)
        self._ready = dict(self._poll.poll(1 + int(1000 * patience_s)))

    def hear(self) -> list[Event]:
        """Returns what workers have said.

        Raises:
            MrcoreError: one of them cannot go on.
        """
        found: list[Event] = []
        for number, worker in enumerate(self._workers):
            mask = self._ready.get(worker.link.fd, 0)
            if mask & select.POLLOUT:
                worker.link.go_on()
            if not mask & ~select.POLLOUT:
                continue
            messages = worker.receive()
            if messages is None:
                return [*found, Lost(number)]  # all will be ended
            for message in messages:
                found += self._take(number, message)
        self._ready = {}
        return found

    def _take(self, number: int, message: Any) -> list[Event]:
        """Takes a message of a worker. Returns what the ledger has to know."""
        worker = self._workers[number]
        worker.heard_count += 1
        if isinstance(message, Sealed if isinstance(worker.last_action, Seal) else (CutDone, Laid, Staged)):
            worker.last_action = None
        if isinstance(message, Failed):
            raise message.error()
        if isinstance(message, Laid):
            self._merge(message)
            return []
        if isinstance(message, Spent):
            self._hear_spent(number, message)
            return []
        if not isinstance(message, Told):
            return [message]
        answer = self._sources.take(message.source, number, message.note)
        if message.asks:
            worker.send(Answer(answer))
        return []

    def _merge(self, laid: Laid) -> None:
        """Has workers make rows when all have laid down their records."""
        self._laid[laid.worker] = laid
        if len(self._laid) == len(self._workers):
            all_laid = [self._laid[number] for number in range(len(self._workers))]
            self._laid = {}
            for merge in merges_of(all_laid, len(self._workers)):
                self.perform(merge)

    def awaited(self) -> list[tuple[int, int, int]]:
        """Returns the workers that owe a report or an answer."""
        workers = enumerate(self._workers)
        return [(number, worker.process.pid, worker.heard_count) for number, worker in workers if worker.last_action]

    def close(self) -> None:
        """Ends all processes, and waits for that."""
        for worker in self._workers:  # all at once, because large processes take long to die
            worker.process.begin_kill()
        for worker in self._workers:
            worker.process.close()
        self._workers = []


def _to_send(
    sources: dict[int, ReadSource], functions: Functions
) -> tuple[dict[int, ReadSource] | bytes, bytes, tuple[bytes, ...], dict[str, bytes]]:
    """Returns the last fields of :class:`mrcore.streaming.runner.worker_messages.Begin`.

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

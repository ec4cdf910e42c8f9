"""Keeps idle worker processes for the next job.

It takes far longer to start an interpreter and load the engine than to connect a running process to a new job. So a
process that has done its work waits :data:`IDLE_S` seconds for another job in the same environment. If it has run
users' functions, it takes only jobs whose functions come from the same places.
"""

from __future__ import annotations

import atexit
import contextlib
import os
import select
import threading
import time
from typing import NamedTuple

from mrcore.executors.worker_process import Line, WorkerProcess, environment
from mrcore.net.event_loop import EventLoop
from mrcore.wire.frames import FrameDecoder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.executors.questions import Question

JOB_MODULES = ("executors.attempt_runner", "executors.worker_client")
"""What each worker of a job loads, of mrcore."""
IDLE_S = 30.0
CLONES_S = 1.0
"""How long a job waits for processes that are loading."""
_LAST_MS = 100


class ProcessEnvironment(NamedTuple):
    """The environment in which a process was started, and what it has loaded: the next job must need the same.

    Attributes:
        variables: the environment variables.
        places: where users' modules come from; None: no user function has run in the process.
    """

    variables: dict[str, str]
    places: tuple[bytes, ...] | None

    def matches(self, wanted: ProcessEnvironment) -> bool:
        """Whether a process with this environment can be used if ``wanted`` is needed."""
        return self.variables == wanted.variables and self.places in (None, wanted.places)


class _Idle(NamedTuple):
    process: WorkerProcess
    environment: ProcessEnvironment
    until: float


class _Asked(NamedTuple):
    """A question that a process has not answered yet, and the lines for the clones that it is to make.

    Without ``answered``, nothing is asked, and only the clones are wanted.
    """

    answered: Callable[[bytes], None] | None
    lines: list[Line]
    environment: ProcessEnvironment
    frames: FrameDecoder

    def end(self, process: WorkerProcess, answer: bytes) -> None:
        """Closes lines that no clone has, and hands on the answer. The process is alive if it made all clones."""
        if self.lines and not process.is_alive():
            process.kill_clone(self.lines[0])
        for line in self.lines:
            line.close()
        if self.answered is not None:
            self.answered(answer)


class WorkerPool:
    """The idle processes of a program; made by :func:`worker_pool`. All calls are made on the thread of ``loop``."""

    def __init__(self, loop: EventLoop) -> None:
        self.loop = loop
        self._idle: list[_Idle] = []
        self._asked: dict[WorkerProcess, _Asked] = {}
        loop.soon(lambda: loop.add(self))

    def prepare(
        self, processes: int, places: tuple[bytes, ...] | None, modules: tuple[str, ...] = JOB_MODULES
    ) -> None:  # fmt: skip
        """Starts processes until enough are idle, so that they load while a job is planned.

        One is started, and makes the others of itself when it has loaded what the job needs.

        Args:
            modules: of mrcore, which they load.
        """
        wanted = ProcessEnvironment(environment(), places)
        idle = sum(one.environment.matches(wanted) for one in self._idle)
        idle += sum(1 + len(one.lines) for one in self._asked.values() if one.environment.matches(wanted))
        if idle >= processes:
            return
        try:
            process = WorkerProcess()
        except OSError:  # take() will report the error
            return
        from mrcore.executors.questions import Question  # while the process starts

        self._ask(process, wanted._replace(places=None), processes - idle - 1, Question(modules=modules))

    def ask(self, processes: int, question: Question, answered: Callable[[bytes], None]) -> None:
        """Has a process answer a question, and make clones of itself for the job that will follow.

        Args:
            processes: how many should be idle then; 0: only an idle one is asked.
            question: without the marks of clones.
            answered: called with the answer; empty: there is none.
        """
        wanted = ProcessEnvironment(environment(), None)
        self._await_clones(wanted)
        idle = sum(one.environment.matches(wanted) for one in self._idle)
        if not processes and not idle:
            answered(b"")
            return
        try:
            process = self.take(wanted, fresh=False)
        except OSError:
            answered(b"")
            return
        self._ask(process, wanted, processes - max(idle, 1), question, answered)

    def _ask(
        self, process: WorkerProcess, environment: ProcessEnvironment, clones: int, question: Question,
        answered: Callable[[bytes], None] | None = None,
    ) -> None:  # fmt: skip
        from mrcore.executors.questions import CLONES_MAX, encode_question

        lines = _make_lines(min(clones, CLONES_MAX))
        self._asked[process] = asked = _Asked(answered, lines, environment, FrameDecoder())
        self.loop.watch(process.control.fileno(), select.POLLIN, lambda mask: self._hear_answer(process, asked))
        process.ask(encode_question(question, tuple([line.mark for line in lines])), lines)

    def _hear_answer(self, process: WorkerProcess, asked: _Asked) -> None:
        from mrcore.executors.questions import decode_clones, names_clones

        try:
            data = process.control.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        told, is_over = b"", not data
        for payload in asked.frames.feed(data):
            if names_clones(payload):
                pids = decode_clones(payload)
                for pid in pids:
                    self.give(WorkerProcess(clone=(asked.lines.pop(0), pid)), asked.environment, reusable=True)
                is_over |= not pids and asked.answered is None
            elif payload:  # an empty one says that the process is free of its last job
                told, is_over = payload, True
        if not is_over:
            return
        del self._asked[process]
        self._unwatch(process)
        self.give(process, asked.environment, reusable=bool(data))
        asked.end(process, told)

    def _await_clones(self, wanted: ProcessEnvironment) -> None:
        """Waits until processes that could be used have made their clones. To start others would take longer."""
        until = time.monotonic() + CLONES_S
        for process, asked in list(self._asked.items()):
            poll = select.poll()
            poll.register(process.control.fileno(), select.POLLIN)
            while asked.answered is None and asked.environment.matches(wanted) and process in self._asked:
                if not poll.poll(max(0, int(1000 * (until - time.monotonic())))):
                    break
                self._hear_answer(process, asked)

    def take(self, wanted: ProcessEnvironment, *, fresh: bool) -> WorkerProcess:
        """Returns an idle process, or a new one if there is none or it has to be ``fresh``.

        Processes that were started in another environment end, because a program seldom returns to an old one.

        Raises:
            OSError: no process can be started.
        """
        for idle in [one for one in self._idle if one.environment.variables != wanted.variables]:
            self._idle.remove(idle)
            self._unwatch(idle.process)
            idle.process.close()
        if not fresh and not any(idle.environment.matches(wanted) for idle in self._idle):
            self._await_clones(wanted)
        for index, idle in enumerate(self._idle if not fresh else ()):
            if idle.environment.matches(wanted):
                del self._idle[index]
                self._unwatch(idle.process)
                if idle.process.is_alive():
                    return idle.process
                idle.process.close()
                return self.take(wanted, fresh=fresh)
        return WorkerProcess(has_stream=fresh, variables=wanted.variables)

    def give(self, process: WorkerProcess, found: ProcessEnvironment, *, reusable: bool) -> None:
        """Takes back a process that has finished its job, or is about to."""
        if self.loop.is_closing or not reusable or not process.is_alive() or process.has_children():
            process.close()
            return
        self._idle.append(_Idle(process, found, time.monotonic() + IDLE_S))
        self.loop.watch(process.control.fileno(), select.POLLIN, lambda mask: self._hear(process))

    def _hear(self, process: WorkerProcess) -> None:
        """Reads the message that an idle process is free, or notices that it has died."""
        try:
            alive = bool(process.control.recv(64))
        except BlockingIOError:
            alive = True
        except OSError:
            alive = False
        if not alive:
            self._idle = [idle for idle in self._idle if idle.process is not process]
            self._unwatch(process)
            process.close()

    def _unwatch(self, process: WorkerProcess) -> None:
        self.loop.watch(process.control.fileno(), 0)

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the first idle process has waited long enough."""
        return self._idle[0].until - time.monotonic() if self._idle else None

    def work(self, now_ns: int) -> None:
        """Ends processes that have waited long enough."""
        now = time.monotonic()
        while self._idle and self._idle[0].until <= now:
            idle = self._idle.pop(0)
            self._unwatch(idle.process)
            idle.process.close()

    def leave(self, error: BaseException | None) -> None:
        """Ends all idle processes."""
        for idle in self._idle:  # all at once, because large processes take long to die
            idle.process.begin_kill()
        for idle in self._idle:
            idle.process.close()
        self._idle.clear()
        for process, asked in list(self._asked.items()):
            process.kill()
            poll = select.poll()
            poll.register(process.control.fileno(), select.POLLIN)
            while process in self._asked and poll.poll(_LAST_MS):  # it may have told of clones
                self._hear_answer(process, asked)
            if self._asked.pop(process, None) is not None:
                process.close()
                asked.end(process, b"")


def _make_lines(count: int) -> list[Line]:
    """Returns lines for clones; fewer, or none, if the system has no room for more: take() will report the error."""
    lines = list[Line]()
    with contextlib.suppress(OSError):
        while len(lines) < count and (line := Line()).page is not None:
            lines.append(line)
    return lines


def close_worker_pool() -> None:
    """Ends the event loop and all worker processes of this process, if it has any."""
    if _pool is not None:
        _pool.loop.close()


_lock = threading.Lock()
_pool: WorkerPool | None = None


def worker_pool() -> WorkerPool:
    """Returns the pool of this process. A forked process gets its own."""
    global _pool
    with _lock:
        if _pool is None or _pool.loop.pid != os.getpid() or not _pool.loop.is_alive:
            _pool = WorkerPool(EventLoop())
            atexit.register(_pool.loop.close)
        return _pool

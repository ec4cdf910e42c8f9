"""Keeps idle worker processes for the next job.

It takes far longer to start an interpreter and load the engine than to connect a running process to a new job. So a
process that has done its work waits :data:`IDLE_S` seconds for another job in the same environment. If it has run
users' functions, it takes only jobs whose functions come from the same places.

A worker that was forked from the program is the *template*: it runs no tasks, but answers questions and makes clones,
also as replacements. The program cannot be forked again, because it has the pool's thread from then on.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import os
import select
import threading
import time

from mrcore.base.tuples import NamedTuple
from mrcore.executors.job_modules import EVERY_JOB, PYARROW
from mrcore.executors.worker_process import WorkerChannel, WorkerProcess, environment
from mrcore.net.event_loop import EventLoop
from mrcore.wire.frames import FrameDecoder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.executors.questions import Question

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

    def fits(self, wanted: ProcessEnvironment) -> bool:
        return _fits(self.process, self.environment, wanted)


def _fits(process: WorkerProcess, found: ProcessEnvironment, wanted: ProcessEnvironment) -> bool:
    return found.matches(wanted) and (wanted.places is None or not process.refuses_user_code)


class _Asked(NamedTuple):
    """A question that a process has not answered yet, and the channels for the clones that it is to make.

    Without ``answered``, nothing is asked, and only the clones are wanted.
    """

    answered: Callable[[bytes], None] | None
    channels: list[WorkerChannel]
    environment: ProcessEnvironment
    frames: FrameDecoder

    def end(self, process: WorkerProcess, answer: bytes) -> None:
        """Closes channels that no clone has, and hands on the answer. The process is alive if it made all clones."""
        if self.channels and not process.is_alive():
            process.kill_clone(self.channels[0])
        for channel in self.channels:
            channel.close()
        if self.answered is not None:
            self.answered(answer)


class WorkerPool:
    """The idle processes of a program; made by :func:`worker_pool`. All calls are made on the thread of ``loop``."""

    def __init__(self, loop: EventLoop) -> None:
        self.loop = loop
        self.has_served_job = False
        self._idle: list[_Idle] = []
        self._asked: dict[WorkerProcess, _Asked] = {}
        self._template: _Idle | None = None
        self._clones: list[WorkerProcess] = []  # of the template, which stays while one of them lives
        loop.soon(lambda: loop.add(self))

    def adopt(self, template: WorkerProcess, variables: dict[str, str]) -> None:
        """Takes a worker that was forked from the program as the template."""
        self._template = _Idle(template, ProcessEnvironment(variables, None), 0.0)
        self.give(template, self._template.environment, reusable=True)

    def start_template(self, wanted: ProcessEnvironment, modules: tuple[str, ...]) -> None:
        """Spawns a template that loads some modules, unless there is one. Its clones can run user code."""
        from mrcore.executors.questions import Question

        if self._template is None:
            with contextlib.suppress(OSError):  # take() will report the error
                self._template = _Idle(WorkerProcess(variables=wanted.variables), wanted, 0.0)
                self._ask(self._template.process, wanted, 0, Question(modules=modules))

    def prepare(self, processes: int, places: tuple[bytes, ...] | None, modules: tuple[str, ...] = EVERY_JOB) -> None:
        """Starts processes until enough are idle, so that they load while a job is planned.

        One process loads what the job needs, and then makes the others of itself: the template, an idle worker that has
        run no user function, or a new one.

        Args:
            modules: which they load; see :mod:`mrcore.executors.job_modules`.
        """
        wanted = ProcessEnvironment(environment(), places)
        self._await_template(wanted)
        missing = processes - sum(one.fits(wanted) for one in self._idle)
        for maker, asked in self._asked.items():
            if _fits(maker, asked.environment, wanted):
                missing -= len(asked.channels) + (not self._is_template(maker))
        if missing <= 0:
            return
        process = self._free_template(wanted)
        if process is None:
            process = self._take_idle(lambda one: one.fits(wanted) and one.environment.places is None)
        if process is None:
            try:
                process = WorkerProcess()
                missing = missing - 1
            except OSError:  # take() will report the error
                return
        from mrcore.executors.questions import Question  # while the process starts

        self._ask(process, wanted._replace(places=None), missing, Question(modules=modules))

    def preload(self, modules: tuple[str, ...]) -> None:
        """Has the template, if there is one, load modules before it is known how many clones a job needs."""
        from mrcore.executors.questions import Question

        wanted = ProcessEnvironment(environment(), None)
        if (template := self._free_template(wanted)) is not None:
            self._ask(template, wanted, 0, Question(modules=modules))

    def _await_template(self, wanted: ProcessEnvironment) -> None:
        if any(self._is_template(process) and not asked.channels for process, asked in self._asked.items()):
            self._await_clones(wanted)

    def ask(self, question: Question, answered: Callable[[bytes], None], *, may_start: bool) -> None:
        """Has a process answer a question.

        Args:
            question: without the marks of clones.
            answered: called with the answer; empty: there is none.
            may_start: whether to start a process if none is idle.
        """
        wanted = ProcessEnvironment(environment(), None)
        self._await_clones(wanted)
        process = self._take_idle(lambda one: one.fits(wanted))
        if process is None and question.starts_threads:  # after which the template could make no clones
            process = self._clone_template(wanted, (PYARROW,))
        process = process or self._free_template(wanted)
        if process is None and may_start:
            with contextlib.suppress(OSError):
                process = WorkerProcess()
        if process is None:
            answered(b"")
            return
        process.refuses_user_code = True
        self._ask(process, wanted, 0, question, answered)

    def _is_template(self, process: WorkerProcess) -> bool:
        return self._template is not None and process is self._template.process

    def _free_template(self, wanted: ProcessEnvironment) -> WorkerProcess | None:
        """Returns the template, if its clones would be of use and it is not busy with a question."""
        template = self._template
        if template is None or not template.fits(wanted) or template.process in self._asked:
            return None
        if template.process.is_alive() and not template.process.is_stopped():
            return template.process
        self._end(template.process)
        return None

    def _take_idle(self, is_wanted: Callable[[_Idle], bool]) -> WorkerProcess | None:
        while (idle := next(filter(is_wanted, self._idle), None)) is not None:
            if idle.process.is_alive():
                self._idle.remove(idle)
                self._unwatch(idle.process)
                return idle.process
            self._end(idle.process)
        return None

    def _end(self, process: WorkerProcess) -> None:
        """Ends an idle process, or the template."""
        self._idle = [idle for idle in self._idle if idle.process is not process]
        if self._is_template(process):
            self._template = None
            self._clones = []
        self._unwatch(process)
        process.close()

    def _ask(
        self,
        process: WorkerProcess,
        environment: ProcessEnvironment,
        clones: int,
        question: Question,
        answered: Callable[[bytes], None] | None = None,
    ) -> None:
        from mrcore.executors.questions import CLONES_MAX, encode_question

        channels = _make_channels(min(clones, CLONES_MAX))
        asked = _Asked(answered, channels, environment, FrameDecoder())
        self._asked[process] = asked
        self.loop.watch(process.control.fileno(), select.POLLIN, lambda mask: self._hear_answer(process, asked))
        process.ask(encode_question(question, tuple([channel.mark for channel in channels])), channels)

    def _hear_answer(self, process: WorkerProcess, asked: _Asked) -> None:
        from mrcore.executors.questions import decode_clones, names_clones

        try:
            data = process.control.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        told = b""
        is_over = not data
        for payload in asked.frames.feed(data):
            if names_clones(payload):
                pids = decode_clones(payload)
                for pid in pids:
                    clone = WorkerProcess(clone=(asked.channels.pop(0), pid))
                    clone.refuses_user_code = process.refuses_user_code
                    if self._is_template(process):
                        self._clones = [*[one for one in self._clones if not one.is_closed], clone]
                    self.give(clone, asked.environment, reusable=True)
                is_over |= not pids and asked.answered is None
            elif payload:  # an empty one says that the process is free of its last job
                told = payload
                is_over = True
        if not is_over:
            return
        del self._asked[process]
        self._unwatch(process)
        if data and asked.channels and self._is_template(process):  # the system refuses clones: it works itself
            self._template = None
        self.give(process, asked.environment, reusable=bool(data))
        asked.end(process, told)

    def _await_clones(self, wanted: ProcessEnvironment) -> None:
        """Waits until processes that could be used have made their clones. To start others would take longer."""
        until = time.monotonic() + CLONES_S
        for process, asked in list(self._asked.items()):
            poll = select.poll()
            poll.register(process.control.fileno(), select.POLLIN)
            while asked.answered is None and _fits(process, asked.environment, wanted) and process in self._asked:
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
            self._end(idle.process)
        process = None if fresh else self._take_idle(lambda one: one.fits(wanted))
        if process is None and not fresh:
            self._await_clones(wanted)
            process = self._take_idle(lambda one: one.fits(wanted)) or self._clone_template(wanted)
        return process or WorkerProcess(has_stream=fresh, variables=wanted.variables)

    def _clone_template(self, wanted: ProcessEnvironment, modules: tuple[str, ...] = ()) -> WorkerProcess | None:
        from mrcore.executors.questions import Question

        if (template := self._free_template(wanted)) is None:
            return None
        self._ask(template, wanted, 1, Question(modules=modules))
        self._await_clones(wanted)
        if (process := self._take_idle(lambda one: one.fits(wanted))) is not None:
            process.jobs = 0  # like a spawned one: if it ends before it registers, that is a failed start
        return process

    def give(self, process: WorkerProcess, found: ProcessEnvironment, *, reusable: bool) -> None:
        """Takes back a process that has finished its job, or is about to."""
        if self.loop.is_closing or not reusable or not process.is_alive() or process.has_children():
            self._end(process)
            return
        idle = _Idle(process, found, time.monotonic() + IDLE_S)
        if self._is_template(process):
            self._template = idle
        else:
            self._idle.append(idle)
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
            self._end(process)

    def _unwatch(self, process: WorkerProcess) -> None:
        if not process.is_closed:
            self.loop.watch(process.control.fileno(), 0)

    def _unused(self) -> list[_Idle]:
        """Returns the idle processes, and the template if it is free and none of its clones is left."""
        template = self._template
        if template is None or template.process in self._asked or not all(one.is_closed for one in self._clones):
            return self._idle
        return [*self._idle, template]

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the first idle process has waited long enough."""
        unused = self._unused()
        return min(unused[0].until, unused[-1].until) - time.monotonic() if unused else None

    def work(self, now_ns: int) -> None:
        """Ends processes that have waited long enough."""
        now = time.monotonic()
        for idle in [one for one in self._unused() if one.until <= now]:
            self._end(idle.process)

    def leave(self, error: BaseException | None) -> None:
        """Ends all idle processes."""
        if self._template is not None and self._template.process not in self._asked:
            self._idle.append(self._template)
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


def _make_channels(count: int) -> list[WorkerChannel]:
    """Returns channels for clones; fewer, or none, if the system has no room for more: take() will report the error."""
    channels = list[WorkerChannel]()
    with contextlib.suppress(OSError):
        while len(channels) < count and (channel := WorkerChannel()).page is not None:
            channels.append(channel)
    return channels


def close_worker_pool() -> None:
    """Ends the event loop and all worker processes of this process, if it has any."""
    if _pool is not None:
        _pool.loop.close()


def forking_pool(release: Callable[[], None] = lambda: None) -> WorkerPool:
    """Returns the pool for a job without user functions. Where that is safe, it forks the pool's template first.

    Args:
        release: runs in the template, and unmaps files that it must not keep open.
    """
    from mrcore.executors.program_fork import can_fork, fork_worker

    template = None
    variables = environment()
    if can_fork():
        with contextlib.suppress(OSError, RuntimeError):  # no room, or an interpreter that cannot fork: spawn instead
            template = fork_worker(release)
    try:
        pool = worker_pool()
    except BaseException:
        if template is not None:
            template.close()
        raise
    if template is not None:
        pool.loop.soon(functools.partial(pool.adopt, template, variables))
    return pool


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

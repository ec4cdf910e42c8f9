"""Keeps idle worker processes for the next job.

Starting an interpreter and importing the engine takes far longer than attaching a running process to a new job. So
after a job, a process waits :data:`IDLE_S` seconds for another job with the same environment. If it has run user
functions, it only accepts jobs that load user modules from the same paths.

One process serves as the *template*. It runs no tasks, but answers questions (:mod:`mrcore.executors.questions`) and
creates clones, including replacements for workers that have ended. It is forked from the program if that is safe and
the job has no user functions, and otherwise spawned. The program itself cannot be forked again once the pool's thread
is running.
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

# How long an idle process is kept for reuse.
IDLE_S = 30.0
CLONES_S = 1.0
"""How long a job waits for requested clones before it spawns processes instead."""
# At shutdown, how long to wait for the remaining messages of a killed process.
_LAST_MS = 100


class ProcessEnvironment(NamedTuple):
    """The properties of a worker process that a job must match in order to reuse it.

    Attributes:
        variables: the environment variables with which the process was started.
        places: the paths from which it loads user modules, or None if it has run no user function.
    """

    variables: dict[str, str]
    places: tuple[bytes, ...] | None

    def matches(self, wanted: ProcessEnvironment) -> bool:
        """Whether a process with this environment can serve a job that requires ``wanted``."""
        return self.variables == wanted.variables and self.places in (None, wanted.places)


class _Idle(NamedTuple):
    """An idle process, its environment, and the monotonic time at which it expires."""

    process: WorkerProcess
    environment: ProcessEnvironment
    until: float

    def fits(self, wanted: ProcessEnvironment) -> bool:
        return _fits(self.process, self.environment, wanted)


def _fits(process: WorkerProcess, actual: ProcessEnvironment, wanted: ProcessEnvironment) -> bool:
    """Whether a process with the environment ``actual`` can serve a job that requires ``wanted``."""
    return actual.matches(wanted) and (wanted.places is None or not process.refuses_user_code)


class _PendingQuestion(NamedTuple):
    """A question that a process has not answered yet, with the channels for the clones that it still has to create.

    ``answered`` is the callback for the answer. It is None if the request is only for preloading or clones.
    """

    answered: Callable[[bytes], None] | None
    channels: list[WorkerChannel]
    environment: ProcessEnvironment
    frames: FrameDecoder

    def end(self, process: WorkerProcess, answer: bytes) -> None:
        """Finishes a request to ``process``: closes the channels of workers it did not fork, and delivers the answer.

        If the process died, also kills any worker that it forked but did not report.
        """
        if self.channels and not process.is_alive():
            process.kill_clone(self.channels[0])
        for channel in self.channels:
            channel.close()
        if self.answered is not None:
            self.answered(answer)


class WorkerPool:
    """A program's idle worker processes; see :func:`worker_pool`. All calls are made on the thread of ``loop``."""

    def __init__(self, loop: EventLoop) -> None:
        self.loop = loop
        self.has_served_job = False
        self._idle: list[_Idle] = []
        self._pending_questions: dict[WorkerProcess, _PendingQuestion] = {}
        self._template: _Idle | None = None
        self._clones: list[WorkerProcess] = []  # the template's clones; it is kept while any of them is alive
        loop.soon(lambda: loop.add(self))

    def adopt(self, template: WorkerProcess, variables: dict[str, str]) -> None:
        """Makes a worker, such as one forked from the program, the template from which new workers are cloned."""
        self._template = _Idle(template, ProcessEnvironment(variables, None), 0.0)
        self.give(template, self._template.environment, reusable=True)

    def start_template(self, wanted: ProcessEnvironment, modules: tuple[str, ...]) -> None:
        """Provides the template process, from which workers are forked, unless one exists that fits ``wanted``.

        It preloads ``modules``. Workers forked from it can run user code.
        """
        if self._available_template(wanted) is None and (template := self._choose_template(wanted)) is not None:
            from mrcore.executors.questions import Question

            self._ask(template, wanted._replace(places=None), 0, Question(modules=modules))

    def _choose_template(self, wanted: ProcessEnvironment) -> WorkerProcess | None:
        """Replaces the template with an idle worker that has run no task, or else with a spawned process.

        Returns None if the template is busy, or if spawning fails.
        """
        if self._template is not None:
            if self._template.process in self._pending_questions:
                return None
            self._close_process(self._template.process)
        self._await_clones(wanted)
        # Even a native task may have left something that user functions cannot run with, such as pyarrow without NumPy.
        unused = self._take_idle(lambda idle: idle.fits(wanted) and not idle.process.has_run_tasks)
        try:
            process = unused or WorkerProcess(variables=wanted.variables)
        except OSError:  # take() will report the error
            return None
        self.adopt(process, wanted.variables)
        return self._available_template(wanted)

    def prepare(
        self,
        processes: int,
        places: tuple[bytes, ...] | None,
        modules: tuple[str, ...] = EVERY_JOB,
        *,
        needs_template: bool = False,
    ) -> None:
        """Starts workers in the background until ``processes`` are idle, so that start-up overlaps with planning.

        One process imports the modules and then forks the others. If possible, that is the template, a process kept for
        this purpose. Otherwise it is an idle worker that has run no user function, or else a newly spawned one.

        Args:
            places: the paths of the job's user modules, or None if it has no user functions.
            modules: the modules to preload; see :mod:`mrcore.executors.job_modules`.
            needs_template: whether these workers will have to be replaced, so that the process that forks them should
                become the template. Other jobs avoid the cost of this additional process.
        """
        wanted = ProcessEnvironment(environment(), places)
        self._await_template(wanted)
        if needs_template and self._available_template(wanted) is None:
            self._choose_template(wanted)
        missing = processes - sum(idle.fits(wanted) for idle in self._idle)
        # Also count the clones that are already requested, and their creators, except the template.
        for busy_process, pending in self._pending_questions.items():
            if _fits(busy_process, pending.environment, wanted):
                missing -= len(pending.channels) + (not self._is_template(busy_process))
        if missing <= 0:
            return
        process = self._available_template(wanted)
        if process is None:
            process = self._take_idle(lambda idle: idle.fits(wanted) and idle.environment.places is None)
        if process is None:
            try:
                process = WorkerProcess()
                missing = missing - 1
            except OSError:  # take() will report the error
                return
        from mrcore.executors.questions import Question  # imported here to overlap with the process's start

        self._ask(process, wanted._replace(places=None), missing, Question(modules=modules))

    def preload(self, modules: tuple[str, ...]) -> None:
        """Asks the template process, from which workers are forked, to import ``modules``, if it is available.

        This is for use before the number of workers is known.
        """
        from mrcore.executors.questions import Question

        wanted = ProcessEnvironment(environment(), None)
        if (template := self._available_template(wanted)) is not None:
            self._ask(template, wanted, 0, Question(modules=modules))

    def _await_template(self, wanted: ProcessEnvironment) -> None:
        """Waits for the template process, from which workers are forked, if it is still preloading modules."""
        if any(
            self._is_template(process) and not pending.channels for process, pending in self._pending_questions.items()
        ):
            self._await_clones(wanted)

    def ask(self, question: Question, answered: Callable[[bytes], None], *, may_start: bool) -> None:
        """Asks a suitable process for a schema or for splitter keys, and calls ``answered`` with the reply.

        Args:
            question: the question, with an empty ``clones`` field.
            answered: receives the encoded answer, or empty bytes if no process could answer.
            may_start: whether to start a process if none is idle.
        """
        wanted = ProcessEnvironment(environment(), None)
        self._await_clones(wanted)
        process = self._take_idle(lambda idle: idle.fits(wanted))
        if process is None and question.starts_threads:  # threads would prevent the template from cloning itself
            process = self._clone_template(wanted, (PYARROW,))
        process = process or self._available_template(wanted)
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

    def _available_template(self, wanted: ProcessEnvironment) -> WorkerProcess | None:
        """Returns the template process, from which workers are forked, if it matches ``wanted`` and is not busy.

        Otherwise returns None. A dead or suspended template is closed.
        """
        template = self._template
        if template is None or not template.fits(wanted) or template.process in self._pending_questions:
            return None
        if template.process.is_alive() and not template.process.is_stopped():
            return template.process
        self._close_process(template.process)
        return None

    def _take_idle(self, is_wanted: Callable[[_Idle], bool]) -> WorkerProcess | None:
        """Removes and returns the first live idle process that satisfies ``is_wanted``, or returns None."""
        while (idle := next(filter(is_wanted, self._idle), None)) is not None:
            if idle.process.is_alive():
                self._idle.remove(idle)
                self._unwatch(idle.process)
                return idle.process
            self._close_process(idle.process)
        return None

    def _close_process(self, process: WorkerProcess) -> None:
        """Kills a process that no job is using, and removes it from the pool."""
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
        """Sends ``question`` to a process, asks it to fork up to ``clones`` workers, and watches for its replies."""
        from mrcore.executors.questions import CLONES_MAX, encode_question

        process.refuses_user_code |= PYARROW in question.modules
        channels = _make_channels(min(clones, CLONES_MAX))
        pending = _PendingQuestion(answered, channels, environment, FrameDecoder())
        self._pending_questions[process] = pending
        self.loop.watch(process.control.fileno(), select.POLLIN, lambda mask: self._receive_replies(process, pending))
        process.ask(encode_question(question, tuple([channel.mark for channel in channels])), channels)

    def _receive_replies(self, process: WorkerProcess, pending: _PendingQuestion) -> None:
        """Reads a process's replies to a request, and adds each worker that it has forked (a clone) to the pool.

        After the last reply or at end of file, returns the process to the pool or closes it, and delivers the answer.
        """
        from mrcore.executors.questions import decode_clones, is_clone_list

        try:
            data = process.control.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        answer = b""
        is_complete = not data
        for payload in pending.frames.feed(data):
            if is_clone_list(payload):
                pids = decode_clones(payload)
                for pid in pids:
                    clone = WorkerProcess(clone=(pending.channels.pop(0), pid))
                    clone.has_run_tasks = process.has_run_tasks
                    clone.refuses_user_code = process.refuses_user_code
                    if self._is_template(process):
                        self._clones = [older for older in self._clones if not older.is_closed]
                        self._clones.append(clone)
                    self.give(clone, pending.environment, reusable=True)
                # An empty list of pids is the last reply, unless an answer is expected.
                is_complete |= not pids and pending.answered is None
            elif payload:  # an empty frame only signals that the process has finished its last job
                answer = payload
                is_complete = True
        if not is_complete:
            return
        del self._pending_questions[process]
        self._unwatch(process)
        # Cloning failed, so the template becomes an ordinary worker.
        if data and pending.channels and self._is_template(process):
            self._template = None
        self.give(process, pending.environment, reusable=bool(data))
        pending.end(process, answer)

    def _await_clones(self, wanted: ProcessEnvironment) -> None:
        """Waits up to ``CLONES_S`` seconds for workers that are being forked and match ``wanted``.

        That is faster than spawning new ones.
        """
        deadline = time.monotonic() + CLONES_S
        for process, pending in list(self._pending_questions.items()):
            poll = select.poll()
            poll.register(process.control.fileno(), select.POLLIN)
            while (
                pending.answered is None
                and _fits(process, pending.environment, wanted)
                and process in self._pending_questions
            ):
                if not poll.poll(max(0, int(1000 * (deadline - time.monotonic())))):
                    break
                self._receive_replies(process, pending)

    def take(self, wanted: ProcessEnvironment, *, fresh: bool) -> WorkerProcess:
        """Returns a worker process: an idle one, else a forked one, else a spawned one. ``fresh`` always spawns.

        Idle processes with different environment variables are killed, because a program seldom returns to an earlier
        environment.

        Raises:
            OSError: no process can be started.
        """
        for idle in [candidate for candidate in self._idle if candidate.environment.variables != wanted.variables]:
            self._close_process(idle.process)
        process = None if fresh else self._take_idle(lambda candidate: candidate.fits(wanted))
        if process is None and not fresh:
            self._await_clones(wanted)
            process = self._take_idle(lambda candidate: candidate.fits(wanted)) or self._clone_template(wanted)
        return process or WorkerProcess(has_stream=fresh, variables=wanted.variables)

    def _clone_template(self, wanted: ProcessEnvironment, modules: tuple[str, ...] = ()) -> WorkerProcess | None:
        """Returns a new worker forked from the template, a process that is kept for this purpose.

        Returns None if no template is available or the fork fails.
        """
        from mrcore.executors.questions import Question

        if (template := self._available_template(wanted)) is None:
            return None
        self._ask(template, wanted._replace(places=None), 1, Question(modules=modules))
        self._await_clones(wanted)
        if (process := self._take_idle(lambda idle: idle.fits(wanted))) is not None:
            process.jobs = 0  # as for a spawned process, an exit before registering counts as a failed start
        return process

    def give(self, process: WorkerProcess, process_environment: ProcessEnvironment, *, reusable: bool) -> None:
        """Takes back a process whose job has ended or is about to. Keeps it if it is reusable, and kills it if not."""
        if self.loop.is_closing or not reusable or not process.is_alive() or process.has_children():
            self._close_process(process)
            return
        idle = _Idle(process, process_environment, time.monotonic() + IDLE_S)
        if self._is_template(process):
            self._template = idle
        else:
            self._idle.append(idle)
        self.loop.watch(process.control.fileno(), select.POLLIN, lambda mask: self._on_idle_readable(process))

    def _on_idle_readable(self, process: WorkerProcess) -> None:
        """Drains an idle process's control socket, and removes the process from the pool if it has died."""
        try:
            alive = bool(process.control.recv(64))
        except BlockingIOError:
            alive = True
        except OSError:
            alive = False
        if not alive:
            self._close_process(process)

    def _unwatch(self, process: WorkerProcess) -> None:
        if not process.is_closed:
            self.loop.watch(process.control.fileno(), 0)

    def _unused(self) -> list[_Idle]:
        """Returns the processes whose idle timeout is running.

        These are the idle workers. The template process, from which workers are forked, is included only if it is idle
        and all its forks have ended.
        """
        template = self._template
        if (
            template is None
            or template.process in self._pending_questions
            or not all(clone.is_closed for clone in self._clones)
        ):
            return self._idle
        return [*self._idle, template]

    # ---- on the loop: see mrcore.net.event_loop.LoopClient ----------------------------

    @property
    def timeout_s(self) -> float | None:
        """Seconds until the next idle process expires, or None if there is none."""
        unused = self._unused()
        return min(unused[0].until, unused[-1].until) - time.monotonic() if unused else None

    def work(self, now_ns: int) -> None:
        """Kills the processes whose idle timeout has expired."""
        now = time.monotonic()
        for idle in [candidate for candidate in self._unused() if candidate.until <= now]:
            self._close_process(idle.process)

    def leave(self, error: BaseException | None) -> None:
        """Kills all processes of the pool when the event loop stops, including those busy with a question."""
        if self._template is not None and self._template.process not in self._pending_questions:
            self._idle.append(self._template)
        for idle in self._idle:  # signal them all before waiting, because large processes exit slowly
            idle.process.begin_kill()
        for idle in self._idle:
            idle.process.close()
        self._idle.clear()
        for process, pending in list(self._pending_questions.items()):
            process.kill()
            poll = select.poll()
            poll.register(process.control.fileno(), select.POLLIN)
            while process in self._pending_questions and poll.poll(_LAST_MS):  # unread replies may list clones to kill
                self._receive_replies(process, pending)
            if self._pending_questions.pop(process, None) is not None:
                process.close()
                pending.end(process, b"")


def _make_channels(count: int) -> list[WorkerChannel]:
    """Returns channels for ``count`` workers that are about to be forked.

    Returns fewer if resources run out. ``take()`` reports that error later.
    """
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
    """Returns the worker pool for a job without user functions.

    If it is safe, first forks this program to create the template process, from which the pool forks its workers.

    Args:
        release: runs in the template, and unmaps files that it must not keep open.
    """
    from mrcore.executors.program_fork import can_fork, fork_worker

    template = None
    variables = environment()
    if can_fork():
        # Out of resources, or the interpreter cannot fork: workers are spawned instead.
        with contextlib.suppress(OSError, RuntimeError):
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

"""Supplies worker processes for work that is not a batch job, such as a stream. They are never reused.

Workers are forked from a *template* process, which has already imported the engine. These workers have a separate pool,
because the template for batch jobs is unsuitable: it exits when it is idle, and it may be a fork of the program, whose
copies cannot run user code. Here the template stays alive, so a lost worker is replaced in milliseconds.
"""

from __future__ import annotations

import contextlib
import select
import time

from mrcore.errors import WorkerLostError
from mrcore.executors.local.pool import ProcessEnvironment, WorkerPool
from mrcore.executors.questions import Question, encode_question
from mrcore.executors.worker_process import WorkerProcess, environment, start_error
from mrcore.net.event_loop import EventLoop

# How many times to try starting a worker before giving up.
STARTS_MAX = 3
START_S = 30.0
"""The timeout for the first try at starting a worker. It doubles with each retry."""
_EXIT_S = 2.0  # how long to wait for a process to exit after its connection closes


class DedicatedWorkers:
    """Supplies workers that run the function ``serve(control: socket.socket)`` of a module, and end when it returns.

    Args:
        main_module: the module's full name.
        modules: the modules that the template process starts preloading at once; see
            :mod:`mrcore.executors.job_modules`.

    Raises:
        MrcoreError: the system cannot start another thread.
    """

    def __init__(self, main_module: str, modules: tuple[str, ...]) -> None:
        self._hand_over = encode_question(Question(main_module=main_module))
        self._modules = modules
        self._environment = ProcessEnvironment(environment(), None)
        self._pool = WorkerPool(EventLoop())
        self._pool.loop.soon(lambda: self._pool.start_template(self._environment, modules))

    def take(self) -> WorkerProcess:
        """Starts and returns a new worker. The caller must close it before closing this object.

        Raises:
            MrcoreError: the process cannot be created, exits at once, or does not start in time.
        """
        for retry in range(STARTS_MAX):
            try:
                process = self._pool.loop.call(self._take_from_pool)
            except OSError as error:
                raise start_error(error) from error
            timeout_s = START_S * 2**retry
            with contextlib.ExitStack() as undo:
                undo.callback(process.close)
                process.ask(self._hand_over)
                if (failure := _await_start(process, timeout_s)) is None:
                    undo.pop_all()
                    return process
        assert failure is not None
        raise failure

    def _take_from_pool(self) -> WorkerProcess:
        """Returns a new worker, first restarting the template process, from which workers are forked, if needed."""
        self._pool.start_template(self._environment, self._modules)  # the previous template may have been killed
        return self._pool.take(self._environment, fresh=False)

    def close(self) -> None:
        """Shuts down the pool, including the template process from which workers are forked."""
        self._pool.loop.close()


def _await_start(process: WorkerProcess, timeout_s: float) -> WorkerLostError | None:
    """Waits until a worker has loaded its main module. Returns None, or an error if it exits or times out."""
    poll = select.poll()
    poll.register(process.control, select.POLLIN)
    if not poll.poll(int(1000 * timeout_s)):
        remedy = "check the machine's load, and the file system with Python's packages"
        return WorkerLostError(f"worker processes did not start within {timeout_s:g} s: {remedy}")
    with contextlib.suppress(ConnectionError):
        if process.control.recv(64):
            return None
    deadline_s = time.monotonic() + _EXIT_S
    while process.is_alive() and time.monotonic() < deadline_s:  # killing it now would hide its exit status
        time.sleep(0.005)
    process.kill()
    return WorkerLostError(f"worker processes exit during start-up: {process.describe_exit()}")

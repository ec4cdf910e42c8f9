"""Forks a worker from the user's program, which avoids starting Python and importing the engine again.

The fork inherits the program's memory, hash seed and ``__main__``, so it runs only mrcore's own code: jobs with user
functions get spawned workers. In all other respects it behaves like a spawned worker. It keeps only the descriptors
that ``exec`` would keep, has default signal handlers, and never returns to the program's code or finalizes its objects.

mrcore forks the calling program only if it is small, has a single thread, and has not been patched by a debugger or
test framework. Other threads might hold locks, and forked workers would keep the program's memory and patches alive. If
the program cannot be forked, mrcore spawns one worker in a fresh interpreter, and that worker creates the others.
"""

from __future__ import annotations

import contextlib
import contextvars
import gc
import os
import signal
import socket
import sys
import threading

from mrcore import resources
from mrcore.engine.interruption import uninterrupted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping
    from typing import NoReturn

    from mrcore.executors.worker_process import WorkerProcess

PROGRAM_BYTES_MAX = 64 << 20
"""A program with more private memory than this is not forked: workers would keep pages alive after it frees them."""
PROGRAM_FILES_MAX = 64
"""A program with more open descriptors than this is not forked: they would count against each worker's limit."""
_PATCHING = ("_pytest", "unittest.mock", "gevent", "eventlet")
"""Modules that monkey-patch other modules. A patch would persist in the workers after the program has undone it."""


def can_fork() -> bool:
    """Whether forking is safe: the caller is the only thread of a small program that is neither patched nor traced."""
    if threading.get_native_id() != os.getpid():  # the kernel ends a worker when the thread that started it exits
        return False
    if sys.gettrace() or sys.getprofile() or any(name in sys.modules for name in _PATCHING):
        return False
    try:
        with open("/proc/self/statm", "rb") as file:
            resident, shared = map(int, file.read().split()[1:3])
        threads = len(os.listdir("/proc/self/task"))
        if len(resources.open_files()) > PROGRAM_FILES_MAX:
            return False
    except OSError, ValueError:
        return False
    return threads == 1 and (resident - shared) * os.sysconf("SC_PAGESIZE") <= PROGRAM_BYTES_MAX


def fork_worker(release: Callable[[], None]) -> WorkerProcess:
    """Forks a worker from this process and returns it. Requires that :func:`can_fork` is true.

    Args:
        release: called in the worker to unmap files that it must not keep open.

    Raises:
        OSError: the system cannot create another process.
    """
    from mrcore.executors.worker_process import WorkerChannel, WorkerProcess, worker_variables

    channel = WorkerChannel()
    try:
        pid = _fork(*channel.worker_fds, worker_variables({}), release)
    except BaseException:
        channel.close()
        raise
    process = WorkerProcess(clone=(channel, pid))
    process.refuses_user_code = True
    return process


def _fork(control: int, page: int, variables: Mapping[str, str], release: Callable[[], None]) -> int:
    """Forks a child that resets its inherited state and runs the worker loop. Returns its pid in the parent.

    ``control`` and ``page`` are the child's descriptors of the socket pair and the shared record page.
    """
    parent = os.getpid()
    gc_was_enabled = gc.isenabled()
    gc.disable()
    try:
        with uninterrupted(tuple(signal.valid_signals())):  # no handler of the program may run in the worker
            if pid := os.fork():
                return pid

            def work() -> None:
                release()
                try:
                    _keep_alive = _reset_signals(), _reset_descriptors((control, page))
                    _reset_interpreter(variables)
                    from mrcore.executors import worker
                except OSError:  # such as too many open files, which the program will report
                    os._exit(1)
                worker.run(control, page, parent, has_stream=False)

            _run_and_exit(work)
    finally:
        if gc_was_enabled:
            gc.enable()


def _run_and_exit(work: Callable[[], None]) -> NoReturn:
    """Runs ``work`` in an empty context, then exits the forked process without running any cleanup handlers."""
    status = 1
    try:
        gc.freeze()  # the finalizers of the program's garbage might flush or remove its files
        contextvars.Context().run(work)
        status = 0
    except BaseException:
        sys.__excepthook__(*sys.exc_info())
    finally:
        os._exit(status)


def _reset_signals() -> object:
    """Removes the program's signal handlers. Returns them, because their objects must not be finalized."""
    signal.set_wakeup_fd(-1)
    handlers = {number: signal.getsignal(number) for number in signal.valid_signals()}
    for number, handler in handlers.items():
        if callable(handler):
            signal.signal(number, signal.SIG_DFL)
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # as Python does at its start
        signal.signal(number, signal.SIG_IGN)
    return handlers


def _reset_descriptors(keep_fds: Collection[int]) -> object:
    """Detaches a forked worker from the program's open files, except the descriptors in ``keep_fds``.

    Descriptors are redirected to /dev/null rather than closed, because the program's objects still hold their numbers.
    Inheritable descriptors stay open, because an input may be named ``/dev/fd/3``.

    Returns the old standard streams. The caller must keep them alive, so that their buffers are not flushed a second
    time.
    """
    streams = sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__
    null_fd = os.open(os.devnull, os.O_RDWR)
    open_fds = resources.open_files()
    for fd in open_fds:
        if fd not in (*keep_fds, null_fd) and not os.get_inheritable(fd):
            os.dup2(null_fd, fd, inheritable=False)
    # As in a spawned worker, stdin is empty and stdout goes to stderr.
    os.dup2(null_fd, 0)
    os.dup2(2 if 2 in open_fds else null_fd, 1)
    os.dup2(1, 2)
    if null_fd > 2:
        os.close(null_fd)
    for name, fd in (("stdout", 1), ("stderr", 2)):
        setattr(sys, name, open(fd, "w", errors="backslashreplace", closefd=False))  # noqa: SIM115 - it stays open
    return streams


def _reset_interpreter(variables: Mapping[str, str]) -> None:
    """Replaces the environment with ``variables``, and resets interpreter settings inherited from the program."""
    for name in os.environ.keys() - variables.keys():
        del os.environ[name]
    for name, value in variables.items() - os.environ.items():
        os.environ[name] = value
    socket.setdefaulttimeout(None)
    sys.setrecursionlimit(sys.getrecursionlimit() + _depth())  # the program's frames stay on the stack
    if (tracemalloc := sys.modules.get("tracemalloc")) is not None:
        tracemalloc.stop()


def _depth() -> int:
    """Returns the number of frames on the current call stack."""
    depth = 0
    with contextlib.suppress(ValueError):
        while sys._getframe(depth):
            depth += 1
    return depth

"""Forks a worker from the program itself, so that it need not start Python and load the engine again.

The fork has the program's memory, hash seed and ``__main__``, so it runs only mrcore's own code: jobs with user
functions get spawned workers. In all else it is made to resemble a spawned worker. It keeps the descriptors that
``exec`` would keep, has default signal handlers, and never returns to the program's code or finalizes its objects.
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
"""The most private memory of a program that is forked. Its workers would keep alive whatever it frees later."""
PROGRAM_FILES_MAX = 64
"""The most descriptors of such a program. They count against the limit of each of its workers."""
_PATCHING = ("_pytest", "unittest.mock", "gevent", "eventlet")
"""Modules that replace the functions of others. A patch would stay in the workers after the program has undone it."""


def can_fork() -> bool:
    """Whether the caller is the main and only thread of a small program that is neither patched nor traced."""
    if threading.get_native_id() != os.getpid():  # the kernel ends a worker with the thread that started it
        return False
    if sys.gettrace() or sys.getprofile() or any(name in sys.modules for name in _PATCHING):
        return False
    try:
        with open("/proc/self/statm", "rb") as file:
            resident, shared = map(int, file.read().split()[1:3])
        threads = len(os.listdir("/proc/self/task"))
        if len(resources.open_files()) > PROGRAM_FILES_MAX:
            return False
    except (OSError, ValueError):
        return False
    return threads == 1 and (resident - shared) * os.sysconf("SC_PAGESIZE") <= PROGRAM_BYTES_MAX


def fork_worker(release: Callable[[], None]) -> WorkerProcess:
    """Returns a worker that is forked from this process. Only if :func:`can_fork`.

    Args:
        release: runs in the worker, and unmaps files that it must not keep open.

    Raises:
        OSError: the system has no room for another process.
    """
    from mrcore.executors.worker_process import WorkerChannel, WorkerProcess, worker_variables

    channel = WorkerChannel()
    try:
        pid = _fork(*channel.theirs, worker_variables({}), release)
    except BaseException:
        channel.close()
        raise
    made = WorkerProcess(clone=(channel, pid))
    made.refuses_user_code = True
    return made


def _fork(control: int, page: int, variables: Mapping[str, str], release: Callable[[], None]) -> int:
    parent = os.getpid()
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        with uninterrupted(tuple(signal.valid_signals())):  # no handler of the program may run in the worker
            if pid := os.fork():
                return pid

            def work() -> None:
                release()
                try:
                    _kept = _reset_signals(), _reset_descriptors((control, page))
                    _reset_interpreter(variables)
                    from mrcore.executors import worker
                except OSError:  # such as too many open files, which the program will report
                    os._exit(1)
                worker.run(control, page, parent, has_stream=False)

            _run_and_exit(work)
    finally:
        if was_enabled:
            gc.enable()


def _run_and_exit(work: Callable[[], None]) -> NoReturn:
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


def _reset_descriptors(own: Collection[int]) -> object:
    """Lets go of the program's files. Returns its standard streams, whose buffers must not be flushed a second time.

    Descriptors lead to /dev/null instead of being closed, because objects of the program still hold their numbers.
    Inheritable ones stay, because an input may be named ``/dev/fd/3``.
    """
    streams = sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__
    nothing = os.open(os.devnull, os.O_RDWR)
    found = resources.open_files()
    for fd in found:
        if fd not in (*own, nothing) and not os.get_inheritable(fd):
            os.dup2(nothing, fd, inheritable=False)
    os.dup2(nothing, 0)
    os.dup2(2 if 2 in found else nothing, 1)
    os.dup2(1, 2)
    if nothing > 2:
        os.close(nothing)
    for name, fd in (("stdout", 1), ("stderr", 2)):
        setattr(sys, name, open(fd, "w", errors="backslashreplace", closefd=False))  # noqa: SIM115 - it stays open
    return streams


def _reset_interpreter(variables: Mapping[str, str]) -> None:
    for name in os.environ.keys() - variables.keys():
        del os.environ[name]
    for name, value in variables.items() - os.environ.items():
        os.environ[name] = value
    socket.setdefaulttimeout(None)
    sys.setrecursionlimit(sys.getrecursionlimit() + _depth())  # the program's frames stay on the stack
    if (tracemalloc := sys.modules.get("tracemalloc")) is not None:
        tracemalloc.stop()


def _depth() -> int:
    depth = 0
    with contextlib.suppress(ValueError):
        while sys._getframe(depth):
            depth += 1
    return depth

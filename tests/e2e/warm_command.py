"""The command without its start: one warm process has imported everything, and a fork of it is each command.

Most tests of verbs ask what a command prints, writes and returns. An interpreter that starts and
imports is nine tenths of what they cost, and says nothing. So ``Shell.run`` asks a
:class:`WarmCommand` where it can: the command still is a process of its own, with its own
descriptors, folder, environment, session and exit status; nothing that it does stays for the
next one. What a fork does not show (imports, the interpreter's own options and variables,
limits set before it starts, what ``/proc`` says of its start) wants a real one: ``Shell.start``,
``Shell.sh``, or ``Shell.run(..., real=True)``.

This file is both sides: imported it is the client, run as a script it is the warm process. A
request is a length, then a pickled tuple; with its first byte come four descriptors: the
command's 0, 1 and 2, and a pipe to which its pid and then its wait status are written.
"""

from __future__ import annotations

import contextlib
import os
import pickle
import selectors
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Any

_STARTS_DIFFERENTLY = ("PYTHON", "LC_", "LANG", "LD_", "MALLOC_", "GLIBC_", "COVERAGE_", "MRCORE_CPU")
Stream = int | IO[Any]
CLUSTER = "MRCORE_TEST_CLUSTER"
"""The variable with the address and the token file of a cluster that runs all jobs, see ``through_cluster``."""
_NUMBER = struct.Struct("<q")


def _start_variables(env: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in env.items() if name.startswith(_STARTS_DIFFERENTLY)}


class WarmCommand:
    """The warm process, for the tests of one pytest process. It ends with :meth:`close`, or when we die."""

    def __init__(self, env: Mapping[str, str]) -> None:
        self._start_variables = _start_variables(env)
        self._socket, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(theirs.fileno())],
                env={**env, "OPENBLAS_NUM_THREADS": "1"},
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                start_new_session=True,
            )
        self._lock = threading.Lock()

    def stands_for(self, env: Mapping[str, str]) -> bool:
        """Whether an interpreter with these variables would have started as the warm process did."""
        return _start_variables(env) == self._start_variables

    def close(self) -> None:
        """Ends it."""
        self._socket.close()
        self._process.wait(30)

    def start(
        self,
        args: Sequence[str | bytes],
        cwd: str,
        env: Mapping[str, str],
        *,
        stdin: Stream,
        stdout: Stream,
        stderr: Stream,
    ) -> Command:
        """Starts ``mrcore ARGS`` in a folder, with variables, and streams as :class:`subprocess.Popen` has them."""
        request = pickle.dumps(([os.fsdecode(arg) for arg in args], cwd, dict(env)))
        ours: list[int | None] = []
        with contextlib.ExitStack() as theirs:
            fds: list[int] = []
            for number, stream in enumerate((stdin, stdout, stderr)):
                end, other = _open_stream(stream, number, fds, theirs)
                fds.append(end)
                ours.append(other)
            news, end = os.pipe()
            theirs.callback(os.close, end)
            with self._lock:
                socket.send_fds(self._socket, [_NUMBER.pack(len(request))], [*fds, end])
                self._socket.sendall(request)
        return Command(news, *ours)


def _open_stream(stream: Stream, number: int, fds: list[int], theirs: contextlib.ExitStack) -> tuple[int, int | None]:
    """The command's end of a stream, and ours where it is a pipe."""
    if stream == subprocess.PIPE:
        reader, writer = os.pipe()
        end, other = (writer, reader) if number else (reader, writer)
        theirs.callback(os.close, end)
        return end, other
    if stream == subprocess.DEVNULL:
        end = os.open(os.devnull, os.O_RDWR)
        theirs.callback(os.close, end)
        return end, None
    if stream == subprocess.STDOUT:
        return fds[1], None
    return stream if isinstance(stream, int) else stream.fileno(), None


class Command:
    """A running command; ``pid`` is also its session's."""

    def __init__(self, news: int, stdin: int | None, stdout: int | None, stderr: int | None) -> None:
        self._news = news
        self._stdin = stdin
        self._outputs = (stdout, stderr)
        self.pid = self._read_number()

    def _read_number(self) -> int:
        found = os.read(self._news, _NUMBER.size)
        if len(found) < _NUMBER.size:
            raise ChildProcessError("the warm process is gone")
        return int(_NUMBER.unpack(found)[0])

    def communicate(self, to_write: bytes, timeout: float) -> tuple[int, bytes, bytes]:
        """Writes its standard input and reads its outputs; its exit status, or minus the signal that ended it.

        Raises:
            subprocess.TimeoutExpired: it took longer, and was killed.
        """
        try:
            out, err = _communicate(self._stdin, self._outputs, to_write, timeout)
        except BaseException:
            os.kill(self.pid, signal.SIGKILL)
            raise
        finally:
            status = os.waitstatus_to_exitcode(self._read_number())
            os.close(self._news)
        return status, out, err


def _communicate(
    stdin: int | None, outputs: tuple[int | None, ...], to_write: bytes, timeout: float
) -> tuple[bytes, ...]:
    end = time.monotonic() + timeout
    found: dict[int | None, list[bytes]] = {fd: [] for fd in outputs}
    rest = memoryview(to_write)
    left = {fd for fd in (stdin, *outputs) if fd is not None}
    with selectors.DefaultSelector() as selector:
        for fd in left:
            selector.register(fd, selectors.EVENT_WRITE if fd == stdin else selectors.EVENT_READ)
        if stdin is not None:
            os.set_blocking(stdin, False)
        try:
            while left:
                ready = selector.select(max(0, end - time.monotonic()))
                if not ready:
                    raise subprocess.TimeoutExpired("mrcore", timeout)
                for key, _ in ready:
                    if key.fd == stdin:
                        rest, done = _write_some(key.fd, rest)
                    else:
                        found[key.fd].append(os.read(key.fd, 1 << 20))
                        done = not found[key.fd][-1]
                    if done:
                        selector.unregister(key.fd)
                        os.close(key.fd)
                        left.remove(key.fd)
        finally:
            for fd in left:
                os.close(fd)
    return tuple(b"".join(found[fd]) for fd in outputs)


def _write_some(fd: int, rest: memoryview) -> tuple[memoryview, bool]:
    try:
        rest = rest[os.write(fd, rest[: 1 << 16]) :] if rest else rest
    except BlockingIOError:
        return rest, False
    except BrokenPipeError:
        return rest, True
    return rest, not rest


# The warm process.


def serve(fd: int) -> None:
    """Forks a command for each request, and tells how each ended, until nobody asks any more."""
    import gc

    _import_all()
    if CLUSTER in os.environ:
        send_to_cluster(os.environ[CLUSTER])
    gc.collect()
    gc.freeze()
    assert len(os.listdir("/proc/self/task")) == 1, "a fork would lose threads"
    from mrcore.kernels.system.process import pidfd_open

    asked = socket.socket(fileno=fd)
    news: dict[int, tuple[int, int]] = {}  # pidfd -> pid, pipe
    with selectors.DefaultSelector() as selector:
        selector.register(asked, selectors.EVENT_READ)
        while True:
            for key, _ in selector.select():
                if key.fd != asked.fileno():
                    selector.unregister(key.fd)
                    _tell_end(key.fd, *news.pop(key.fd))
                elif (request := _receive(asked)) is None:
                    return
                else:
                    arguments, fds = request
                    if (pid := os.fork()) == 0:
                        selector.close()
                        _become(*arguments, fds[:3])
                    os.write(fds[3], _NUMBER.pack(pid))
                    for done in fds[:3]:
                        os.close(done)
                    pidfd = pidfd_open(pid)
                    news[pidfd] = (pid, fds[3])
                    selector.register(pidfd, selectors.EVENT_READ)


def _import_all() -> None:
    import importlib
    import pkgutil

    import mrcore

    # The service needs an extra, and uvicorn loads multiprocessing, whose exit function would then run behind ours.
    left_out = ("mrcore.testing", "mrcore.__main__", "mrcore.executors.worker.", "mrcore.service.")
    for module in pkgutil.walk_packages(mrcore.__path__, "mrcore."):
        if not module.name.startswith(left_out):
            needs_extra = module.name.startswith("mrcore.storage.stores.")
            with contextlib.suppress(*([ImportError] if needs_extra else [])):
                importlib.import_module(module.name)
    import argparse  # what verbs import late
    import json
    import traceback

    del argparse, json, traceback


def send_to_cluster(place: str) -> None:
    """From now on, sends the jobs of this process to a cluster, except those that read a stream."""
    from mrcore.plan.options import ClusterPlace
    from mrcore.runtime.job_scope import JobScope

    address, _, token_file = place.partition(" ")
    cluster = ClusterPlace(address, os.fsencode(token_file))
    choose = JobScope.executor

    def executor(scope: JobScope, workers: int, tasks: int, *, streams: bool = False, **how: Any) -> Any:
        if streams or scope._options.cluster is not None:
            return choose(scope, workers, tasks, streams=streams, **how)
        scope._options = scope._options._replace(cluster=cluster)
        return scope.cluster_executor(streams=False)

    JobScope.executor = executor  # type: ignore[method-assign]


def _receive(asked: socket.socket) -> tuple[tuple[list[str], str, dict[str, str]], list[int]] | None:
    head, fds, _, _ = socket.recv_fds(asked, _NUMBER.size, 4)
    if not head:
        return None
    (left,) = _NUMBER.unpack(head)
    pieces = []
    while left:
        pieces.append(asked.recv(left))
        left -= len(pieces[-1])
    return pickle.loads(b"".join(pieces)), list(fds)


def _tell_end(pidfd: int, pid: int, pipe: int) -> None:
    os.close(pidfd)
    with contextlib.suppress(BrokenPipeError):  # a test that gave up
        os.write(pipe, _NUMBER.pack(os.waitpid(pid, 0)[1]))
    os.close(pipe)


def _become(args: list[str], cwd: str, env: dict[str, str], fds: list[int]) -> None:
    """In the fork: takes what a new process would have been given, runs the command, and ends."""
    import tempfile

    from mrcore.cli.entry import entry

    os.setsid()
    for number, fd in enumerate(fds):
        os.dup2(fd, number, inheritable=True)
    os.closerange(3, 1024)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    tempfile.tempdir = None
    sys.argv = ["mrcore", *args]
    sys.stdin = open(0, encoding="utf-8")  # noqa: SIM115
    sys.stdout = open(1, "w", encoding="utf-8")  # noqa: SIM115
    sys.stderr = open(2, "w", encoding="utf-8", errors="backslashreplace", buffering=1)  # noqa: SIM115
    sys.__stdin__ = sys.stdin
    sys.__stdout__ = sys.stdout
    sys.__stderr__ = sys.stderr
    os._exit(_status_of(entry))


def _status_of(entry: Callable[[], object]) -> int:
    """Runs it, and ends as the interpreter does: threads, exit functions, what is still to be written."""
    import atexit

    status = 1
    try:
        entry()
    except SystemExit as ended:
        status = ended.code if isinstance(ended.code, int) else 0 if ended.code is None else 1
        if not isinstance(ended.code, int | None):
            print(ended.code, file=sys.stderr)
    except BaseException:
        sys.excepthook(*sys.exc_info())
    threading._shutdown()
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        try:
            if stream is not None:
                stream.flush()
        except OSError:
            status = 120
    return status & 0xFF


if __name__ == "__main__":
    serve(int(sys.argv[1]))

"""A worker process as its parent sees it: started, given jobs, found dead, and killed with all that it started.

A worker is spawned as a fresh interpreter, forked from the program (:mod:`mrcore.executors.program_fork`), or cloned
by another worker. The thread that starts a worker must outlive it, because the kernel takes the end of that thread for
the end of the parent (prctl(2), PR_SET_PDEATHSIG).
"""

from __future__ import annotations

import contextlib
import fcntl
import itertools
import mmap
import os
import signal
import socket
import sys
import time

from mrcore import resources
from mrcore.engine.interruption import ASKING
from mrcore.engine.record_page import RECORD_PAGE_BYTES, RecordPage
from mrcore.errors import MrcoreError, UsageError
from mrcore.executors import process_tree
from mrcore.executors.attach import Attach, encode_attach
from mrcore.kernels.system.process import memfd_create, pidfd_open
from mrcore.storage.inputs import standard_input
from mrcore.wire.frames import encode_frame

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

_MODULE = "mrcore.executors.worker"
_KILLS_MAX = 100
"""How often to look for processes that a dead worker left, and kill them. What remains then is left to the kernel,
which could not end it."""

_numbers = itertools.count()
MARK_VARIABLE = "MRCORE_WORKER"
"""A variable in a worker's environment, which all programs that users' functions start there inherit."""


class WorkerChannel:
    """What connects a worker with its parent: a socket pair, and the page on which a worker names the record at work.

    Attributes:
        mark: the value of :data:`MARK_VARIABLE` in the worker's environment.
        control: our end of the socket pair.
        theirs: descriptors of the other end and of the page; -1: there is no page.
        page: the page, or None.

    Raises:
        OSError: the system has no room for it.
    """

    def __init__(self) -> None:
        self.mark = f"{os.getpid()}.{next(_numbers):010}"  # always as long, so that a clone can change it
        self.page: mmap.mmap | None = None
        self.control, peer = _above_standard(*socket.socketpair())
        page_fd = -1
        with peer, contextlib.ExitStack() as undo:
            undo.callback(self.control.close)
            page_fd = _memory_file()
            if page_fd >= 0:
                undo.callback(os.close, page_fd)
                self.page = mmap.mmap(page_fd, RECORD_PAGE_BYTES)
            undo.pop_all()
            self.theirs = peer.detach(), page_fd
        self.control.setblocking(False)

    def hand_over(self) -> None:
        """Closes the worker's descriptors here, because the worker has them."""
        for fd in self.theirs:
            if fd >= 0:
                os.close(fd)
        self.theirs = -1, -1

    def close(self) -> None:
        """Closes everything. A second call does nothing."""
        self.hand_over()
        self.control.close()
        if self.page is not None:
            self.page.close()
            self.page = None


class WorkerProcess:
    """One worker process.

    Args:
        has_stream: whether it reads this process's standard input; only one worker may.
        clone: the channel and the process id of a worker that was forked or cloned; None: spawn a new one.
        variables: of a new process, beside those of this one.

    Attributes:
        pid: of the process.
        control: our end of the socket pair; readable when the worker is free again, or dead.
        jobs: how often it was told to work for a job, or asked something; of a clone, what was asked before counts.
        refuses_user_code: whether it is a fork of the program, has loaded pyarrow without NumPy for a question, or is
            a clone of such a process.
        pidfd: readable once the process has ended; -1 where the system has no such descriptors. The end of file on
            ``control`` is not enough, because a process that a user's function forked may hold the other end open.

    Raises:
        OSError: the system has no room for another process.
    """

    def __init__(
        self,
        *,
        has_stream: bool = False,
        clone: tuple[WorkerChannel, int] | None = None,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self._status: int | None = None
        self._is_killed = False  # by us, together with all that it started
        self.jobs = 0
        self.refuses_user_code = False
        if clone is not None:
            self._channel, self.pid = clone
            self.jobs = 1
        else:
            self._channel = WorkerChannel()
            try:
                self.pid = self._start(has_stream, variables or {})
            except BaseException:
                self._channel.close()
                raise
        self._channel.hand_over()
        self.control = self._channel.control
        self.pidfd = pidfd_open(self.pid)

    def _start(self, has_stream: bool, variables: Mapping[str, str]) -> int:
        theirs = self._channel.theirs
        return os.posix_spawn(
            sys.executable,
            # -P: the current directory is not searched, so no file in it can pose as a module of ours
            [sys.executable, "-P", "-m", _MODULE, *map(str, (*theirs, os.getpid(), int(has_stream)))],
            worker_variables(variables) | {MARK_VARIABLE: self._channel.mark},
            # Each descriptor is copied onto itself, which clears close-on-exec. Another number could be that of
            # an input such as /dev/fd/3, which the worker inherits.
            file_actions=[
                *((os.POSIX_SPAWN_DUP2, fd, fd) for fd in theirs if fd >= 0),
                *_standard_descriptors(has_stream),
            ],
            setsigmask=ASKING,  # the worker unblocks them when it has its handlers
        )

    def attach(self, attach: Attach) -> None:
        """Tells the worker to work for a job. It must be free; if it is dead, this does nothing."""
        self.jobs += 1
        with contextlib.suppress(OSError):
            self.control.sendall(encode_frame(encode_attach(attach)))

    def ask(self, payload: bytes, clones: Sequence[WorkerChannel] = ()) -> None:
        """Sends a question of :mod:`mrcore.executors.questions`. It must be free. If that fails, it ends.

        Args:
            payload: the question.
            clones: channels for the workers that this one is to make of itself.
        """
        self.jobs += 1
        frame = memoryview(encode_frame(payload))
        try:
            sent = socket.send_fds(self.control, [frame], [fd for channel in clones for fd in channel.theirs])
            self.control.sendall(frame[sent:])
        except OSError:  # it is dead, or the system has no room: who waits for an answer sees that it ends
            with contextlib.suppress(OSError):
                self.control.shutdown(socket.SHUT_RDWR)
        for channel in clones:
            channel.hand_over()

    def is_alive(self) -> bool:
        """Whether the process has not ended; reaps it if it has."""
        if self._status is None:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
            except ChildProcessError:  # we were started with SIGCHLD ignored, so the system has reaped it
                pid, status = (0, 0) if os.path.exists(f"/proc/{self.pid}") else (self.pid, 0)
            if pid:
                self._status = status
        return self._status is None

    @property
    def is_closed(self) -> bool:
        """Whether :meth:`close` was called."""
        return self.control.fileno() < 0

    def is_stopped(self) -> bool:
        """Whether somebody has stopped the process (SIGSTOP), so that none of its threads runs."""
        return resources.process_state(self.pid) in ("T", "t")

    def how_it_ended(self) -> str:
        """Describes how a process that has ended did so, and what the user can do."""
        code = os.waitstatus_to_exitcode(self._status or 0)
        if code >= 0:
            return f"exit status {code}: see its message in the job's log"
        if self._is_killed and code == -signal.SIGKILL:
            return "killed because it did not respond: check the machine's load"
        name = shown_signal(-code)
        hint = "the system may be out of memory: lower -j" if name == "SIGKILL" else "see the job's log"
        return f"killed by {name}: {hint}"

    def record(self) -> tuple[bytes, int] | None:
        """Returns the record that a user's function was working on, as file and offset; None if there was none."""
        return None if self._channel.page is None else RecordPage(self._channel.page).read()

    def has_children(self) -> bool:
        """Whether users' functions have left processes below this one."""
        return bool(resources.children(self.pid))

    def begin_kill(self) -> None:
        """Kills the process and what it started, but does not wait for its end: :meth:`kill` is to follow, and does."""
        if not self._is_killed and self.is_alive():
            process_tree.kill([self.pid], signal.SIGSTOP)  # stopped, it starts nothing more and still adopts orphans
            process_tree.kill_below(self.pid)
            process_tree.kill([self.pid])
            self._is_killed = True

    def kill(self) -> None:
        """Kills the process and those that users' functions started in it, and waits for its end.

        A second call does nothing.
        """
        if self.is_alive():
            self.begin_kill()
            with contextlib.suppress(ChildProcessError):
                self._status = os.waitpid(self.pid, 0)[1]
        elif not self._is_killed:  # it died by itself, and what it started has other parents now
            _kill_marked(self._channel.mark)

    def kill_clone(self, channel: WorkerChannel) -> None:
        """Kills the clone that this process made and had no time to tell of, if there is one.

        Args:
            channel: the first one for a clone that this process has not told of. The process must have been killed.
        """
        _kill_marked(self._channel.mark, channel.mark)  # a new clone has the mark of its maker

    def close(self) -> None:
        """Kills the process if it lives, and closes our descriptors."""
        self.kill()
        self._channel.close()
        if self.pidfd >= 0:
            os.close(self.pidfd)
            self.pidfd = -1


def _kill_marked(*marks: str) -> None:
    """Kills all processes with one of the marks, and waits for the end of those that are our children."""
    for _ in range(_KILLS_MAX):
        try:
            left = [pid for mark in marks for pid in resources.processes_with(f"{MARK_VARIABLE}={mark}")]
        except OSError:
            break
        if not left:
            break
        process_tree.kill(left)
        for pid in left:
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)
        time.sleep(0.01)


def is_worker() -> bool:
    """Whether this process is a worker."""
    spec = getattr(sys.modules.get("__main__"), "__spec__", None)
    return spec is not None and spec.name == _MODULE


def check_not_worker() -> None:
    """Refuses to start workers in a worker.

    Raises:
        UsageError: this is a worker: a job's file starts a job as the worker loads it, or a function does. Programs
            that users' functions start are no workers, and may start jobs.
    """
    if is_worker():
        raise UsageError(
            "a worker started a job while it loaded a job or ran its functions: start jobs under if __name__ == "
            '"__main__":'
        )


def start_error(error: OSError) -> MrcoreError:
    """Returns the error to raise when the system cannot start a process."""
    return MrcoreError(f"cannot start a worker process: {error.strerror}: lower -j")


def environment() -> dict[str, str]:
    """Returns the variables that a worker depends on: it can be used again only where they are the same.

    pytest's variable with the name of the running test is left out, because otherwise each of a user's tests would
    start processes of its own. So a worker that is used again has the name of the test in which it was started.
    """
    return {name: value for name, value in os.environ.items() if name != "PYTEST_CURRENT_TEST"}


def shown_signal(number: int) -> str:
    """Returns a signal's name, or its number, because most real-time signals have no name."""
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"


def _memory_file() -> int:
    """Returns a descriptor of a page of memory that two processes can share; -1 where the system has no such thing."""
    try:
        fd = memfd_create("mrcore-record")
    except OSError:
        return -1
    if fd < 3:  # a program may have closed the standard three
        low = fd
        fd = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 3)
        os.close(low)
    os.ftruncate(fd, RECORD_PAGE_BYTES)
    return fd


def _above_standard(*peers: socket.socket) -> tuple[socket.socket, ...]:
    """Returns the sockets under descriptors above 2, because the program may have closed its standard descriptors."""
    made = []
    for peer in peers:
        if peer.fileno() > 2:
            made.append(peer)
            continue
        with peer:
            made.append(socket.socket(fileno=fcntl.fcntl(peer.fileno(), fcntl.F_DUPFD_CLOEXEC, 3)))
    return tuple(made)


def _standard_descriptors(has_stream: bool) -> list[tuple[int, ...] | tuple[int, int, str, int, int]]:
    """Returns what to do with descriptors 0, 1 and 2 of a worker.

    Without a stream, 0 is empty. Descriptor 1 leads to standard error, because what users' functions print is not
    output.
    """
    source = standard_input.descriptor()
    stdin = (os.POSIX_SPAWN_DUP2, source, 0) if has_stream else (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0)
    try:
        os.fstat(2)
    except OSError:  # it is closed
        nothing = [(os.POSIX_SPAWN_OPEN, fd, os.devnull, os.O_WRONLY, 0) for fd in (1, 2)]
        return [stdin, *nothing]
    return [stdin, (os.POSIX_SPAWN_DUP2, 2, 1)]


def worker_variables(more: Mapping[str, str]) -> dict[str, str]:
    """Returns our variables and some more, and adds the place of mrcore if it is not where every interpreter looks."""
    variables = {**os.environ, **more}
    variables.pop("MRCORE_TOKEN", None)  # a user's function may print its environment, and needs no token of a cluster
    variables.setdefault("PYTHONHASHSEED", "0")  # the order of a user's sets is the same in every worker
    for library in ("OMP", "OPENBLAS", "MKL"):  # each worker has a core, and NumPy would start a thread for all others
        variables.setdefault(f"{library}_NUM_THREADS", "1")
    root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    if os.path.basename(root) not in ("site-packages", "dist-packages"):
        known = variables.get("PYTHONPATH")
        variables["PYTHONPATH"] = f"{root}{os.pathsep}{known}" if known else root
    return variables

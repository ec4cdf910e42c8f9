"""The parent's handle on a worker process: start it, assign jobs, detect its exit, and kill it with its descendants.

A worker is spawned as a fresh interpreter, forked from the program (:mod:`mrcore.executors.program_fork`), or cloned
from another worker. The thread that starts a worker must outlive it, because the kernel treats that thread's exit as
the death of the parent (prctl(2), PR_SET_PDEATHSIG).

Workers are cloned with ``CLONE_PARENT`` (``csrc/system/mr_clone.h``). Cloning does not run fork handlers, so the
creating process must be single-threaded and must never have run user code.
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
from mrcore.engine.interruption import TERMINATION_SIGNALS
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
"""How many times to find and kill a dead worker's orphans before giving up on them as unkillable."""

_numbers = itertools.count()
MARK_VARIABLE = "MRCORE_WORKER"
"""The environment variable that identifies a worker and, by inheritance, all subprocesses of its user functions."""


class WorkerChannel:
    """The link between a worker and its parent: a socket pair, and a shared page that identifies the current record.

    Attributes:
        mark: the value of :data:`MARK_VARIABLE` in the worker's environment.
        control: the parent's end of the socket pair.
        worker_fds: the worker's descriptors for the socket and the page. The second is -1 if there is no page.
        page: the mapped page, or None.

    Raises:
        OSError: the system is out of descriptors or memory.
    """

    def __init__(self) -> None:
        self.mark = f"{os.getpid()}.{next(_numbers):010}"  # fixed length, so a clone can overwrite it in place
        self.page: mmap.mmap | None = None
        self.control, peer = _move_above_stdio(*socket.socketpair())
        page_fd = -1
        with peer, contextlib.ExitStack() as undo:
            undo.callback(self.control.close)
            page_fd = _memory_file()
            if page_fd >= 0:
                undo.callback(os.close, page_fd)
                self.page = mmap.mmap(page_fd, RECORD_PAGE_BYTES)
            undo.pop_all()
            self.worker_fds = peer.detach(), page_fd
        self.control.setblocking(False)

    def close_worker_fds(self) -> None:
        """Closes the parent's copies of the worker's descriptors, once the worker has received them."""
        for fd in self.worker_fds:
            if fd >= 0:
                os.close(fd)
        self.worker_fds = -1, -1

    def close(self) -> None:
        """Closes everything. A second call does nothing."""
        self.close_worker_fds()
        self.control.close()
        if self.page is not None:
            self.page.close()
            self.page = None


class WorkerProcess:
    """One worker process.

    Args:
        has_stream: whether the worker reads this process's standard input. Only one worker may.
        clone: the channel and pid of an already forked or cloned worker, or None to spawn a new one.
        variables: additional environment variables for a spawned worker.

    Attributes:
        pid: the process id.
        control: the parent's end of the socket pair. It becomes readable when the worker is idle again or dead.
        jobs: how many jobs and questions the worker has been sent. A clone starts at 1.
        has_run_tasks: whether it, or the process of which it is a clone, has been assigned to a job.
        refuses_user_code: whether the worker cannot run user functions, because it is a fork of the program, has loaded
            pyarrow without NumPy for a question, or is a clone of such a process.
        pidfd: becomes readable when the process exits; -1 if the system has no pidfds. End of file on ``control`` is
            not enough, because a child forked by a user function may hold the other end open.

    Raises:
        OSError: the system cannot create another process.
    """

    def __init__(
        self,
        *,
        has_stream: bool = False,
        clone: tuple[WorkerChannel, int] | None = None,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self._status: int | None = None
        self._is_killed = False  # whether the parent has killed the worker and its descendants
        self.jobs = 0
        self.has_run_tasks = False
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
        self._channel.close_worker_fds()
        self.control = self._channel.control
        self.pidfd = pidfd_open(self.pid)

    def _start(self, has_stream: bool, variables: Mapping[str, str]) -> int:
        """Spawns a new interpreter that runs the worker module, and returns its pid."""
        worker_fds = self._channel.worker_fds
        return os.posix_spawn(
            sys.executable,
            # -P keeps the current directory off sys.path, so that no file in it can shadow mrcore's modules.
            [sys.executable, "-P", "-m", _MODULE, *map(str, (*worker_fds, os.getpid(), int(has_stream)))],
            worker_variables(variables) | {MARK_VARIABLE: self._channel.mark},
            file_actions=[
                *_inherited_descriptors(worker_fds, spare_fd=self._channel.control.fileno()),
                *_standard_descriptors(has_stream),
            ],
            setsigmask=TERMINATION_SIGNALS,  # the worker unblocks these signals after installing its handlers
        )

    def attach(self, attach: Attach) -> None:
        """Assigns this worker, which must be idle, to a job. Does nothing if the worker is dead."""
        self.jobs += 1
        self.has_run_tasks = True
        with contextlib.suppress(OSError):
            self.control.sendall(encode_frame(encode_attach(attach)))

    def ask(self, payload: bytes, clones: Sequence[WorkerChannel] = ()) -> None:
        """Sends a request to this worker, which must be idle. If sending fails, shuts down the socket.

        Args:
            payload: an encoded question; see :mod:`mrcore.executors.questions`.
            clones: one channel for each clone that the worker should create.
        """
        self.jobs += 1
        frame = memoryview(encode_frame(payload))
        try:
            sent = socket.send_fds(self.control, [frame], [fd for channel in clones for fd in channel.worker_fds])
            self.control.sendall(frame[sent:])
        except OSError:  # dead worker or no resources: after the shutdown, the worker exits and readers see EOF
            with contextlib.suppress(OSError):
                self.control.shutdown(socket.SHUT_RDWR)
        for channel in clones:
            channel.close_worker_fds()

    def is_alive(self) -> bool:
        """Whether the process is still running. Reaps it if it has exited."""
        if self._status is None:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
            except ChildProcessError:  # SIGCHLD is ignored in this process, so the kernel reaps children itself
                pid, status = (0, 0) if os.path.exists(f"/proc/{self.pid}") else (self.pid, 0)
            if pid:
                self._status = status
        return self._status is None

    @property
    def is_closed(self) -> bool:
        """Whether :meth:`close` was called."""
        return self.control.fileno() < 0

    def is_stopped(self) -> bool:
        """Whether the process is suspended, for example by SIGSTOP."""
        return resources.process_state(self.pid) in ("T", "t")

    def describe_exit(self) -> str:
        """Returns the exit status or fatal signal of the ended process, with advice for the user."""
        code = os.waitstatus_to_exitcode(self._status or 0)
        if code >= 0:
            return f"exit status {code}: see its message in the job's log"
        if self._is_killed and code == -signal.SIGKILL:
            return "killed because it did not respond: check the machine's load"
        name = shown_signal(-code)
        hint = "the system may be out of memory: lower -j" if name == "SIGKILL" else "see the job's log"
        return f"killed by {name}: {hint}"

    def record(self) -> tuple[bytes, int] | None:
        """Returns the file and offset of the record that a user function was processing, or None."""
        return None if self._channel.page is None else RecordPage(self._channel.page).read()

    def has_children(self) -> bool:
        """Whether user functions have left child processes of this worker."""
        return bool(resources.children(self.pid))

    def begin_kill(self) -> None:
        """Kills the process and its descendants without reaping it. Call :meth:`kill` afterwards to wait for it."""
        if not self._is_killed and self.is_alive():
            process_tree.kill([self.pid], signal.SIGSTOP)  # while stopped, it cannot fork but still adopts orphans
            process_tree.kill_descendants(self.pid)
            process_tree.kill([self.pid])
            self._is_killed = True

    def kill(self) -> None:
        """Kills the process and all subprocesses of its user functions, and waits for it to exit.

        A second call does nothing.
        """
        if self.is_alive():
            self.begin_kill()
            with contextlib.suppress(ChildProcessError):
                self._status = os.waitpid(self.pid, 0)[1]
        elif not self._is_killed:  # it exited by itself, so its descendants have been reparented
            _kill_marked(self._channel.mark)

    def kill_clone(self, channel: WorkerChannel) -> None:
        """Kills any worker (clone) that this worker forked but had not reported yet. This worker must be dead.

        Args:
            channel: the channel of the first unreported clone.
        """
        _kill_marked(self._channel.mark, channel.mark)  # a new clone still has its creator's mark

    def close(self) -> None:
        """Kills the process if it is alive, and closes the parent's descriptors for it."""
        self.kill()
        self._channel.close()
        if self.pidfd >= 0:
            os.close(self.pidfd)
            self.pidfd = -1


def _kill_marked(*marks: str) -> None:
    """Kills every process whose ``MARK_VARIABLE`` is one of ``marks``, and reaps those that are direct children."""
    for _ in range(_KILLS_MAX):
        try:
            pids = [pid for mark in marks for pid in resources.processes_with(f"{MARK_VARIABLE}={mark}")]
        except OSError:
            break
        if not pids:
            break
        process_tree.kill(pids)
        for pid in pids:
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)
        time.sleep(0.01)


def is_worker() -> bool:
    """Whether this process is a worker."""
    spec = getattr(sys.modules.get("__main__"), "__spec__", None)
    return spec is not None and spec.name == _MODULE


def check_not_worker() -> None:
    """Checks that this process is not a worker, since a worker must not start workers.

    Raises:
        UsageError: a job file started a job while a worker loaded it, or a user function started one. Subprocesses of
            user functions are not workers, and may start jobs.
    """
    if is_worker():
        raise UsageError(
            "cannot start a job inside a worker, from a job file or a user function: start jobs under if __name__ "
            '== "__main__":'
        )


def start_error(error: OSError) -> MrcoreError:
    """Returns the error to raise when the system cannot start a process."""
    return MrcoreError(f"cannot start a worker process: {error.strerror}: lower -j")


def environment() -> dict[str, str]:
    """Returns the environment variables that must be unchanged for a worker to be reused.

    ``PYTEST_CURRENT_TEST`` is excluded, because otherwise each of a user's tests would start new workers. A reused
    worker therefore sees the name of the test that started it.
    """
    return {name: value for name, value in os.environ.items() if name != "PYTEST_CURRENT_TEST"}


def shown_signal(number: int) -> str:
    """Returns a signal's name, or its number, because most real-time signals have no name."""
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"


def _memory_file() -> int:
    """Creates the memory file through which a worker shows its parent the current input record.

    Returns its descriptor, or -1 if memfd is unavailable.
    """
    try:
        fd = memfd_create("mrcore-record")
    except OSError:
        return -1
    if fd < 3:  # the program may have closed its standard descriptors
        low_fd = fd
        fd = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 3)
        os.close(low_fd)
    os.ftruncate(fd, RECORD_PAGE_BYTES)
    return fd


def _move_above_stdio(*peers: socket.socket) -> tuple[socket.socket, ...]:
    """Returns the sockets, moving any that got descriptor 0, 1 or 2 because the program had closed it."""
    sockets = []
    for peer in peers:
        if peer.fileno() > 2:
            sockets.append(peer)
            continue
        with peer:
            sockets.append(socket.socket(fileno=fcntl.fcntl(peer.fileno(), fcntl.F_DUPFD_CLOEXEC, 3)))
    return tuple(sockets)


def _inherited_descriptors(fds: Sequence[int], spare_fd: int) -> list[tuple[int, ...]]:
    """Returns the ``posix_spawn`` file actions that let a worker inherit descriptors. Negative ones are left out.

    Each keeps its number, because another could collide with an inherited input such as /dev/fd/3. Duplicating a
    descriptor onto itself clears close-on-exec only since glibc 2.29, so each takes a detour.

    Args:
        spare_fd: an open descriptor that the worker must not inherit.
    """
    actions: list[tuple[int, ...]] = []
    for fd in fds:
        if fd >= 0:
            actions += [(os.POSIX_SPAWN_DUP2, fd, spare_fd), (os.POSIX_SPAWN_DUP2, spare_fd, fd)]
    return [*actions, (os.POSIX_SPAWN_CLOSE, spare_fd)]


def _standard_descriptors(has_stream: bool) -> list[tuple[int, ...] | tuple[int, int, str, int, int]]:
    """Returns the ``posix_spawn`` file actions that set up a worker's stdin, stdout and stderr.

    Stdin is /dev/null unless ``has_stream`` is set. Stdout goes to stderr, because text printed by user functions is
    not job output.
    """
    source = standard_input.descriptor()
    stdin = (os.POSIX_SPAWN_DUP2, source, 0) if has_stream else (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0)
    try:
        os.fstat(2)
    except OSError:  # stderr is closed
        null_actions = [(os.POSIX_SPAWN_OPEN, fd, os.devnull, os.O_WRONLY, 0) for fd in (1, 2)]
        return [stdin, *null_actions]
    return [stdin, (os.POSIX_SPAWN_DUP2, 2, 1)]


def worker_variables(extra: Mapping[str, str]) -> dict[str, str]:
    """Returns a worker's environment: this process's variables, ``extra``, and defaults for workers.

    If mrcore is not an installed package, its location is prepended to PYTHONPATH.
    """
    variables = {**os.environ, **extra}
    variables.pop("MRCORE_TOKEN", None)  # user functions need no cluster token, and might print it
    variables.setdefault("PYTHONHASHSEED", "0")  # sets iterate in the same order in every worker
    for library in ("OMP", "OPENBLAS", "MKL"):  # each worker has one core, but NumPy would start a thread per core
        variables.setdefault(f"{library}_NUM_THREADS", "1")
    root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    if os.path.basename(root) not in ("site-packages", "dist-packages"):
        python_path = variables.get("PYTHONPATH")
        variables["PYTHONPATH"] = f"{root}{os.pathsep}{python_path}" if python_path else root
    return variables

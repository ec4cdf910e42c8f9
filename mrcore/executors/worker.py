"""The worker process, which serves one job after another as its parent assigns them.

:mod:`mrcore.executors.worker_process` starts it as ``python -m mrcore.executors.worker CONTROL PAGE PARENT STREAM``.
The arguments are those of :func:`run`, which :mod:`mrcore.executors.program_fork` calls directly.

The worker exits when its parent does, which it detects through end of file on the socket pair and through a signal from
the kernel. It kills every process that user functions have started, so none is left behind. It ignores Ctrl-C and
termination signals, because the coordinator handles them.

Subprocesses of user functions must behave as they would in a script, and must end with the job:

- They inherit none of mrcore's descriptors, and signals work in them as in any program.
- Their standard input is /dev/null, or else they could consume the job's input.
- Workers and the ``mrcore`` command are subreapers. Used as a library, mrcore finds orphans by an environment variable.
  Process groups would miss daemons, cgroups need privileges, and a supervisor would cost an extra process per worker.
- The parent-death signal is SIGCONT, handled in C. SIGKILL allows no cleanup, and other signals do not wake a stopped
  worker.

Because a worker adopts orphans, ``os.wait()`` in a user function can return a process that the function did not start.

Finding the subprocesses needs ``/proc``. One can survive if its worker and the ``mrcore`` command are killed at the
same time. It also survives if it has cleared its environment, and its worker is killed while mrcore is used as a
library.
"""

from __future__ import annotations

import contextlib
import faulthandler
import gc
import importlib
import mmap
import os
import select
import signal
import socket
import sys
import threading

from mrcore import resources
from mrcore.base.ids import FileKind, kind_of_file
from mrcore.engine.interruption import INTERRUPT, noop_signal_handler
from mrcore.engine.record_page import RECORD_PAGE_BYTES, RecordPage
from mrcore.executors.attach import FREE, Attach, decode_attach
from mrcore.executors.forked import ForkSignalReset
from mrcore.executors.job_modules import BY_PYARROW, EVERY_JOB, PYARROW, load_module, warm_up
from mrcore.executors.process_state import process_state
from mrcore.executors.questions import CLONES_MAX, MARK, answer, decode_question, encode_clones
from mrcore.executors.task_log import TaskLog
from mrcore.executors.user_modules import UserModules
from mrcore.executors.worker_process import MARK_VARIABLE
from mrcore.executors.worker_shutdown import exit_worker
from mrcore.executors.worker_startup import bind_to, ignore_termination_signals
from mrcore.formats.arrow.arrow_library import NumPy
from mrcore.kernels.system.process import clone, die_with_parent, end_children, mark_process
from mrcore.net.unix_socket import connect, receive_with_descriptors
from mrcore.storage.inputs import standard_input
from mrcore.storage.intermediate.budget import DiskQuota
from mrcore.wire.frames import FrameDecoder, encode_frame

_PAUSE_MS = 2  # how long to wait for a follow-up request before preloading each module


class Worker:
    """The main loop of a worker process, which serves its parent's requests one at a time.

    Args:
        control: the worker's end of the socket pair with the parent.
        page: the shared memory page that identifies the current input record, or None.
    """

    def __init__(self, control: socket.socket, page: RecordPage | None) -> None:
        self._control = control
        self._page = page
        self._parent = os.getppid()
        self._received_fds: list[int] = []  # descriptors received with a request for clones
        self._log = TaskLog()
        self._log.install_streams()
        self._session = -1
        self._modules = UserModules()
        self._state = process_state()
        self._pid = os.getpid()
        self._forks_in_main_thread = False
        ForkSignalReset(_is_ours, (INTERRUPT,))
        os.register_at_fork(before=self._note_fork, after_in_child=self._detach)

    def serve(self) -> None:
        """Handles job assignments and other requests until the parent closes its end of the socket pair."""
        frames = FrameDecoder()
        while data := self._receive():
            for payload in frames.feed(data):
                if not payload.startswith(MARK):
                    self._serve_job(decode_attach(payload))
                    self._control.sendall(FREE)
                elif not self._answer(payload):
                    frames = FrameDecoder()  # this is a new clone: drop data that was sent to the original
                    break

    def _receive(self) -> bytes:
        """Returns the next bytes from the parent, and saves any descriptors that came with them."""
        data, fds = receive_with_descriptors(self._control, 1 << 16, 2 * CLONES_MAX)
        self._received_fds += fds
        return data

    def _answer(self, payload: bytes) -> bool:
        """Serves a request: preloads modules, forks new workers (clones), and sends the answer if one is expected.

        Returns True in the original process and False in a new clone.
        """
        question = decode_question(payload)
        if question.main_module:
            self._hand_over(question.main_module)
        received_fds = self._received_fds
        self._received_fds = []
        modules = (PYARROW,) if question.expects_answer else question.modules
        for name in modules:
            self._load(name)
        clone_channels = list(zip(question.clones, received_fds[::2], received_fds[1::2], strict=True))
        if not self._modules.is_prepared:  # a process that has run user functions is never cloned
            if clone_channels or question.modules:
                warm_up()
            gc.freeze()
            for mark, control, page in clone_channels:
                try:
                    pid = clone()
                except OSError:  # the parent spawns new processes instead when it needs them
                    break
                if not pid:
                    for fd in received_fds:
                        if fd not in (control, page):
                            os.close(fd)
                    self._become_clone(mark, control, page)
                    return False
                # Report each clone at once, so that the parent knows of it even if this process dies.
                self._control.sendall(encode_frame(encode_clones([pid])))
        for fd in received_fds:
            os.close(fd)
        self._control.sendall(encode_frame(encode_clones([])))
        if question.expects_answer:
            self._control.sendall(encode_frame(answer(question)))
            self._preload_while_idle()
        return True

    def _hand_over(self, name: str) -> None:
        """Passes the control socket to the ``serve`` function of module ``name``, then exits. Never returns."""
        module = importlib.import_module(name)
        sys.modules["__main__"] = module  # no longer a job's worker, so user functions may start jobs
        gc.freeze()
        gc.enable()
        self._control.sendall(FREE)
        module.serve(self._control)
        exit_worker(0)

    def _load(self, name: str) -> None:
        """Preloads a module. pyarrow is loaded with NumPy only if user functions have run in this process."""
        if name == PYARROW:
            NumPy.is_wanted = self._modules.is_prepared
        load_module(name)

    def _become_clone(self, mark: str, control: int, page: int) -> None:
        """Initializes a newly forked worker with its own control socket, shared memory page and environment marker."""
        self._control.close()
        self._control = socket.socket(fileno=control)
        self._page = _map_page(page)
        self._pid = os.getpid()
        mark_process(f"{MARK_VARIABLE}={mark}".encode())
        os.environ[MARK_VARIABLE] = mark
        if "random" in sys.modules:
            sys.modules["random"].seed()  # otherwise user functions would get the same numbers in all clones
        self._state = self._state._replace(variables=self._state.variables | {MARK_VARIABLE: mark})
        if not bind_to(self._parent):
            exit_worker(0)

    def _preload_while_idle(self) -> None:
        """Preloads modules that the coming job will need, until a message from the parent arrives."""
        poll = select.poll()
        poll.register(self._control, select.POLLIN)
        for name in (*EVERY_JOB, *BY_PYARROW):
            if poll.poll(_PAUSE_MS):
                return
            self._load(name)

    def _serve_job(self, attach: Attach) -> None:
        """Connects to a job's coordinator and runs its attempts until the connection ends.

        Exits the process if it is unfit for this job, or if the job leaves it unfit for reuse. The parent then starts a
        new one.
        """
        from mrcore.executors.attempt_runner import Runner  # imported lazily to keep answers to questions fast
        from mrcore.executors.worker_client import WorkerClient

        if not gc.isenabled():
            gc.freeze()
            gc.enable()
        if attach.cwd:
            os.chdir(attach.cwd)
        if attach.has_functions and NumPy.is_missing:
            exit_worker(0)  # pyarrow was loaded without NumPy, which user functions need
        NumPy.is_wanted = attach.has_functions
        self._log.direct(attach.log)
        quota = None if attach.disk is None else DiskQuota(*attach.disk)
        runner = Runner(
            self._page,
            attach.files,
            quota,
            attach.disk_slot,
            self._modules,
            is_apart=attach.is_apart,
            trace=attach.trace,
        )
        try:
            peer = connect(attach.folder)
        except FileNotFoundError, ConnectionRefusedError:  # the job is over already
            self._log.direct(b"")
            return
        with peer:
            self._session = peer.fileno()
            WorkerClient(peer, attach, runner, self._log).serve()
        self._session = -1
        if runner.has_user_code and self._modules.are_loaded():
            exit_worker(0)
        runner.forget()
        # Object store threads do not count, because they exit when idle.
        threads = [thread for thread in threading.enumerate() if thread.name != "mrcore-store"]
        if end_children() or len(threads) > 1 or (runner.has_user_code and self._state != process_state()):
            # User functions left processes, threads or changed settings: the next job needs a clean process.
            exit_worker(0)
        self._log.direct(b"")

    def _note_fork(self) -> None:
        """Records, just before a fork, whether the main thread is the one that forks."""
        self._forks_in_main_thread = threading.get_ident() == threading.main_thread().ident

    def _detach(self) -> None:
        """Runs in a child that a user function forked, and detaches it from the worker's files and sockets.

        If the worker is killed, its parent finds the child and kills it. A child of the worker's main thread also gets
        a parent-death signal, which acts sooner. Other children do not, because that signal fires when the forking
        thread or process exits, which may happen before the worker does.
        """
        if self._forks_in_main_thread and os.getppid() == self._pid:
            die_with_parent()
        faulthandler.disable()
        if signal.getsignal(signal.SIGCONT) is signal.SIG_DFL:  # Python does not see the handler of end_with_parent()
            signal.signal(signal.SIGCONT, signal.SIG_DFL)
        null_fd = os.open(os.devnull, os.O_RDWR)
        for fd in self._our_files():
            os.dup2(null_fd, fd, inheritable=False)
        os.close(null_fd)

    def _our_files(self) -> set[int]:
        """Returns the descriptors of the worker's sockets and open output files."""
        fds = {fd for fd in (self._control.fileno(), self._session) if fd >= 0}
        with contextlib.suppress(OSError):  # the system does not list open files
            fds |= {fd for fd, target in resources.open_files().items() if _is_output(target)}
        return fds


def _is_output(path: str) -> bool:
    """Whether a path is named like a finished or temporary task output."""
    return kind_of_file(os.fsencode(os.path.basename(path))) in (FileKind.FINAL, FileKind.PASSING)


def _is_ours(handler: object) -> bool:
    """Whether a signal handler was installed by mrcore."""
    from mrcore.executors.worker_client import WorkerClient

    return handler is noop_signal_handler or isinstance(getattr(handler, "__self__", None), WorkerClient)


def _map_page(fd: int) -> RecordPage:
    """Maps and returns the shared memory that shows the parent the current input record, and closes ``fd``."""
    page = RecordPage(mmap.mmap(fd, RECORD_PAGE_BYTES))
    os.close(fd)
    return page


def main() -> None:
    """Runs a spawned worker process."""
    control, page_fd, parent, has_stream = (int(word) for word in sys.argv[1:5])
    run(control, page_fd, parent, has_stream=bool(has_stream))


def run(control: int, page_fd: int, parent: int, *, has_stream: bool) -> None:
    """Sets up the worker process, and serves the parent until it closes the socket pair.

    Args:
        control: the descriptor of the worker's end of the socket pair.
        page_fd: the descriptor of the shared record page, or -1.
        parent: the parent's process id.
        has_stream: whether standard input is the input of a job.
    """
    gc.disable()  # until the first job: imported objects stay alive, so scanning them is wasted work
    ignore_termination_signals()
    if not bind_to(parent):
        return
    os.set_inheritable(control, False)
    if has_stream:
        standard_input.put_aside()
    faulthandler.enable()
    page = _map_page(page_fd) if page_fd >= 0 else None
    with contextlib.suppress(BrokenPipeError, ConnectionResetError), socket.socket(fileno=control) as peer:
        Worker(peer, page).serve()
    end_children()


if __name__ == "__main__":
    main()

"""The worker process: it works for one job after the other, as its parent tells it.

:mod:`mrcore.executors.worker_process` starts it as ``python -m mrcore.executors.worker CONTROL PAGE PARENT STREAM``.
The arguments are descriptors of the socket pair with the parent and of a shared page, the parent's process id, and
whether the process's standard input is a job's stream. :mod:`mrcore.executors.program_fork` calls :func:`run` instead.

The process ends with its parent, of whose end it learns by the end of file on the socket pair and by a signal from the
kernel. Everything that users' functions have started here ends with it, so that no process is left behind. It takes no
notice of Ctrl-C and of requests to end, because the coordinator handles them.

Programs that users' functions start are not affected by any of this: they inherit no descriptor of ours, and signals
work there as in any program.

Subprocesses of users' functions must behave as in a script, and end with the job:

- Standard input is /dev/null, or they could consume the job's input.
- Workers and the command are subreapers; as a library, mrcore finds orphans by a variable of their environment. Process
  groups would lose daemons, cgroups need privileges, and a guard would cost a process for each worker.
- The parent-death signal is SIGCONT, handled in C. SIGKILL allows no cleanup, and other signals do not wake a stopped
  worker.

Because a worker adopts orphans, ``os.wait()`` in a function can return a process that the function did not start.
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
from mrcore.engine.interruption import INTERRUPT, take_no_notice
from mrcore.engine.record_page import RECORD_PAGE_BYTES, RecordPage
from mrcore.executors.attach import FREE, Attach, decode_attach
from mrcore.executors.forked import SignalsGivenBack
from mrcore.executors.job_modules import BY_PYARROW, EVERY_JOB, PYARROW, load_module, warm_up
from mrcore.executors.process_state import process_state
from mrcore.executors.questions import CLONES_MAX, MARK, answer, decode_question, encode_clones
from mrcore.executors.task_log import TaskLog
from mrcore.executors.user_modules import UserModules
from mrcore.executors.worker_process import MARK_VARIABLE
from mrcore.executors.worker_shutdown import depart
from mrcore.executors.worker_startup import bind_to, take_no_requests
from mrcore.formats.arrow.arrow_library import NumPy
from mrcore.kernels.system.process import clone, die_with_parent, end_children, mark_process
from mrcore.net.unix_socket import connect, receive_with_descriptors
from mrcore.storage.inputs import standard_input
from mrcore.storage.intermediate.budget import DiskQuota
from mrcore.wire.frames import FrameDecoder, encode_frame

_PAUSE_MS = 2  # within which the next question comes, if there is one


class Worker:
    """Serves the parent in this process, one job at a time.

    Args:
        control: our end of the socket pair.
        page: the shared page, or None.
    """

    def __init__(self, control: socket.socket, page: RecordPage | None) -> None:
        self._control = control
        self._page = page
        self._parent = os.getppid()
        self._passed: list[int] = []  # descriptors that came with a question
        self._log = TaskLog()
        self._log.take_streams()
        self._session = -1
        self._modules = UserModules()
        self._state = process_state()
        self._pid = os.getpid()
        self._forks_in_main_thread = False
        SignalsGivenBack(_is_ours, (INTERRUPT,))
        os.register_at_fork(before=self._note_fork, after_in_child=self._detach)

    def serve(self) -> None:
        """Works for jobs until the parent closes its end of the socket pair."""
        frames = FrameDecoder()
        while data := self._receive():
            for payload in frames.feed(data):
                if not payload.startswith(MARK):
                    self._work_for(decode_attach(payload))
                    self._control.sendall(FREE)
                elif not self._answer(payload):
                    frames = FrameDecoder()  # what else was received is not for this process
                    break

    def _receive(self) -> bytes:
        data, fds = receive_with_descriptors(self._control, 1 << 16, 2 * CLONES_MAX)
        self._passed += fds
        return data

    def _answer(self, payload: bytes) -> bool:
        """Answers a question. Before that, it makes the clones that are wanted. Returns False in a clone."""
        question = decode_question(payload)
        if question.main_module:
            self._hand_over(question.main_module)
        passed = self._passed
        self._passed = []
        for name in (PYARROW,) if question.is_asked else question.modules:
            self._load(name)
        lines = list(zip(question.clones, passed[::2], passed[1::2], strict=True))
        if not self._modules.is_prepared:  # else users' functions have run here
            if lines or question.modules:
                warm_up()
            gc.freeze()
            for mark, control, page in lines:
                try:
                    pid = clone()
                except OSError:  # the parent starts other processes when it needs them
                    break
                if not pid:
                    for fd in passed:
                        if fd not in (control, page):
                            os.close(fd)
                    self._become_clone(mark, control, page)
                    return False
                self._control.sendall(encode_frame(encode_clones([pid])))  # at once, so that none is unknown
        for fd in passed:
            os.close(fd)
        self._control.sendall(encode_frame(encode_clones([])))
        if question.is_asked:
            self._control.sendall(encode_frame(answer(question)))
            self._load_more()
        return True

    def _hand_over(self, name: str) -> None:
        """Leaves this process and its connection to a module. It does not return."""
        module = importlib.import_module(name)
        sys.modules["__main__"] = module  # this is no job's worker any more, so users' functions may start jobs
        gc.freeze()
        gc.enable()
        self._control.sendall(FREE)
        module.serve(self._control)
        depart(0)

    def _load(self, name: str) -> None:
        if name == PYARROW:
            NumPy.is_wanted = self._modules.is_prepared
        load_module(name)

    def _become_clone(self, mark: str, control: int, page: int) -> None:
        """Takes up the line with the parent that was made for this process, and leaves that of its clone."""
        self._control.close()
        self._control = socket.socket(fileno=control)
        self._page = _map_page(page)
        self._pid = os.getpid()
        mark_process(f"{MARK_VARIABLE}={mark}".encode())
        os.environ[MARK_VARIABLE] = mark
        if "random" in sys.modules:
            sys.modules["random"].seed()  # else users' functions would draw the same numbers in all clones
        self._state = self._state._replace(variables=self._state.variables | {MARK_VARIABLE: mark})
        if not bind_to(self._parent):
            depart(0)

    def _load_more(self) -> None:
        """Loads what the job will need, until the parent says something."""
        poll = select.poll()
        poll.register(self._control, select.POLLIN)
        for name in (*EVERY_JOB, *BY_PYARROW):
            if poll.poll(_PAUSE_MS):
                return
            self._load(name)

    def _work_for(self, attach: Attach) -> None:
        from mrcore.executors.attempt_runner import Runner  # not to answer a question, which has to be quick
        from mrcore.executors.worker_client import WorkerClient

        if not gc.isenabled():
            gc.freeze()
            gc.enable()
        if attach.cwd:
            os.chdir(attach.cwd)
        if self._modules.are_edited():
            depart(0)  # a module was edited since it was loaded: a new process loads the new one
        if attach.has_functions and self._modules.has_job_file():
            depart(0)  # a new process runs the file again, which may read other settings by now
        if attach.has_functions and NumPy.is_missing:
            depart(0)  # a new process loads pyarrow as users' functions need it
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
        except (FileNotFoundError, ConnectionRefusedError):  # the job is over already
            self._log.direct(b"")
            return
        with peer:
            self._session = peer.fileno()
            WorkerClient(peer, attach, runner, self._log).serve()
        self._session = -1
        runner.forget()
        threads = [thread for thread in threading.enumerate() if thread.name != "mrcore-store"]  # which end when idle
        if end_children() or len(threads) > 1 or (runner.has_user_code and self._state != process_state()):
            depart(0)  # users' functions left something behind: the next job gets a clean process
        self._log.direct(b"")

    def _note_fork(self) -> None:
        self._forks_in_main_thread = threading.get_ident() == threading.main_thread().ident

    def _detach(self) -> None:
        """Detaches a process that a user's function forked from our files and sockets; runs in that process.

        If this worker is killed, its parent finds the forked process and ends it. Where the worker's main thread forked
        it, the kernel ends it sooner. Elsewhere the kernel is not asked to, because it would end the process with the
        thread or process that forked it, which may end before the worker.
        """
        if self._forks_in_main_thread and os.getppid() == self._pid:
            die_with_parent()
        faulthandler.disable()
        if signal.getsignal(signal.SIGCONT) is signal.SIG_DFL:  # Python does not see the handler of end_with_parent()
            signal.signal(signal.SIGCONT, signal.SIG_DFL)
        nothing = os.open(os.devnull, os.O_RDWR)
        for fd in self._our_files():
            os.dup2(nothing, fd, inheritable=False)
        os.close(nothing)

    def _our_files(self) -> set[int]:
        found = {fd for fd in (self._control.fileno(), self._session) if fd >= 0}
        with contextlib.suppress(OSError):  # the system does not list open files
            found |= {fd for fd, target in resources.open_files().items() if _is_output(target)}
        return found


def _is_output(path: str) -> bool:
    return kind_of_file(os.fsencode(os.path.basename(path))) in (FileKind.FINAL, FileKind.PASSING)


def _is_ours(handler: object) -> bool:
    from mrcore.executors.worker_client import WorkerClient

    return handler is take_no_notice or isinstance(getattr(handler, "__self__", None), WorkerClient)


def _map_page(fd: int) -> RecordPage:
    page = RecordPage(mmap.mmap(fd, RECORD_PAGE_BYTES))
    os.close(fd)
    return page


def main() -> None:
    """Runs a spawned worker process."""
    control, page_fd, parent, has_stream = (int(word) for word in sys.argv[1:5])
    run(control, page_fd, parent, has_stream=bool(has_stream))


def run(control: int, page_fd: int, parent: int, *, has_stream: bool) -> None:
    """Serves the parent until it closes the socket pair. The module's documentation describes the arguments."""
    gc.disable()  # until a job comes: what is loaded stays, so there is no need to look at it again and again
    take_no_requests()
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

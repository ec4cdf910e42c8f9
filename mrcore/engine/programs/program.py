"""Runs an external program: feeds its input, reads its output, and finally kills it and all its descendants.

The command is not passed to a shell. The program stays in its worker's process group, so killing that group kills the
program too. Descendants are identified by an environment variable, even after they have left the group.

A single thread polls all three pipes, so it cannot deadlock, and the GIL is never handed between threads.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import select
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Self

from mrcore import resources
from mrcore.base.config import show_size
from mrcore.base.shell import quote_command
from mrcore.base.tuples import NamedTuple
from mrcore.engine.programs.pipe_lines import BUFFER_BYTES, LineTooLong, PipeLines
from mrcore.engine.programs.program_log import ProgramLog
from mrcore.errors import BudgetError, UserCodeError, reason, shown

LOG_BYTES_MAX = 64 << 20
"""A program fails if it writes more than this to standard error, not counting counter and status lines."""
CHILDREN_GRACE_S = 2.0
"""How long a program's children may keep running after it has exited, as those of ``tee >(...)`` do."""
_WORKER_MARK = b"MRCORE_WORKER"  # lets the parent of a killed worker find the processes that the worker started
_PROGRAM_MARK = "MRCORE_PROGRAM"
_POLL_INTERVAL_S = 0.1  # interval between checks of a silent program
_KILLS_MAX = 1000  # maximum rounds of killing descendants, a millisecond apart
_COMMAND_CHARS_MAX = 300  # characters of the command shown in an error message


class Remedies(NamedTuple):
    """The advice for each kind of failure, worded for the command or method that runs the program."""

    missing: str
    silent: str
    flood: str
    status: str = ""


class Command(NamedTuple):
    """A command to run, and its limits.

    Attributes:
        role: the name of the program in errors, such as ``the mapper``.
        executable: the program's path, or None to look up the first word in ``PATH``.
        variables: added to this process's environment, from which mrcore's own variables are removed.
        timeout_s: how long the program may go without reading or writing; 0 for no limit.
        log_bytes_max: the limit on standard error, or None for no limit.
        checks_status: whether a non-zero exit status is a failure. Death by a signal always is.
    """

    role: str
    words: Sequence[bytes]
    remedies: Remedies
    line_bytes_max: int
    executable: bytes | None = None
    folder: bytes | None = None
    variables: Mapping[bytes, bytes] | None = None
    timeout_s: float = 0.0
    log_bytes_max: int | None = LOG_BYTES_MAX
    checks_status: bool = True
    cr_ends_line: bool = False


class Program:
    """A program that runs during a ``with`` statement. Afterwards, none of its processes is left.

    The caller iterates over :meth:`feed` for each piece of input, and then over :meth:`finish`. Both yield whole lines
    of output, as views that are valid until the next one is requested. Both raise ``UserCodeError`` if the program
    fails, with the end of its log as the traceback, and ``BudgetError`` if it writes a line that is too long.

    Args:
        task: describes the task in errors, such as ``map task 3 of a.txt``.
        tick: called several times per second; it may raise to stop the program.

    Attributes:
        closed_input_early: whether the program closed its input early, so that the remaining input was dropped.
    """

    def __init__(self, command: Command, log: ProgramLog, task: str, tick: Callable[[], None]) -> None:
        self.closed_input_early = False
        self._command = command
        self._log = log
        self._task = task
        self._tick = tick
        self._mark = os.urandom(12).hex()
        self._poll = select.poll()
        self._fds: list[int] = []  # all open descriptors
        self._input_fd = -1
        self._process: subprocess.Popen[bytes] | None = None
        self._silent_s = 0.0  # time spent waiting since the program last read or wrote
        self._next_check_at = 0.0
        self._exited_at: float | None = None
        self._is_finished = False  # set once no process of the program remains
        self._output: PipeLines
        self._errors: PipeLines

    def __enter__(self) -> Self:
        try:
            self._start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        if not self._is_finished:
            self._kill_all()
        while self._fds:
            os.close(self._fds.pop())
        self._log.close()

    def feed(self, text: bytes | bytearray | memoryview) -> Iterator[memoryview]:
        """Writes all of ``text`` to the program, and yields the lines that the program outputs in the meantime."""
        rest = memoryview(text)
        while rest and self._input_fd >= 0:
            try:
                rest = rest[os.write(self._input_fd, rest) :]
                self._silent_s = 0.0
            except BlockingIOError:
                pass
            except BrokenPipeError:
                self._close_input()
                self.closed_input_early = True
                yield from self._run_to_end()  # so that a failure is known before the rest of the input is read
                return
            yield from self._read(may_wait=bool(rest))

    def finish(self) -> Iterator[memoryview]:
        """Ends the input, and yields the rest of the output."""
        if self._input_fd >= 0:
            self._close_input()
            yield from self._run_to_end()

    # ---- starting

    def _start(self) -> None:
        """Creates the three pipes, starts the process, and registers the pipes for polling."""
        command = self._command
        inherited = {name: value for name, value in os.environb.items() if _is_inherited_variable(name)}
        variables = {b"PYTHONHASHSEED": b"0", **inherited, **(command.variables or {})}
        variables[_PROGRAM_MARK.encode()] = self._mark.encode()
        stdin, self._input_fd = self._pipe()
        output_fd, stdout = self._pipe()
        errors_fd, stderr = self._pipe()
        self._output = PipeLines(output_fd, command.line_bytes_max, cuts_lines=False, cr_ends_line=command.cr_ends_line)
        self._errors = PipeLines(errors_fd, 0, cuts_lines=True, cr_ends_line=True)

        def start(words: Sequence[bytes], executable: bytes) -> None:
            self._process = subprocess.Popen(
                words,
                executable=executable,
                stdin=stdin,
                stdout=stdout,
                stderr=stderr,
                cwd=command.folder,
                env=variables,
            )

        path = command.executable or find_program(command.words[0])
        if path is None:
            raise self._failure("cannot be started", "no such program", command.remedies.missing)
        try:
            try:
                start(command.words, path)
            except OSError as error:
                if error.errno != errno.ENOEXEC or b"\0" in _first_line(path):
                    raise
                start([b"/bin/sh", path, *command.words[1:]], b"/bin/sh")  # a script without #!, as execvp(3) runs it
        except OSError as error:
            raise self._failure("cannot be started", *self._why_not_started(path, error)) from None
        for fd in (stdin, stdout, stderr):
            self._close(fd)
        os.set_blocking(self._input_fd, False)
        self._poll.register(self._input_fd, select.POLLOUT)
        self._poll.register(output_fd, select.POLLIN)
        self._poll.register(errors_fd, select.POLLIN)

    def _pipe(self) -> tuple[int, int]:
        """Creates a pipe with an enlarged buffer, and returns its read and write descriptors."""
        ends = os.pipe()
        self._fds += ends
        with contextlib.suppress(OSError):  # at the per-user limit on pipe memory, keep the default size
            fcntl.fcntl(ends[0], fcntl.F_SETPIPE_SZ, BUFFER_BYTES)
        return ends

    def _why_not_started(self, path: bytes, error: OSError) -> tuple[str, str]:
        """Returns the cause and the remedy for a program that could not be executed."""
        first_line = _first_line(path)
        if error.errno == errno.ENOENT and first_line.startswith(b"#!"):
            if first_line.endswith(b"\r"):
                return "its lines end in CR LF", "convert the script with dos2unix"
            return f"its interpreter is missing: {shown(first_line)}", "correct its first line"
        if error.errno == errno.EACCES and os.path.isfile(path):
            return reason(error), "make it executable with chmod +x, or write its interpreter before it"
        return reason(error), self._command.remedies.missing

    # ---- running

    def _run_to_end(self) -> Iterator[memoryview]:
        """Yields the remaining output, waits for the program and its descendants to exit, and checks its status."""
        while not (self._output.is_at_end and self._errors.is_at_end):
            yield from self._read(may_wait=True)
        pause_s = 0.0002  # a process exits shortly after its descriptors close
        while not self._has_exited() or self._descendants():
            time.sleep(pause_s)
            self._silent_s += pause_s
            pause_s = min(2 * pause_s, _POLL_INTERVAL_S)
            self._check_limits()
        self._is_finished = True
        self._check_status()

    def _read(self, *, may_wait: bool) -> Iterator[memoryview]:
        """Polls the pipes once, logs standard error, and yields any output lines.

        With ``may_wait``, it blocks for up to one poll interval until there is output or the input is writable.
        """
        events = self._poll.poll(1000 * _POLL_INTERVAL_S if may_wait else 0)
        if may_wait and not events:
            self._silent_s += _POLL_INTERVAL_S  # not elapsed time, which also advances while a job is suspended
        for fd, _ in events:
            if fd == self._errors.fd:
                self._log.take(bytes(self._lines_of(self._errors)))
            elif fd == self._output.fd and (lines := self._lines_of(self._output)):
                yield lines
        self._check_limits()

    def _lines_of(self, pipe: PipeLines) -> memoryview:
        """Reads once from a pipe and returns its complete lines. This resets the inactivity timeout."""
        self._silent_s = 0.0
        try:
            lines = pipe.read()
        except LineTooLong:
            problem = f"{self._command.role} wrote a line of more than {show_size(self._command.line_bytes_max)}"
            raise BudgetError(
                f"{problem}: {self._place()}: end its lines with LF, or raise the memory budget"
            ) from None
        if pipe.is_at_end:
            self._poll.unregister(pipe.fd)
        return lines

    def _check_limits(self) -> None:
        """Reports progress, and raises if the program logged too much, timed out, or left children running."""
        command = self._command
        if command.log_bytes_max is not None and self._log.logged_bytes > command.log_bytes_max:
            problem = f"wrote more than {show_size(command.log_bytes_max)} to standard error"
            raise self._failure(problem, self._status(), command.remedies.flood)
        if (now := time.monotonic()) < self._next_check_at:
            return
        self._next_check_at = now + _POLL_INTERVAL_S / 2
        self._tick()
        self._log.report_status()
        if not self._has_exited():
            if 0 < command.timeout_s <= self._silent_s:
                problem = f"has neither read nor written for {command.timeout_s:g} s"
                raise self._failure(problem, self._status(), command.remedies.silent)
        elif self._exited_at is None:
            self._exited_at = now
        elif now - self._exited_at > CHILDREN_GRACE_S and (self._has_writers() or self._descendants()):
            self._check_status()
            raise self._failure(
                "left child processes behind",
                self._status(),
                "make the program wait for its child processes, or terminate them",
            )

    def _has_exited(self) -> bool:
        assert self._process is not None
        return self._process.poll() is not None

    def _has_writers(self) -> bool:
        """Whether any process still has the program's standard output or error open."""
        hung_up = [fd for fd, event in self._poll.poll(0) if event & select.POLLHUP]
        return any(not pipe.is_at_end and pipe.fd not in hung_up for pipe in (self._output, self._errors))

    def _descendants(self) -> list[int]:
        """Returns the ids of the processes that carry this program's marker in their environment."""
        # A worker adopts orphans, so it need not search all processes of the machine while it has no child.
        if _WORKER_MARK in os.environb and not resources.children(os.getpid()):
            return []
        return resources.processes_with(f"{_PROGRAM_MARK}={self._mark}")

    # ---- ending

    def _check_status(self) -> None:
        """Raises if the program was killed by a signal, or exited with a non-zero status that is being checked."""
        assert self._process is not None and self._process.returncode is not None
        status = self._process.returncode
        if status < 0 or (status and self._command.checks_status):
            problem = "died in the middle of a line" if self._output.has_partial_line else "failed"
            is_silent = status > 0 and not self._log.logged_bytes
            raise self._failure(problem, self._status(), self._command.remedies.status if is_silent else "")

    def _status(self) -> str:
        """Describes the exit status for an error message. A program that is still running is about to be killed."""
        assert self._process is not None
        status = self._process.poll()
        if status is None:
            return "it was killed"
        if status >= 0:
            return f"exit status {status}"
        return f"killed by signal {-status} ({signal.strsignal(-status)})"

    def _place(self) -> str:
        """Returns the truncated command line and the task, for an error message."""
        command = quote_command(self._command.words)
        return f"{command[:_COMMAND_CHARS_MAX]}{'...' if len(command) > _COMMAND_CHARS_MAX else ''}, {self._task}"

    def _failure(self, problem: str, status: str, remedy: str) -> UserCodeError:
        """Returns the error for a failed program, with the end of its standard error as the traceback."""
        if self._process is not None and self._errors.partial_line:
            self._log.take(self._errors.partial_line + b"\n")
        error = UserCodeError(
            ": ".join(filter(None, (f"{self._command.role} {problem}", self._place(), status, remedy)))
        )
        if lines := self._log.last_lines():
            error.user_traceback = "\n  ".join(
                [f"The last lines of the standard error of {self._command.role}:", *lines]
            )
        return error

    def _kill_all(self) -> None:
        """Kills the program, then its descendants, repeating because they may start new processes meanwhile."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
        for _ in range(_KILLS_MAX):
            if not (descendants := self._descendants()):
                return
            for pid in descendants:
                with contextlib.suppress(ProcessLookupError, PermissionError, ChildProcessError):
                    os.kill(pid, signal.SIGKILL)
                    os.waitpid(pid, 0)  # if this process has adopted it
            time.sleep(0.001)

    def _close_input(self) -> None:
        self._poll.unregister(self._input_fd)
        self._close(self._input_fd)
        self._input_fd = -1

    def _close(self, fd: int) -> None:
        self._fds.remove(fd)
        os.close(fd)


def find_program(name: bytes) -> bytes | None:
    """Returns a name with a slash as it is, and looks up any other in ``PATH``; None if it is not there."""
    if b"/" in name:
        return name
    paths = [os.path.abspath(os.path.join(os.fsencode(folder), name)) for folder in os.get_exec_path()]
    return next((path for path in paths if os.path.isfile(path) and os.access(path, os.X_OK)), None)


def _is_inherited_variable(name: bytes) -> bool:
    """Whether the program inherits an environment variable. Most ``MRCORE_`` ones are withheld.

    They may hold tokens and object store credentials.
    """
    return name == _WORKER_MARK or not name.startswith(b"MRCORE_")


def _first_line(path: bytes) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.readline(200).removesuffix(b"\n")
    except OSError:
        return b""

"""A running program: writes its input and reads its output in one thread, and ends it with all that it has started.

No shell sees the command. The program stays in the process group of its worker, so that whoever kills that group ends
it, too. Its descendants are found by a variable of their environment, even after they have left the group.

One thread polls all three pipes, so it cannot deadlock, and never hands over the GIL.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import select
import shlex
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Self

from mrcore import resources
from mrcore.base.config import show_size
from mrcore.base.tuples import NamedTuple
from mrcore.engine.programs.pipe_lines import BUFFER_BYTES, LineTooLong, PipeLines
from mrcore.engine.programs.program_log import ProgramLog
from mrcore.errors import BudgetError, UserCodeError, reason, shown

LOG_BYTES_MAX = 64 << 20
"""More than this on standard error, beside counters and statuses, is a flood."""
CHILDREN_GRACE_S = 2.0
"""For so long, the children of a program may go on after it has exited, as those of ``tee >(...)`` do."""
_WORKER_MARK = b"MRCORE_WORKER"  # by which the parent of a killed worker finds what that has started
_PROGRAM_MARK = "MRCORE_PROGRAM"
_LOOK_S = 0.1  # how often a silent program is looked at
_KILLS_MAX = 1000  # rounds, each of a millisecond
_COMMAND_CHARS_MAX = 300  # in a message


class Remedies(NamedTuple):
    """What the user can do about each kind of failure, in the words of the command or method that runs the program."""

    missing: str
    silent: str
    flood: str
    status: str = ""


class Command(NamedTuple):
    """What to run, and within which limits.

    Attributes:
        role: what errors call the program, such as ``the mapper``.
        executable: its path; None: the first word is looked up in ``PATH``.
        variables: are added to those of this process, from which mrcore's own are removed.
        timeout_s: for how long it may neither read nor write; 0: for ever.
        log_bytes_max: None: any amount of standard error is accepted.
        checks_status: an exit status other than 0 is a failure. Death by a signal always is.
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
        task: for errors, such as ``map task 3 of a.txt``.
        tick: is called several times a second, and may raise to stop the program.

    Attributes:
        has_left_input: it has closed its input while more was to come, which was dropped.
    """

    def __init__(self, command: Command, log: ProgramLog, task: str, tick: Callable[[], None]) -> None:
        self.has_left_input = False
        self._command = command
        self._log = log
        self._task = task
        self._tick = tick
        self._mark = os.urandom(12).hex()
        self._poll = select.poll()
        self._fds: list[int] = []  # all that are open
        self._input_fd = -1
        self._process: subprocess.Popen[bytes] | None = None
        self._silent_s = 0.0  # spent waiting since it last read or wrote
        self._next_look = 0.0
        self._exited_at: float | None = None
        self._is_finished = False  # it is known that no process is left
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
        """Writes all of a text to the program, and yields what it writes meanwhile."""
        rest = memoryview(text)
        while rest and self._input_fd >= 0:
            try:
                rest = rest[os.write(self._input_fd, rest) :]
                self._silent_s = 0.0
            except BlockingIOError:
                pass
            except BrokenPipeError:
                self._close_input()
                self.has_left_input = True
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
        command = self._command
        own = {name: value for name, value in os.environb.items() if _is_passed_on(name)}
        variables = {b"PYTHONHASHSEED": b"0", **own, **(command.variables or {})}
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
        ends = os.pipe()
        self._fds += ends
        with contextlib.suppress(OSError):  # the user's pipes have reached their limit; this one stays small
            fcntl.fcntl(ends[0], fcntl.F_SETPIPE_SZ, BUFFER_BYTES)
        return ends

    def _why_not_started(self, path: bytes, error: OSError) -> tuple[str, str]:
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
        while not (self._output.is_at_end and self._errors.is_at_end):
            yield from self._read(may_wait=True)
        pause_s = 0.0002  # a process ends a moment after its descriptors
        while not self._has_exited() or self._descendants():
            time.sleep(pause_s)
            self._silent_s += pause_s
            pause_s = min(2 * pause_s, _LOOK_S)
            self._look()
        self._is_finished = True
        self._check_status()

    def _read(self, *, may_wait: bool) -> Iterator[memoryview]:
        """Reads what there is. It waits until there is something, or room for input, but not for long."""
        events = self._poll.poll(1000 * _LOOK_S if may_wait else 0)
        if may_wait and not events:
            self._silent_s += _LOOK_S  # and not the time by the clock, which goes on while a job is suspended
        for fd, _ in events:
            if fd == self._errors.fd:
                self._log.take(bytes(self._lines_of(self._errors)))
            elif fd == self._output.fd and (lines := self._lines_of(self._output)):
                yield lines
        self._look()

    def _lines_of(self, pipe: PipeLines) -> memoryview:
        self._silent_s = 0.0
        try:
            lines = pipe.read()
        except LineTooLong:
            what = f"{self._command.role} wrote a line of more than {show_size(self._command.line_bytes_max)}"
            raise BudgetError(f"{what}: {self._place()}: end its lines with LF, or raise the memory budget") from None
        if pipe.is_at_end:
            self._poll.unregister(pipe.fd)
        return lines

    def _look(self) -> None:
        """Raises if the program has to be given up."""
        command = self._command
        if command.log_bytes_max is not None and self._log.logged_bytes > command.log_bytes_max:
            what = f"wrote more than {show_size(command.log_bytes_max)} to standard error"
            raise self._failure(what, self._status(), command.remedies.flood)
        if (now := time.monotonic()) < self._next_look:
            return
        self._next_look = now + _LOOK_S / 2
        self._tick()
        self._log.tell_status()
        if not self._has_exited():
            if 0 < command.timeout_s <= self._silent_s:
                what = f"has neither read nor written for {command.timeout_s:g} s"
                raise self._failure(what, self._status(), command.remedies.silent)
        elif self._exited_at is None:
            self._exited_at = now
        elif now - self._exited_at > CHILDREN_GRACE_S and (self._has_writers() or self._descendants()):
            self._check_status()
            raise self._failure("left child processes behind", self._status(), "let it wait for them, or end them")

    def _has_exited(self) -> bool:
        assert self._process is not None
        return self._process.poll() is not None

    def _has_writers(self) -> bool:
        """Whether any process still has the program's standard output or error."""
        hung_up = [fd for fd, event in self._poll.poll(0) if event & select.POLLHUP]
        return any(not pipe.is_at_end and pipe.fd not in hung_up for pipe in (self._output, self._errors))

    def _descendants(self) -> list[int]:
        # A worker adopts orphans, so it need not search all processes of the machine while it has no child.
        if _WORKER_MARK in os.environb and not resources.children(os.getpid()):
            return []
        return resources.processes_with(f"{_PROGRAM_MARK}={self._mark}")

    # ---- ending

    def _check_status(self) -> None:
        assert self._process is not None and self._process.returncode is not None
        status = self._process.returncode
        if status < 0 or (status and self._command.checks_status):
            what = "died in the middle of a line" if self._output.has_partial_line else "failed"
            is_silent = status > 0 and not self._log.logged_bytes
            raise self._failure(what, self._status(), self._command.remedies.status if is_silent else "")

    def _status(self) -> str:
        assert self._process is not None
        status = self._process.poll()
        if status is None:
            return "it was killed"
        if status >= 0:
            return f"exit status {status}"
        return f"killed by signal {-status} ({signal.strsignal(-status)})"

    def _place(self) -> str:
        command = shown(shlex.join(map(os.fsdecode, self._command.words)))
        return f"{command[:_COMMAND_CHARS_MAX]}{'...' if len(command) > _COMMAND_CHARS_MAX else ''}, {self._task}"

    def _failure(self, what: str, status: str, remedy: str) -> UserCodeError:
        if self._process is not None and self._errors.partial_line:
            self._log.take(self._errors.partial_line + b"\n")
        error = UserCodeError(": ".join(filter(None, (f"{self._command.role} {what}", self._place(), status, remedy))))
        if lines := self._log.last_lines():
            error.user_traceback = "\n  ".join(
                [f"The last lines of the standard error of {self._command.role}:", *lines]
            )
        return error

    def _kill_all(self) -> None:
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


def _is_passed_on(name: bytes) -> bool:
    """mrcore's other variables may hold tokens and the keys of stores."""
    return name == _WORKER_MARK or not name.startswith(b"MRCORE_")


def _first_line(path: bytes) -> bytes:
    try:
        with open(path, "rb") as file:
            return file.readline(200).removesuffix(b"\n")
    except OSError:
        return b""

"""Starts mrcore subprocesses: detached jobs that outlive the service, and short commands that serve a request."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import tempfile

from mrcore.kernels.system.process import memfd_create, pidfd_open
from mrcore.service.refusal import Refusal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

CONCURRENT_MAX = 2
WAITING_MAX = 30
"""The maximum number of short commands that run at once, and that wait to run."""
COMMAND_TIMEOUT_S = 300.0
_ERROR_BYTES = 4096
_POLL_S = 0.05  # where the system has no pidfds


def start_detached(
    arguments: Sequence[str], stdin_data: bytes, folder: str, on_exit: Callable[[int], None]
) -> subprocess.Popen[bytes]:
    """Starts Python in a new session, so that signals for the service do not reach it.

    Args:
        arguments: the interpreter's arguments.
        stdin_data: its standard input. Unlike its arguments, other users cannot read this.
        folder: its working directory.
        on_exit: called with its exit status, on the event loop.

    Raises:
        OSError: the system lacks the resources for a new process.
    """
    with open(memfd_create("order"), "w+b") as stdin_file:
        stdin_file.write(stdin_data)
        stdin_file.seek(0)
        return start_with_files(arguments, stdin_file.fileno(), subprocess.DEVNULL, folder, on_exit)


def start_with_files(
    arguments: Sequence[str], stdin_fd: int, log_fd: int, folder: str, on_exit: Callable[[int], None]
) -> subprocess.Popen[bytes]:
    """Starts Python in a new session with the given descriptors. Calls ``on_exit`` with its exit status."""
    process = subprocess.Popen(
        [sys.executable, "-P", *arguments],
        stdin=stdin_fd,
        stdout=log_fd,
        stderr=log_fd,
        cwd=folder if os.path.isdir(folder) else "/",
        start_new_session=True,
    )
    loop = asyncio.get_running_loop()
    pidfd = pidfd_open(process.pid)

    def reap() -> None:
        loop.remove_reader(pidfd)
        os.close(pidfd)
        on_exit(process.wait())

    def poll() -> None:
        if process.poll() is None:
            loop.call_later(_POLL_S, poll)
        else:
            on_exit(process.returncode)

    if pidfd < 0:
        loop.call_soon(poll)
    else:
        loop.add_reader(pidfd, reap)
    return process


class Commands:
    """Runs ``mrcore`` commands with limited concurrency, for responses that only the command can produce."""

    def __init__(self) -> None:
        self._semaphore = asyncio.Semaphore(CONCURRENT_MAX)
        self._pending_count = 0

    async def ask(
        self, *words: str, with_notes: bool = False, seconds: float = COMMAND_TIMEOUT_S, module: str = "mrcore"
    ) -> int:
        """Runs ``mrcore WORDS`` and returns the descriptor of a temporary file with its output. The caller closes it.

        Args:
            with_notes: whether to include standard error in the output.
            module: the module to run with these arguments.

        Raises:
            Refusal: the command failed or timed out; the detail is its error message.
        """
        if self._pending_count >= CONCURRENT_MAX + WAITING_MAX:  # includes requests whose client has disconnected
            raise Refusal(
                503,
                "unavailable",
                "the service is running too many commands for other requests: try again",
                {"Retry-After": "1"},
            )
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as stderr:
            self._pending_count += 1
            try:
                async with self._semaphore:
                    status = await _run(module, words, out.fileno(), (out if with_notes else stderr).fileno(), seconds)
            finally:
                self._pending_count -= 1
            if status:
                error_fd = (out if with_notes else stderr).fileno()
                error_tail = os.pread(error_fd, _ERROR_BYTES, max(0, os.fstat(error_fd).st_size - _ERROR_BYTES))
                line = error_tail.decode(errors="replace").strip().rpartition("\n")[2].removeprefix("mrcore: ")
                code = (409, "usage") if status == 2 else (502, "command_failed")
                raise Refusal(*code, line or f"'mrcore {words[0]}' exited with status {status}: try again")
            return os.dup(out.fileno())

    async def text(self, *words: str, seconds: float = COMMAND_TIMEOUT_S, module: str = "mrcore") -> bytes:
        """Returns the output of ``mrcore WORDS``, which must be small. Raises Refusal if the command fails."""
        with open(await self.ask(*words, seconds=seconds, module=module), "rb") as file:
            file.seek(0)
            return file.read()


async def _run(module: str, words: Sequence[str], stdout_fd: int, stderr_fd: int, seconds: float) -> int:
    """Runs a module with arguments, and returns its exit status. Kills it on timeout or cancellation."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-P",
        "-m",
        module,
        *words,
        stdin=subprocess.DEVNULL,
        stdout=stdout_fd,
        stderr=stderr_fd,
        # MRCORE_SERVER may point back to this service.
        env={name: value for name, value in os.environ.items() if name != "MRCORE_SERVER"},
    )
    try:
        async with asyncio.timeout(seconds):
            return await process.wait()
    except TimeoutError:
        raise Refusal(504, "too_slow", f"'mrcore {words[0]}' took more than {seconds:g} s: try again") from None
    finally:
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                process.send_signal(signal.SIGKILL)

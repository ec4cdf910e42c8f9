"""Starts processes of the command: for jobs, which outlive the service, and for answers, which it waits for."""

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

ASKED_MAX = 2
WAITING_MAX = 30
"""Commands that run for answers at a time, and that wait for their turn."""
ANSWER_S = 300.0
_ERROR_BYTES = 4096
_POLL_S = 0.05  # where the system has no pidfds


def start_apart(
    words: Sequence[str], given: bytes, folder: str, ended: Callable[[int], None]
) -> subprocess.Popen[bytes]:
    """Starts Python in a session of its own, so that no signal for the service reaches it.

    Args:
        words: for the interpreter.
        given: its standard input. Unlike its words, other users cannot read this.
        folder: where it runs.
        ended: gets its exit status, on the event loop.

    Raises:
        OSError: the system has no room for it.
    """
    with open(memfd_create("order"), "w+b") as order:
        order.write(given)
        order.seek(0)
        return start_with_files(words, order.fileno(), subprocess.DEVNULL, folder, ended)


def start_with_files(
    words: Sequence[str], given: int, log: int, folder: str, ended: Callable[[int], None]
) -> subprocess.Popen[bytes]:
    """Does the same with descriptors for its standard input, and for all that it prints."""
    process = subprocess.Popen(
        [sys.executable, "-P", *words],
        stdin=given,
        stdout=log,
        stderr=log,
        cwd=folder if os.path.isdir(folder) else "/",
        start_new_session=True,
    )
    loop = asyncio.get_running_loop()
    watch = pidfd_open(process.pid)

    def reap() -> None:
        loop.remove_reader(watch)
        os.close(watch)
        ended(process.wait())

    def poll() -> None:
        if process.poll() is None:
            loop.call_later(_POLL_S, poll)
        else:
            ended(process.returncode)

    if watch < 0:
        loop.call_soon(poll)
    else:
        loop.add_reader(watch, reap)
    return process


class Commands:
    """Asks the command what only it knows how to say."""

    def __init__(self) -> None:
        self._turns = asyncio.Semaphore(ASKED_MAX)
        self._asked = 0

    async def ask(self, *words: str, with_notes: bool = False, seconds: float = ANSWER_S) -> int:
        """Runs ``mrcore WORDS``; returns a file without a name that has what it printed. The caller closes it.

        Args:
            with_notes: whether its standard error belongs to that.

        Raises:
            Refusal: it has failed, or taken too long; the detail is its error.
        """
        if self._asked >= ASKED_MAX + WAITING_MAX:  # a request stays here when its caller has gone
            raise Refusal(503, "unavailable", "the service has too many such requests: try again", {"Retry-After": "1"})
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as notes:
            self._asked += 1
            try:
                async with self._turns:
                    status = await _run(words, out.fileno(), (out if with_notes else notes).fileno(), seconds)
            finally:
                self._asked -= 1
            if status:
                said = (out if with_notes else notes).fileno()
                end = os.pread(said, _ERROR_BYTES, max(0, os.fstat(said).st_size - _ERROR_BYTES))
                line = end.decode(errors="replace").strip().rpartition("\n")[2].removeprefix("mrcore: ")
                code = (409, "usage") if status == 2 else (502, "command_failed")
                raise Refusal(*code, line or f"'mrcore {words[0]}' exited with status {status}: try again")
            return os.dup(out.fileno())

    async def text(self, *words: str, seconds: float = ANSWER_S) -> bytes:
        """Returns what ``mrcore WORDS`` prints, which must be little. Raises what :meth:`ask` does."""
        with open(await self.ask(*words, seconds=seconds), "rb") as file:
            file.seek(0)
            return file.read()


async def _run(words: Sequence[str], out: int, notes: int, seconds: float) -> int:
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-P",
        "-m",
        "mrcore",
        *words,
        stdin=subprocess.DEVNULL,
        stdout=out,
        stderr=notes,
        env={name: value for name, value in os.environ.items() if name != "MRCORE_SERVER"},  # which may be this one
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

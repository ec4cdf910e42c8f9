"""A process that has loaded what a worker of a stream needs, and makes workers of itself.

To start an interpreter and load the engine takes far longer than to make a clone. So a stream that has lost a worker
goes on within milliseconds.
"""

from __future__ import annotations

import contextlib
import select
import time

from mrcore.errors import WorkerLostError
from mrcore.executors.worker_process import WorkerChannel, WorkerProcess, start_error
from mrcore.streaming.runner.worker_messages import Clone, decode_message, encode_payload
from mrcore.wire.frames import FrameDecoder

MODULE = "mrcore.streaming.runner.worker_main"
STARTS_MAX, START_S = 3, 30.0
"""How many times the process may end before it has made a clone, and how long the first start may take.
Each further one gets twice as long."""
_EXIT_S = 2.0  # from the end of its connection to its own


class WorkerTemplate:
    """The process. The thread that makes it must outlive it and its clones."""

    def __init__(self) -> None:
        self._process = _start()

    def make(self) -> WorkerProcess:
        """Returns a new worker.

        Raises:
            MrcoreError: the system has no room for it, or it ends at once, or does not start.
        """
        for start in range(STARTS_MAX):
            try:
                channel = WorkerChannel()
            except OSError as error:
                raise start_error(error) from error
            self._process.ask(encode_payload(Clone(channel.mark)), [channel])
            patience_s = START_S * 2**start
            pid = self._hear(patience_s)
            if pid:
                return WorkerProcess(clone=(channel, pid))
            how = self._end(channel)
            self._process = _start()
        if pid is None:
            how = "check the machine's load, and the file system with Python's packages"
            raise WorkerLostError(f"worker processes did not start within {patience_s:g} s: {how}")
        raise WorkerLostError(f"worker processes exit during start-up: {how}")

    def _hear(self, patience_s: float) -> int | None:
        """Returns the process id of a clone; 0: the process has ended; None: it is still silent."""
        poll, frames = select.poll(), FrameDecoder()
        poll.register(self._process.control, select.POLLIN)
        while poll.poll(int(1000 * patience_s)):
            with contextlib.suppress(BlockingIOError):
                try:
                    data = self._process.control.recv(1 << 16)
                except ConnectionError:
                    data = b""
                if not data:
                    self._await_exit()
                    return 0
                for payload in frames.feed(data):
                    return int(decode_message(payload))
        return None

    def _await_exit(self) -> None:
        """Lets a process that is ending do so, because a kill would hide the cause."""
        give_up = time.monotonic() + _EXIT_S
        while self._process.is_alive() and time.monotonic() < give_up:
            time.sleep(0.005)

    def _end(self, channel: WorkerChannel) -> str:
        """Ends the process, and a clone that it had no time to tell of. Returns how it has ended."""
        self._process.kill()
        self._process.kill_clone(channel)
        channel.close()
        how = self._process.how_it_ended()
        self._process.close()
        return how

    def close(self) -> None:
        """Ends the process, but not its clones."""
        self._process.close()


def _start() -> WorkerProcess:
    try:
        return WorkerProcess(MODULE)
    except OSError as error:
        raise start_error(error) from error

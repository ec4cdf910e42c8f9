"""A process that has loaded what a worker of a stream needs, and makes workers of itself.

To start an interpreter and load the engine takes far longer than to make a clone. So a stream that has lost a worker
goes on within milliseconds.
"""

from __future__ import annotations

import contextlib
import select

from mrcore.errors import WorkerLostError
from mrcore.executors.worker_process import WorkerChannel, WorkerProcess, start_error
from mrcore.streaming.runner.worker_messages import Clone, decode_message, encode_payload
from mrcore.wire.frames import FrameDecoder

MODULE = "mrcore.streaming.runner.worker_main"
STARTS_MAX, START_S = 3, 30.0
"""How many times the process may end before it has made a clone, and how long that may take."""


class WorkerTemplate:
    """The process. The thread that makes it must outlive it and its clones."""

    def __init__(self) -> None:
        self._process = _start()

    def make(self) -> WorkerProcess:
        """Returns a new worker.

        Raises:
            MrcoreError: the system has no room for it, or it ends at once.
        """
        for _ in range(STARTS_MAX):
            try:
                channel = WorkerChannel()
            except OSError as error:
                raise start_error(error) from error
            self._process.ask(encode_payload(Clone(channel.mark)), [channel])
            pid = self._hear()
            if pid:
                return WorkerProcess(clone=(channel, pid))
            how = self._end(channel)
            self._process = _start()
        raise WorkerLostError(f"worker processes exit during start-up: {how}")

    def _hear(self) -> int:
        """Returns the process id of a clone; 0: there is none."""
        poll, frames = select.poll(), FrameDecoder()
        poll.register(self._process.control, select.POLLIN)
        while poll.poll(int(1000 * START_S)):
            with contextlib.suppress(BlockingIOError):
                try:
                    data = self._process.control.recv(1 << 16)
                except ConnectionError:
                    data = b""
                if not data:
                    return 0
                for payload in frames.feed(data):
                    return int(decode_message(payload))
        return 0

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

"""The driver's proxy on a Dask or Ray node, which starts the mrcore worker and relays its slot requests.

It runs on the event loop of one of the engine's processes, and never blocks. The driver calls it through the engine
(:meth:`mrcore.distributed.dask_ray.pool.ForeignPool.call`), so the driver need not be reachable. It runs no user code.
Arguments and results are plain bytes, strings and numbers, so that a driver of another version can still report the
mismatch.

If the driver cannot reach the node directly, its connections to the mrcore worker are tunnelled through here too.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

import msgspec

from mrcore.distributed.builds import own_build
from mrcore.distributed.dask_ray.attempt_log import Handover
from mrcore.distributed.dask_ray.node_agent import AgentPlan, Greeting
from mrcore.distributed.dask_ray.pool import KEEP_S, SILENCE_S, Secret
from mrcore.resources import available_memory

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

PIECE_BYTES = 16 << 20
"""The maximum number of bytes that one call relays."""
WAIT_S = 10.0
"""How long a call waits for data before it returns without any."""
ENDED = b"."
_LINGER_S = 0.005  # a partial piece is returned after this long without new bytes
_RECEIVE_BYTES = 1 << 20
_STOP_S = 8.0
_POLL_S = 0.5
_TASK_BYTES_MIN = 16 << 20


class NodeEnd:
    """Manages one job's mrcore worker on one node. The driver calls its methods by name through the engine.

    Args:
        tmp: the local directory in which the worker creates its working directory.
        forget: called after the worker has exited on its own, as it does when the driver is gone.
    """

    def __init__(self, tmp: bytes, forget: Callable[[], object] = lambda: None) -> None:
        self._tmp = tmp
        self._forget = forget
        self._process: subprocess.Popen[bytes] | None = None
        self._link: socket.socket
        self._host = ""
        self._folder = b""
        self._log = Path(os.devnull)
        self._last_poll: dict[int, asyncio.Task[bytes | None]] = {}  # the last call of wanted(), by its number
        self._exit_watcher: asyncio.Task[None] | None = None
        self._streams: dict[int, socket.socket] = {}

    async def build(self) -> bytes:
        """Returns this node's mrcore version, Python version and CPU architecture."""
        return own_build().encode()

    async def start(self, host: str, slots: int, memory_bytes: int, tokens: Secret, handover: Secret) -> bytes:
        """Starts the worker process, and returns its startup report as JSON: its name and ports, or an error.

        The worker takes half of the memory, because the tasks of Dask or Ray need some, too.

        Args:
            host, slots, memory_bytes: see :class:`mrcore.distributed.dask_ray.pool.Node`.
            tokens: the tokens with which the driver will authenticate.
            handover: a :class:`mrcore.distributed.dask_ray.attempt_log.Handover` or None, as JSON.
        """
        self._host = host
        free = available_memory()
        memory_bytes = max(min(memory_bytes or free, free) // 2, _TASK_BYTES_MIN * slots)
        self._link, child_end = socket.socketpair()
        with child_end:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "mrcore.distributed.dask_ray.node_agent", str(child_end.fileno())],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                pass_fds=[child_end.fileno()],
                start_new_session=True,  # a Ctrl-C in the engine's terminal must not reach it
            )
        self._link.setblocking(False)
        self._exit_watcher = asyncio.create_task(self._watch_for_exit(self._process))
        resumable = msgspec.json.decode(handover.encode(), type=Handover | None)
        plan = AgentPlan(os.fsdecode(self._tmp), host, slots, memory_bytes, str(tokens), SILENCE_S, KEEP_S, resumable)
        loop = asyncio.get_running_loop()
        await loop.sock_sendall(self._link, msgspec.json.encode(plan) + b"\n")
        greeting = b""
        while not greeting.endswith(b"\n") and (data := await _receive_with_timeout(self._link, WAIT_S)) != b"":
            greeting += data or b""
        if greeting:
            decoded_greeting = msgspec.json.decode(greeting, type=Greeting)
            self._folder = os.fsencode(decoded_greeting.folder)
            self._log = Path(decoded_greeting.log or os.devnull)
        return greeting

    async def finished(self, bytes_max: int = -1) -> bytes:
        """Returns the worker's log of finished attempts, up to ``bytes_max`` bytes if that is given."""
        with contextlib.suppress(FileNotFoundError), self._log.open("rb") as file:
            return await asyncio.to_thread(file.read, bytes_max)
        return b""

    async def wanted(self, number: int = 0) -> bytes:
        """Waits for the worker to request slots, and returns the names of the tasks to run, one per line.

        Returns empty bytes after :data:`WAIT_S`, and :data:`ENDED` if the worker has exited. A driver that lost a reply
        can repeat the call with the same ``number`` to get the same reply.
        """
        if number not in self._last_poll:
            self._last_poll = {number: asyncio.create_task(_receive_with_timeout(self._link, WAIT_S))}
        data = await asyncio.shield(self._last_poll[number])
        return ENDED if data == b"" else data or b""

    async def stop(self) -> bytes:
        """Stops the worker and its attempts, and deletes its files."""
        if self._exit_watcher is not None:
            self._exit_watcher.cancel()
        for stream in list(self._streams):
            await self.close_stream(stream)
        process = self._process
        self._process = None
        if process is None:
            return b""
        with contextlib.suppress(OSError):
            self._link.shutdown(socket.SHUT_RDWR)
        deadline = time.monotonic() + _STOP_S
        while process.poll() is None and time.monotonic() < deadline:
            await asyncio.sleep(0.02)
        if process.poll() is None:
            process.kill()
            process.wait()
        if self._folder:  # a killed process leaves its directory behind
            shutil.rmtree(os.path.dirname(self._folder), ignore_errors=True)
        await asyncio.gather(*self._last_poll.values(), return_exceptions=True)  # a pending poll still uses the socket
        self._last_poll = {}
        self._link.close()
        return b""

    async def _watch_for_exit(self, process: subprocess.Popen[bytes]) -> None:
        """Waits for the worker to exit on its own and cleans up, since there may be no driver to call :meth:`stop`."""
        while process.poll() is None:
            await asyncio.sleep(_POLL_S)
        self._exit_watcher = None
        await self.stop()
        self._forget()

    # ---- connections of the driver to the worker: see mrcore.distributed.dask_ray.tunnel ------------------

    async def open_stream(self, stream: int, port: int) -> bytes:
        """Connects to a port of the worker."""
        family = socket.AF_INET6 if ":" in self._host else socket.AF_INET
        link = socket.socket(family, socket.SOCK_STREAM)
        self._streams[stream] = link
        link.setblocking(False)
        await asyncio.get_running_loop().sock_connect(link, (self._host, port))
        return b""

    async def give(self, stream: int, data: bytes) -> bytes:
        """Sends bytes to the worker on a tunnelled connection."""
        await asyncio.get_running_loop().sock_sendall(self._streams[stream], data)
        return b""

    async def take(self, stream: int) -> bytes:
        """Reads from a tunnelled connection, and returns ``+`` followed by any data, or empty bytes at EOF."""
        link = self._streams[stream]
        data = bytearray(b"+")
        while len(data) < PIECE_BYTES and (
            piece := await _receive_with_timeout(link, WAIT_S if len(data) == 1 else _LINGER_S)
        ):
            data += piece
        return b"" if len(data) == 1 and piece == b"" else bytes(data)

    async def close_stream(self, stream: int) -> bytes:
        """Closes a tunnelled connection."""
        if (link := self._streams.pop(stream, None)) is not None:
            with contextlib.suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)
            link.close()
        return b""


async def _receive_with_timeout(link: socket.socket, wait_s: float) -> bytes | None:
    """Returns the next bytes from a socket, empty bytes at EOF, or None on timeout.

    The loop's ``sock_recv`` is not used, because it can lose bytes that arrive just as it is cancelled.
    """
    if (data := _receive_nowait(link)) is not None:
        return data
    loop = asyncio.get_running_loop()
    fd = link.fileno()
    readable = asyncio.Event()
    loop.add_reader(fd, readable.set)
    try:
        async with asyncio.timeout(wait_s):
            await readable.wait()
    except TimeoutError:
        return None
    finally:
        loop.remove_reader(fd)
    return _receive_nowait(link)


def _receive_nowait(link: socket.socket) -> bytes | None:
    """Returns the available bytes of a socket, empty bytes at EOF or on an error, or None if reading would block."""
    try:
        return link.recv(_RECEIVE_BYTES)
    except BlockingIOError:
        return None
    except OSError:  # the socket is closed, or the peer has exited
        return b""

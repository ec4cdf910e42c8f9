"""The driver's hand on a node of another engine: starts our worker there, and hears which tasks it wants.

It lives in a process of the engine, on the event loop of that process, and never blocks. The driver calls it through
the engine (:meth:`mrcore.distributed.dask_ray.pool.ForeignPool.call`), so nobody has to reach the driver. It runs no
code of users. Arguments and results are bytes, texts and numbers, so that a driver of another version can say what
differs.

If the driver cannot reach the node by itself, its connections to our worker go through here, too.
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
"""Most bytes that one call passes on."""
WAIT_S = 10.0
"""How long a call waits for something to pass on."""
ENDED = b"."
_MORE_S = 0.005  # without a byte, after which a piece is passed on as it is
_RECEIVE_BYTES = 1 << 20
_STOP_S = 8.0
_LOOK_S = 0.5
_TASK_BYTES_MIN = 16 << 20


class NodeEnd:
    """See the module. A job has one on each node.

    Args:
        tmp: a folder of this machine for the worker's own one.
        forget: called when the worker has ended by itself, as it does when the driver is gone.
    """

    def __init__(self, tmp: bytes, forget: Callable[[], object] = lambda: None) -> None:
        self._tmp = tmp
        self._forget = forget
        self._process: subprocess.Popen[bytes] | None = None
        self._link: socket.socket
        self._host = ""
        self._folder = b""
        self._log = Path(os.devnull)
        self._asking: dict[int, asyncio.Task[bytes | None]] = {}  # the last call of wanted(), by its number
        self._minding: asyncio.Task[None] | None = None
        self._streams: dict[int, socket.socket] = {}

    async def build(self) -> bytes:
        """Returns what this node runs tasks with."""
        return own_build().encode()

    async def start(self, host: str, slots: int, memory_bytes: int, tokens: Secret, handover: Secret) -> bytes:
        """Starts the worker, and returns its :class:`mrcore.distributed.dask_ray.node_agent.Greeting`.

        The worker takes half of the memory, because the engine's own tasks need some, too.

        Args:
            host, slots, memory_bytes: see :class:`mrcore.distributed.dask_ray.pool.Node`.
            tokens: with which the driver will connect.
            handover: a :class:`mrcore.distributed.dask_ray.attempt_log.Handover` or None, as JSON.
        """
        self._host = host
        free = available_memory()
        memory_bytes = max(min(memory_bytes or free, free) // 2, _TASK_BYTES_MIN * slots)
        self._link, there = socket.socketpair()
        with there:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", "mrcore.distributed.dask_ray.node_agent", str(there.fileno())],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                pass_fds=[there.fileno()],
                start_new_session=True,  # a Ctrl-C in the engine's terminal is not for it
            )
        self._link.setblocking(False)
        self._minding = asyncio.create_task(self._mind(self._process))
        resumable = msgspec.json.decode(handover.encode(), type=Handover | None)
        plan = AgentPlan(os.fsdecode(self._tmp), host, slots, memory_bytes, str(tokens), SILENCE_S, KEEP_S, resumable)
        loop = asyncio.get_running_loop()
        await loop.sock_sendall(self._link, msgspec.json.encode(plan) + b"\n")
        greeting = b""
        while not greeting.endswith(b"\n") and (data := await _received(self._link, WAIT_S)) != b"":
            greeting += data or b""
        if greeting:
            places = msgspec.json.decode(greeting, type=Greeting)
            self._folder = os.fsencode(places.folder)
            self._log = Path(places.log or os.devnull)
        return greeting

    async def finished(self, bytes_max: int = -1) -> bytes:
        """Returns the worker's log of finished attempts, or its beginning."""
        with contextlib.suppress(FileNotFoundError), self._log.open("rb") as file:
            return await asyncio.to_thread(file.read, bytes_max)
        return b""

    async def wanted(self, number: int = 0) -> bytes:
        """Returns names of tasks that the worker wants, each with an end of line; none after :data:`WAIT_S`.

        When the worker has ended, returns :data:`ENDED`. A driver that has missed the answer repeats the ``number``.
        """
        if number not in self._asking:
            self._asking = {number: asyncio.create_task(_received(self._link, WAIT_S))}
        data = await asyncio.shield(self._asking[number])
        return ENDED if data == b"" else data or b""

    async def stop(self) -> bytes:
        """Ends the worker with all its attempts and files."""
        if self._minding is not None:
            self._minding.cancel()
        for stream in list(self._streams):
            await self.close_stream(stream)
        process = self._process
        self._process = None
        if process is None:
            return b""
        with contextlib.suppress(OSError):
            self._link.shutdown(socket.SHUT_RDWR)
        until = time.monotonic() + _STOP_S
        while process.poll() is None and time.monotonic() < until:
            await asyncio.sleep(0.02)
        if process.poll() is None:
            process.kill()
            process.wait()
        if self._folder:  # it is there if the process was killed
            shutil.rmtree(os.path.dirname(self._folder), ignore_errors=True)
        await asyncio.gather(*self._asking.values(), return_exceptions=True)  # it still watches the socket
        self._asking = {}
        self._link.close()
        return b""

    async def _mind(self, process: subprocess.Popen[bytes]) -> None:
        """Cleans up after a worker that ends by itself, when there may be no driver to call :meth:`stop`."""
        while process.poll() is None:
            await asyncio.sleep(_LOOK_S)
        self._minding = None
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
        """Passes bytes to the worker."""
        await asyncio.get_running_loop().sock_sendall(self._streams[stream], data)
        return b""

    async def take(self, stream: int) -> bytes:
        """Returns bytes of the worker behind a ``+``; without it, the worker has closed the connection."""
        link = self._streams[stream]
        data = bytearray(b"+")
        while len(data) < PIECE_BYTES and (piece := await _received(link, WAIT_S if len(data) == 1 else _MORE_S)):
            data += piece
        return b"" if len(data) == 1 and piece == b"" else bytes(data)

    async def close_stream(self, stream: int) -> bytes:
        """Ends a connection."""
        if (link := self._streams.pop(stream, None)) is not None:
            with contextlib.suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)
            link.close()
        return b""


async def _received(link: socket.socket, wait_s: float) -> bytes | None:
    """Returns what has come, nothing at the end of the stream, or None if nothing comes in time.

    ``sock_recv`` of the loop would lose bytes if it was cancelled just when they came.
    """
    if (data := _taken(link)) is not None:
        return data
    loop = asyncio.get_running_loop()
    fd = link.fileno()
    has_come = asyncio.Event()
    loop.add_reader(fd, has_come.set)
    try:
        async with asyncio.timeout(wait_s):
            await has_come.wait()
    except TimeoutError:
        return None
    finally:
        loop.remove_reader(fd)
    return _taken(link)


def _taken(link: socket.socket) -> bytes | None:
    try:
        return link.recv(_RECEIVE_BYTES)
    except BlockingIOError:
        return None
    except OSError:  # it is closed, or the other side has ended
        return b""

"""Leads connections from this machine to a port of a worker, through calls of the engine.

For a driver that reaches the engine's address, but not its nodes: a laptop at home, for example. What goes through is
protected as on a network, because both ends of each connection prove who they are behind the tunnel.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools

from mrcore.distributed.dask_ray.node_end import PIECE_BYTES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.dask_ray.pool import ForeignPool


class Tunnel:
    """See the module. It lives on the event loop of the pool.

    Args:
        pool: the engine.
        node: has the worker.
    """

    def __init__(self, pool: ForeignPool, node: str) -> None:
        self._pool = pool
        self._node = node
        self._streams = itertools.count(1)
        self._servers: list[asyncio.Server] = []
        self._running: dict[asyncio.Task[None], None] = {}

    async def lead_to(self, port: int) -> int:
        """Returns a port of this machine that leads to one of the worker."""

        async def lead(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            assert task is not None
            self._running[task] = None
            with contextlib.suppress(Exception, asyncio.CancelledError):  # whoever has connected tries again
                await self._lead(reader, writer, port)
            writer.close()
            del self._running[task]

        server = await asyncio.start_server(lead, "127.0.0.1", 0, limit=PIECE_BYTES)
        self._servers.append(server)
        found: int = server.sockets[0].getsockname()[1]
        return found

    def close(self) -> None:
        """Ends all connections."""
        for server in self._servers:
            server.close()
        for task in list(self._running):
            task.cancel()

    async def _lead(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int) -> None:
        stream = next(self._streams)
        await self._pool.call(self._node, "open_stream", stream, port)
        there = asyncio.create_task(self._give(stream, reader))
        back = asyncio.create_task(self._take(stream, writer))
        try:
            await asyncio.wait([there, back], return_when=asyncio.FIRST_COMPLETED)
        finally:
            there.cancel()
            back.cancel()
            await self._pool.call(self._node, "close_stream", stream)

    async def _give(self, stream: int, reader: asyncio.StreamReader) -> None:
        while data := await reader.read(PIECE_BYTES):
            await self._pool.call(self._node, "give", stream, data)

    async def _take(self, stream: int, writer: asyncio.StreamWriter) -> None:
        while data := await self._pool.call(self._node, "take", stream):
            writer.write(data[1:])
            await writer.drain()

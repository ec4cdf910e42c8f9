"""Tunnels local TCP connections to a worker's port through Dask or Ray calls.

This serves a driver that can reach the engine's address but not its nodes, such as a laptop at home. Tunnelled traffic
is as secure as direct traffic, because each connection is authenticated end to end.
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
    """Forwards local ports to the mrcore worker on one node. Used only on the pool's event loop.

    Args:
        pool: the engine.
        node: the name of the worker's node.
    """

    def __init__(self, pool: ForeignPool, node: str) -> None:
        self._pool = pool
        self._node = node
        self._streams = itertools.count(1)
        self._servers: list[asyncio.Server] = []
        self._running: dict[asyncio.Task[None], None] = {}

    async def forward_port(self, port: int) -> int:
        """Opens a local port that forwards to the given port of the worker, and returns its number."""

        async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            task = asyncio.current_task()
            assert task is not None
            self._running[task] = None
            with contextlib.suppress(Exception, asyncio.CancelledError):  # the client will reconnect
                await self._relay_connection(reader, writer, port)
            writer.close()
            del self._running[task]

        server = await asyncio.start_server(handle_connection, "127.0.0.1", 0, limit=PIECE_BYTES)
        self._servers.append(server)
        local_port: int = server.sockets[0].getsockname()[1]
        return local_port

    def close(self) -> None:
        """Closes all local ports and connections."""
        for server in self._servers:
            server.close()
        for task in list(self._running):
            task.cancel()

    async def _relay_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, port: int) -> None:
        """Copies bytes in both directions between a local connection and the worker, until either side closes."""
        stream = next(self._streams)
        await self._pool.call(self._node, "open_stream", stream, port)
        upstream = asyncio.create_task(self._copy_to_worker(stream, reader))
        downstream = asyncio.create_task(self._copy_from_worker(stream, writer))
        try:
            await asyncio.wait([upstream, downstream], return_when=asyncio.FIRST_COMPLETED)
        finally:
            upstream.cancel()
            downstream.cancel()
            await self._pool.call(self._node, "close_stream", stream)

    async def _copy_to_worker(self, stream: int, reader: asyncio.StreamReader) -> None:
        while data := await reader.read(PIECE_BYTES):
            await self._pool.call(self._node, "give", stream, data)

    async def _copy_from_worker(self, stream: int, writer: asyncio.StreamWriter) -> None:
        while data := await self._pool.call(self._node, "take", stream):
            writer.write(data[1:])
            await writer.drain()

"""What a job needs of another engine: its nodes, a slot for each attempt, and a way to a process of ours on each node.

A *node* is what the engine calls a worker: a process of Dask, or a machine of Ray. Implementations are coroutines on
one event loop, in the driver's process. They decide nothing about tasks.
"""

from __future__ import annotations

import asyncio
import os
import urllib.parse
from typing import NamedTuple, Protocol

from mrcore.errors import StoreUnavailableError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Awaitable, Mapping

SILENCE_S = 60.0
"""When a worker has had no connection to its driver for so long, it ends."""
KEEP_S = 600.0
"""The same for a worker that has finished tasks of a resumable job."""
WORKER_WAIT_S = 600
"""How long a job waits while the engine is silent or has no node, unless ``$MRCORE_WORKER_WAIT`` says otherwise."""
_PROBE_S = 5.0


class EngineUnavailableError(StoreUnavailableError):
    """The wait for the engine is over. As after the outage of a store, the job's work is kept for a later run."""


class NoWorkersError(EngineUnavailableError, UsageError):
    """The engine answers, but the wait for a node is over."""


class Secret(str):
    """Text that an engine does not see in its logs, where it writes the arguments of calls that fail."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<secret>"


class Node(NamedTuple):
    """One worker of the engine.

    Attributes:
        host: its address, as other nodes reach it.
        slots: how many tasks the engine runs there at a time.
        memory_bytes: what the engine may use there; 0: it does not say.
    """

    host: str
    slots: int
    memory_bytes: int


class ForeignPool(Protocol):
    """The workers of an engine. Errors of the engine come out as they are."""

    title: str
    """The engine and its address, for messages."""
    outlives_driver: bool
    """Set before :meth:`open`: the ends on the nodes stay until they are stopped, or their workers end."""

    async def open(self) -> None:
        """Connects to the engine. The caller limits the time.

        Raises:
            MrcoreError: nothing listens there.
        """
        ...

    async def nodes(self) -> Mapping[str, Node]:
        """Returns the nodes that the engine has now, by names of its own."""
        ...

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Calls a method of the node's :class:`mrcore.distributed.dask_ray.node_end.NodeEnd`, and makes that first if
        need be. It takes no slot.

        The method ``build`` must answer with any version of mrcore on the node, and raise ``ImportError`` with none.
        """
        ...

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Runs :func:`mrcore.distributed.dask_ray.slots.hold_slot` as a task of the engine. If this is cancelled, so is
        the task, by :meth:`close` at the latest.

        Args:
            node: where it must run.
            name: for the engine's own displays; no other task has it.
            folder: its argument.
        """
        ...

    async def want(self, tasks: int) -> None:
        """Shows the engine's autoscaler, if it has one, how many tasks wait for a slot. Replaces the last call.

        The demand ends with the connection. It takes no slot of the nodes that the job has.
        """
        ...

    async def close(self) -> None:
        """Leaves the engine, and nothing of ours there but what outlives the driver."""
        ...


def worker_wait_s() -> int:
    """Returns :data:`WORKER_WAIT_S`, or what the user has set in its place."""
    text = os.environ.get("MRCORE_WORKER_WAIT") or str(WORKER_WAIT_S)
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise UsageError(f"invalid MRCORE_WORKER_WAIT: {text!r}: write a number of seconds, such as 3600")
    return int(text)


async def await_connection(connecting: Awaitable[object], address: str, grace_s: float) -> None:
    """Waits for a connection to an engine. A busy engine still accepts on its port, unlike a wrong address.

    Raises:
        OSError: there is no connection after ``grace_s``, and nothing listens at the address.
    """
    task = asyncio.ensure_future(connecting)
    try:
        await asyncio.wait([task], timeout=grace_s)
        if not task.done() and (url := urllib.parse.urlsplit("//" + address.rpartition("://")[2])).port:
            async with asyncio.timeout(_PROBE_S):
                _, writer = await asyncio.open_connection(url.hostname, url.port)
            writer.close()
        await task
    finally:
        task.cancel()

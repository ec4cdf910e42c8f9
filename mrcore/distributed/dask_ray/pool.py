"""The interface to Dask or Ray: listing nodes, holding a slot per attempt, and calling mrcore code on a node.

A *node* is what the engine calls a worker: a process in Dask, or a machine in Ray. Implementations are coroutines on
one event loop in the driver's process. They make no scheduling decisions.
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
"""How long a worker survives without a connection to its driver."""
KEEP_S = 600.0
"""How long a worker survives without its driver if it has finished tasks of a resumable job."""
WORKER_WAIT_S = 600
"""How long a job waits for an engine that is unresponsive or has no nodes. ``$MRCORE_WORKER_WAIT`` overrides it."""
_PROBE_S = 5.0


class EngineUnavailableError(StoreUnavailableError):
    """Waiting for the engine timed out. As after a store outage, the job's work is kept for a later run."""


class NoWorkersError(EngineUnavailableError, UsageError):
    """The engine responds, but waiting for a node timed out."""


class Secret(str):
    """A string with a redacted ``repr``, because engines log the arguments of failed calls."""

    __slots__ = ()

    def __repr__(self) -> str:
        return "<secret>"


class Node(NamedTuple):
    """One worker of the engine.

    Attributes:
        host: its address, as other nodes reach it.
        slots: how many tasks the engine runs there at a time.
        memory_bytes: the engine's memory limit on the node, or 0 if unknown.
    """

    host: str
    slots: int
    memory_bytes: int


class ForeignPool(Protocol):
    """The workers of a Dask or Ray cluster. The engine's own exceptions propagate unchanged."""

    title: str
    """The engine and its address, for messages."""
    outlives_driver: bool
    """Whether the proxies on the nodes survive the driver, until they are stopped or their workers exit.

    It must be set before :meth:`open`.
    """

    async def open(self) -> None:
        """Connects to the engine. The caller applies the timeout.

        Raises:
            MrcoreError: nothing is listening at the address.
        """
        ...

    async def nodes(self) -> Mapping[str, Node]:
        """Returns the engine's current nodes, keyed by the engine's names for them."""
        ...

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Calls a method of the node's :class:`mrcore.distributed.dask_ray.node_end.NodeEnd`, without a slot.

        The object is created first if necessary. The method ``build`` must work with any version of mrcore on the node,
        and raise ``ImportError`` if mrcore is not installed there.
        """
        ...

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Runs :func:`mrcore.distributed.dask_ray.slots.hold_slot` as a task of the engine, and waits for it.

        Cancelling this call also cancels the task, at the latest in :meth:`close`.

        Args:
            node: the node on which the task must run.
            name: a unique name, shown in the engine's dashboard.
            folder: the mrcore worker's directory, which is passed to the task.
        """
        ...

    async def set_demand(self, tasks: int) -> None:
        """Reports to the engine's autoscaler, if any, how many tasks are waiting for a slot.

        Each call replaces the previous demand, and closing the connection cancels it. The demand takes no slots on the
        job's current nodes.
        """
        ...

    async def close(self) -> None:
        """Disconnects from the engine, and removes everything of this job that is not meant to outlive the driver."""
        ...


def worker_wait_s() -> int:
    """Returns ``$MRCORE_WORKER_WAIT`` in seconds, or :data:`WORKER_WAIT_S` if it is not set."""
    text = os.environ.get("MRCORE_WORKER_WAIT") or str(WORKER_WAIT_S)
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise UsageError(f"invalid MRCORE_WORKER_WAIT: {text!r}: write a number of seconds, such as 3600")
    return int(text)


async def await_connection(connecting: Awaitable[object], address: str, grace_s: float) -> None:
    """Waits for a connection to an engine, probing its port to distinguish a busy engine from a wrong address.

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

"""Joins our worker on one node of another engine to the coordinator in this process.

The driver connects to the worker, because nobody can be expected to reach a driver. After that, the two speak as in any
cluster. The relay has the engine run the tasks that the worker wants.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from typing import NamedTuple

import msgspec

from mrcore.distributed.builds import own_build
from mrcore.distributed.dask_ray.node_agent import Greeting
from mrcore.distributed.dask_ray.node_end import ENDED
from mrcore.distributed.dask_ray.tunnel import Tunnel
from mrcore.distributed.dask_ray.worker_dialler import WorkerDialler
from mrcore.errors import MrcoreError, UsageError
from mrcore.net.addresses import Address

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.distributed.dask_ray.pool import ForeignPool, Node, Secret
    from mrcore.net.tokens import TokenSource

REACH_S = 2.0
"""How long a node may take to accept a connection of the driver. Then all goes through the engine."""
STOP_S = 10.0
"""How long a node may take to end its worker."""
_PAUSES_S = (0.2, 1.0, 5.0)  # after tasks that the engine has lost, one after the other


class Driver(NamedTuple):
    """What the relays of a job share.

    Attributes:
        pool: the engine.
        server: has the coordinator.
        tokens, token_text: of the job's cluster, and its file.
        detours: by the address of a worker's data port, a port of this machine that leads there.
        note: tells the user something, once.
    """

    pool: ForeignPool
    server: ClusterServer
    tokens: TokenSource
    token_text: Secret
    detours: dict[str, str]
    note: Callable[[str], None]


class Relay:
    """See the module. It lives on the event loop of the pool.

    Args:
        driver: of the job.
        name, node: where the worker is.
    """

    def __init__(self, driver: Driver, name: str, node: Node) -> None:
        self._driver = driver
        self._pool = driver.pool
        self._name = name
        self._node = node
        self._folder = b""
        self._failures = 0
        self._tunnel = Tunnel(driver.pool, name)

    async def run(self) -> None:
        """Starts a worker on the node, and looks after it until the caller cancels this.

        Raises:
            UsageError: this process and the node have different versions.
            MrcoreError: no worker can be started there.
            Exception: any of the engine's: the node is gone.
        """
        await self._check_build()
        dialler = None
        try:
            greeting = await self._start()
            self._folder = os.fsencode(greeting.folder)
            way = await self._way_to(greeting)
            dialler = WorkerDialler(self._driver.server, self._driver.tokens, greeting.name, way)
            async with asyncio.TaskGroup() as group:
                while (wanted := await self._pool.call(self._name, "wanted")) != ENDED:
                    for name in wanted.decode().split():
                        group.create_task(self._hold(f"mrcore-{name}"))
                raise ConnectionError(f"mrcore's worker on {self._node.host} has exited")
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        finally:
            with contextlib.suppress(Exception):  # the node may be gone
                async with asyncio.timeout(STOP_S):
                    await self._pool.call(self._name, "stop")
            if dialler is not None:
                dialler.close()
            self._tunnel.close()

    async def _check_build(self) -> None:
        here = own_build()
        try:
            there = (await self._pool.call(self._name, "build")).decode()
        except ImportError as error:
            where = f"{self._pool.title} cannot import mrcore on {self._node.host} (node {self._name})"
            text = f"{where}: {error}: install it in that node's environment, as here ({here})"
            self._driver.note(text)  # the job goes on if other nodes have it
            raise MrcoreError(text) from error
        if there != here:
            raise UsageError(
                f"different versions: {self._pool.title} has {there} on {self._node.host} (node {self._name}), "
                f"and this program {here}: install the same ones"
            )

    async def _start(self) -> Greeting:
        answer = await self._pool.call(self._name, "start", *self._node, self._driver.token_text)
        greeting = msgspec.json.decode(answer, type=Greeting) if answer else Greeting(error="it exited immediately")
        if greeting.error:
            raise MrcoreError(f"no worker on {self._node.host}: {greeting.error}")
        return greeting

    async def _way_to(self, greeting: Greeting) -> Address:
        """Returns where the worker can be dialled, and makes a way if there is none."""
        host = self._node.host
        try:
            async with asyncio.timeout(REACH_S):
                _, writer = await asyncio.open_connection(host, greeting.port)
            writer.close()
            return Address(host, greeting.port)
        except OSError:  # a TimeoutError is one, too
            title = self._pool.title
            self._driver.note(f"cannot reach the workers of {title} directly: data is relayed, which is slower")
        data_port = await self._tunnel.lead_to(greeting.data_port)
        self._driver.detours[str(Address(host, greeting.data_port))] = f"127.0.0.1:{data_port}"
        return Address("127.0.0.1", await self._tunnel.lead_to(greeting.port))

    async def _hold(self, name: str) -> None:
        """Has the engine run a task until the worker no longer needs its slot."""
        while True:
            try:
                await self._pool.hold(self._name, name, self._folder)
                self._failures = 0
                return
            except Exception:  # somebody has cancelled the task, or its process died
                if self._failures >= len(_PAUSES_S):
                    raise
                self._failures += 1
                await asyncio.sleep(_PAUSES_S[self._failures - 1])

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
from xxhash import xxh3_64_hexdigest

from mrcore.distributed.builds import own_build
from mrcore.distributed.dask_ray.attempt_log import Handover, SupersededError, decode_log
from mrcore.distributed.dask_ray.node_agent import Greeting
from mrcore.distributed.dask_ray.node_end import ENDED
from mrcore.distributed.dask_ray.pool import Secret
from mrcore.distributed.dask_ray.tunnel import Tunnel
from mrcore.distributed.dask_ray.worker_dialler import WorkerDialler
from mrcore.errors import MrcoreError, UsageError
from mrcore.net.addresses import Address

TYPE_CHECKING = False
if TYPE_CHECKING:
    import threading
    from collections.abc import Callable

    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.distributed.dask_ray.pool import ForeignPool, Node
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
        handover: None if the job cannot be resumed.
        is_final: set when the job has ended so that no run resumes it.
    """

    pool: ForeignPool
    server: ClusterServer
    tokens: TokenSource
    token_text: Secret
    detours: dict[str, str]
    note: Callable[[str], None]
    handover: Handover | None
    is_final: threading.Event


class Relay:
    """See the module. It lives on the event loop of the pool.

    Args:
        driver: of the job.
        name, node: where the worker is.
        replaces: see :class:`mrcore.distributed.dask_ray.attempt_log.Handover`.
    """

    def __init__(self, driver: Driver, name: str, node: Node, *, replaces: bool) -> None:
        self._replaces = replaces
        self._answers = 0  # to calls of ``wanted``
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
        has_failed = True
        try:
            greeting = await self._start()
            self._folder = os.fsencode(greeting.folder)
            await self._offer_finished(greeting.name)
            way = await self._way_to(greeting)
            dialler = WorkerDialler(self._driver.server, self._driver.tokens, greeting.name, way)
            async with asyncio.TaskGroup() as group:
                while (wanted := await self._wanted(dialler)) != ENDED:
                    for name in wanted.decode().split():
                        group.create_task(self._hold(f"mrcore-{name}"))
                raise ConnectionError(f"mrcore's worker on {self._node.host} has exited")
        except asyncio.CancelledError:
            has_failed = False
            raise
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        finally:
            with contextlib.suppress(Exception):  # the node may be gone
                async with asyncio.timeout(STOP_S):
                    if has_failed or not await self._is_kept():
                        await self._pool.call(self._name, "stop")
            if dialler is not None:
                dialler.close()
            self._tunnel.close()

    async def _wanted(self, dialler: WorkerDialler) -> bytes:
        """Asks which tasks the worker wants. A worker that is still connected outlasts failures of the engine."""
        while True:
            try:
                answer = await self._pool.call(self._name, "wanted", self._answers)
            except Exception:  # each engine has its own errors
                await asyncio.sleep(_PAUSES_S[1])
                if not dialler.is_connected:
                    raise
            else:
                self._answers += 1
                return answer

    async def _is_kept(self) -> bool:
        """Whether the worker stays for a later run. That of a resumed job may be taking outputs over just now."""
        handover = self._driver.handover
        if handover is None or self._driver.is_final.is_set():
            return False
        return handover.run > 0 or bool(self._folder and await self._pool.call(self._name, "finished", 1))

    async def _offer_finished(self, worker: str) -> None:
        """Tells the coordinator of the attempts that the worker has taken over."""
        if self._driver.handover is None or not self._driver.handover.run:
            return
        records = decode_log(await self._pool.call(self._name, "finished"))
        server = self._driver.server

        def offer() -> None:
            for record in records:
                finished = server.finished.setdefault(record.job, [])
                if record.holder:  # of two attempts of a task, the one that lost has no file
                    finished.insert(0, record)
                else:  # a reader that misses the file has it made again
                    finished.append(msgspec.structs.replace(record, holder=worker if record.output_check else ""))

        server.loop.soon(offer)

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
        if (handover := self._driver.handover) is not None:
            node = xxh3_64_hexdigest(self._name.encode())
            secret = self._driver.server.backend.secret
            handover = msgspec.structs.replace(handover, node=node, secret=secret, replaces=self._replaces)
        handover_text = Secret(msgspec.json.encode(handover).decode())
        answer = await self._pool.call(self._name, "start", *self._node, self._driver.token_text, handover_text)
        greeting = msgspec.json.decode(answer, type=Greeting) if answer else Greeting(error="it exited immediately")
        if greeting.is_superseded:
            raise SupersededError(greeting.error)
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

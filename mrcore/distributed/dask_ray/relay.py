"""Connects the mrcore worker on one Dask or Ray node to the coordinator in this process.

The driver dials the worker, because a driver often cannot be reached. After that, the two use the normal cluster
protocol. The relay also submits the slot-holding tasks that the worker requests to the engine.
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
"""The timeout for a direct connection to a node. After it, traffic is tunnelled through the engine."""
STOP_S = 10.0
"""The timeout for stopping a node's worker."""
_PAUSES_S = (0.2, 1.0, 5.0)  # backoff delays after consecutive tasks that the engine lost


class Driver(NamedTuple):
    """The state that all relays of a job share.

    Attributes:
        pool: the engine.
        server: the coordinator's server.
        tokens, token_text: the tokens of the job's cluster, and the contents of its token file.
        detours: maps the address of a worker's data port to the local address of a tunnel to it.
        note: shows the user a message, unless it was shown before.
        handover: identifies the run of a resumable job, or None if the job cannot be resumed.
        is_final: set when the job has ended in a way that no later run will resume.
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
    """Starts and supervises the mrcore worker on one node. Used only on the pool's event loop.

    Args:
        driver: the state that the job's relays share.
        name, node: the engine's name for the node, and its description.
        replaces: see :class:`mrcore.distributed.dask_ray.attempt_log.Handover`.
    """

    def __init__(self, driver: Driver, name: str, node: Node, *, replaces: bool) -> None:
        self._replaces = replaces
        self._answers = 0  # the number of replies to ``NodeEnd.wanted`` so far
        self._driver = driver
        self._pool = driver.pool
        self._name = name
        self._node = node
        self._folder = b""
        self._failures = 0
        self._tunnel = Tunnel(driver.pool, name)

    async def run(self) -> None:
        """Starts a worker on the node, and serves its slot requests until cancelled.

        Raises:
            UsageError: this process and the node have different versions.
            MrcoreError: the worker cannot be started.
            Exception: any exception from the engine, which means that the node is gone.
        """
        await self._check_build()
        dialler = None
        has_failed = True
        try:
            greeting = await self._start()
            self._folder = os.fsencode(greeting.folder)
            await self._offer_finished(greeting.name)
            address = await self._reachable_address(greeting)
            dialler = WorkerDialler(self._driver.server, self._driver.tokens, greeting.name, address)
            async with asyncio.TaskGroup() as group:
                while (task_names := await self._poll_slot_requests(dialler)) != ENDED:
                    for name in task_names.decode().split():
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
                    if has_failed or not await self._should_keep_worker():
                        await self._pool.call(self._name, "stop")
            if dialler is not None:
                dialler.close()
            self._tunnel.close()

    async def _poll_slot_requests(self, dialler: WorkerDialler) -> bytes:
        """Waits for the worker to request slots, and returns the names of the Dask or Ray tasks that should hold them.

        A failed call is retried for as long as the worker stays connected to the coordinator.
        """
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

    async def _should_keep_worker(self) -> bool:
        """Returns whether to leave the worker running for a later run of the job.

        The worker of a resumed run is kept even with an empty log, because it may still be inheriting outputs.
        """
        handover = self._driver.handover
        if handover is None or self._driver.is_final.is_set():
            return False
        return handover.run > 0 or bool(self._folder and await self._pool.call(self._name, "finished", 1))

    async def _offer_finished(self, worker: str) -> None:
        """Registers the attempts that the worker inherited from earlier runs with the coordinator."""
        if self._driver.handover is None or not self._driver.handover.run:
            return
        records = decode_log(await self._pool.call(self._name, "finished"))
        server = self._driver.server

        def offer() -> None:
            for record in records:
                finished = server.finished.setdefault(record.job, [])
                if record.holder:  # prefer attempts with a file: a task's losing attempt has none
                    finished.insert(0, record)
                else:  # a reader that finds the file missing triggers its recomputation
                    finished.append(msgspec.structs.replace(record, holder=worker if record.output_check else ""))

        server.loop.soon(offer)

    async def _check_build(self) -> None:
        """Raises an error if the node lacks mrcore or has a different build than this process."""
        local_build = own_build()
        try:
            node_build = (await self._pool.call(self._name, "build")).decode()
        except ImportError as error:
            problem = f"{self._pool.title} cannot import mrcore on {self._node.host} (node {self._name})"
            text = (
                f"{problem}: {error}: install it in that node's environment, with the driver's versions ({local_build})"
            )
            self._driver.note(text)  # the job continues if other nodes have mrcore
            raise MrcoreError(text) from error
        if node_build != local_build:
            raise UsageError(
                f"different versions: {self._pool.title} has {node_build} on {self._node.host} (node {self._name}), "
                f"but this program has {local_build}: install the same versions on both"
            )

    async def _start(self) -> Greeting:
        """Starts the worker on the node and returns its startup report, or raises the error that it reports."""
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
            raise MrcoreError(f"cannot start a worker on {self._node.host}: {greeting.error}")
        return greeting

    async def _reachable_address(self, greeting: Greeting) -> Address:
        """Returns the address at which to dial the worker, opening tunnels if it cannot be reached directly."""
        host = self._node.host
        try:
            async with asyncio.timeout(REACH_S):
                _, writer = await asyncio.open_connection(host, greeting.port)
            writer.close()
            return Address(host, greeting.port)
        except OSError:  # includes TimeoutError
            title = self._pool.title
            self._driver.note(f"cannot reach the workers of {title} directly: data is relayed, which is slower")
        data_port = await self._tunnel.forward_port(greeting.data_port)
        self._driver.detours[str(Address(host, greeting.data_port))] = f"127.0.0.1:{data_port}"
        return Address("127.0.0.1", await self._tunnel.forward_port(greeting.port))

    async def _hold(self, name: str) -> None:
        """Runs a slot-holding task on the engine until the worker releases the slot, retrying with backoff."""
        while True:
            try:
                await self._pool.hold(self._name, name, self._folder)
                self._failures = 0
                return
            except Exception:  # the task was cancelled externally, or its process died
                if self._failures >= len(_PAUSES_S):
                    raise
                self._failures += 1
                await asyncio.sleep(_PAUSES_S[self._failures - 1])

"""The nodes of a Ray cluster: they give slots, and each has an actor of ours while a job runs.

The only module that imports ``ray``, and only when a job wants it.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from typing import Any, TypeVar

from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.distributed.dask_ray.pool import Node
from mrcore.distributed.dask_ray.slots import hold_slot
from mrcore.errors import MrcoreError
from mrcore.storage.intermediate.workdir import default_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

T = TypeVar("T")

_CALLS_MAX = 1000  # of one actor at a time
_RETURN_S = 1.0  # for a task to notice that its worker has stopped; one that still waits for a slot does not


class _Actor:
    """Keeps our end of a job on a node of Ray. It ends with the driver at the latest."""

    def __init__(self) -> None:
        self._end = NodeEnd(default_tmp())

    async def call(self, method: str, *arguments: object) -> bytes:
        result: bytes = await getattr(self._end, method)(*arguments)
        return result


def _arrive() -> None:
    """Does nothing, on a node that the job does not have yet."""


class RayPool:
    """See :class:`mrcore.distributed.dask_ray.pool.ForeignPool`.

    Args:
        address: as for ``ray.init``. It does not count if this process has called that already.

    Raises:
        ImportError: Ray is not installed.
    """

    def __init__(self, address: str) -> None:
        import ray

        self._ray: Any = ray
        self._address = address
        self._is_ours = False
        self.title = "Ray" if address == "auto" else f"Ray at {address}"
        self._actors: dict[str, Any] = {}
        self._waiting: list[Any] = []  # references to tasks that stand for ours without a slot
        self._abandoned: list[Any] = []  # references to tasks that hold a slot, and that nobody awaits
        self._nodes: list[str] = []  # those with processors, as last seen

    async def open(self) -> None:
        """Connects to the cluster, unless the program has."""
        if self._ray.is_initialized():
            return
        try:
            await _beside(
                lambda: self._ray.init(
                    self._address, log_to_driver=False, logging_level=logging.ERROR, namespace="mrcore"
                )
            )
        except ConnectionError as error:
            how = "check that it is running, or use the address that 'ray start --head' printed"
            raise MrcoreError(f"no answer: {self.title}: {how}") from error
        except (RuntimeError, ValueError) as error:  # which say what to do, as about its token
            raise MrcoreError(f"cannot connect to {self.title}: {error}") from error
        self._is_ours = True

    async def nodes(self) -> Mapping[str, Node]:
        """Asks Ray for its nodes with processors."""
        known = await _beside(self._ray.nodes)
        nodes = {
            node["NodeID"]: Node(node["NodeManagerAddress"], slots, int(node["Resources"].get("memory", 0)))
            for node in known
            if node["Alive"] and (slots := int(node["Resources"].get("CPU", 0)))
        }
        self._nodes = list(nodes)
        return nodes

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Calls the actor of a node."""
        if method == "stop":
            if (actor := self._actors.pop(node, None)) is not None:
                try:
                    await actor.call.remote(method)
                finally:  # it may have died, and then the node gets another one
                    self._ray.kill(actor)
            return b""
        if node not in self._actors:
            made = self._ray.remote(_Actor)
            how = {"num_cpus": 0, "max_concurrency": _CALLS_MAX, "scheduling_strategy": _at(node)}
            self._actors[node] = made.options(**how).remote()
        result: bytes = await self._actors[node].call.remote(method, *arguments)
        return result

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Submits a task for one processor of a node."""
        task = self._ray.remote(hold_slot).options(num_cpus=1, max_retries=0, name=name, scheduling_strategy=_at(node))
        running = task.remote(folder)
        try:
            await running
        except asyncio.CancelledError:
            # Its worker is about to stop, which ends the task. Ray aborts the driver if a task returns just as it is
            # cancelled, so close() cancels only those that are still there.
            self._abandoned.append(running)
            raise

    async def want(self, tasks: int) -> None:
        """Keeps so many tasks pending that only a new node may run.

        ``request_resources`` would replace the requests of other programs, and outlive a driver that is killed.
        """
        if tasks or self._waiting:
            await _beside(lambda: self._set_waiting(tasks))

    def _set_waiting(self, tasks: int) -> None:
        if self._waiting:
            _, self._waiting = self._ray.wait(self._waiting, num_returns=len(self._waiting), timeout=0)
        while len(self._waiting) > tasks:
            self._ray.cancel(self._waiting.pop())
        if len(self._waiting) < tasks:
            elsewhere = {"label_selector": {"ray.io/node-id": f"!in({','.join(self._nodes)})"}} if self._nodes else {}
            task = self._ray.remote(_arrive).options(num_cpus=1, max_retries=0, name="mrcore-waits", **elsewhere)
            self._waiting += [task.remote() for _ in range(tasks - len(self._waiting))]

    async def close(self) -> None:
        """Ends all actors and tasks that are left, and the connection if it is ours."""
        await self.want(0)
        for actor in self._actors.values():
            self._ray.kill(actor)
        self._actors.clear()
        if self._abandoned:
            await _beside(self._cancel_abandoned)
        if self._is_ours:
            await _beside(self._ray.shutdown)

    def _cancel_abandoned(self) -> None:
        tasks = self._abandoned
        self._abandoned = []
        _, unfinished = self._ray.wait(tasks, num_returns=len(tasks), timeout=_RETURN_S, fetch_local=False)
        for task in unfinished:
            self._ray.cancel(task, force=True)


async def _beside(call: Callable[[], T]) -> T:
    """Calls something that may block for long, on a thread that nobody waits for when the program ends."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def settle(set_it: Callable[[Any], None], what: object) -> None:
        if not done.done():
            set_it(what)

    def run() -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            try:
                result = call()
            except Exception as error:
                loop.call_soon_threadsafe(settle, done.set_exception, error)
            else:
                loop.call_soon_threadsafe(settle, done.set_result, result)

    threading.Thread(target=run, name="mrcore-ray", daemon=True).start()
    return await done


def _at(node: str) -> object:
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    return NodeAffinitySchedulingStrategy(node, soft=False)

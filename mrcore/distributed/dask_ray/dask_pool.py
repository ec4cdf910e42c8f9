"""The workers of a Dask cluster: they give slots, and each has a process of ours beside it while a job runs.

All goes through Dask's scheduler, so this machine need only reach that one. The only module that imports
``distributed``, and only when a job wants it.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import time
import uuid
from typing import Any

from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.distributed.dask_ray.pool import Node
from mrcore.distributed.dask_ray.slots import hold_slot
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from distributed import Worker

CONNECT_S = 10
_STAY_LOOK_S = 0.2


def _add_end(worker: Worker, job: str) -> Any:
    """Puts our end of a job into a worker of Dask, which ends it when that worker closes."""
    from distributed import WorkerPlugin

    class Plugin(WorkerPlugin):  # type: ignore[misc]
        end = NodeEnd(os.fsencode(worker.local_directory), lambda: worker.plugins.pop(job, None))

        async def teardown(self, worker: Worker) -> None:
            await self.end.stop()

    return worker.plugin_add(plugin=Plugin(), name=job)


async def _call(job: str, method: str, *arguments: object, dask_worker: Worker) -> bytes:
    """Runs in a worker of Dask, beside its tasks."""
    if method == "stop":
        if job in dask_worker.plugins:
            await dask_worker.plugin_remove(name=job)
        return b""
    if job not in dask_worker.plugins:
        await _add_end(dask_worker, job)
    result: bytes = await getattr(dask_worker.plugins[job].end, method)(*arguments)
    return result


def _stay(job: str) -> None:
    """A task that runs, without a slot, as long as the job has our worker beside this one of Dask.

    An adaptive cluster retires workers without tasks. It cannot know of the outputs that ours holds.
    """
    from distributed import Status, get_worker, secede

    worker = get_worker()
    secede()
    while job in worker.plugins and worker.status not in (Status.closing, Status.closed):
        time.sleep(_STAY_LOOK_S)


class DaskPool:
    """See :class:`mrcore.distributed.dask_ray.pool.ForeignPool`.

    Args:
        address: of Dask's scheduler.

    Raises:
        ImportError: Dask is not installed.
    """

    def __init__(self, address: str) -> None:
        import distributed

        self._dask: Any = distributed
        self.title = f"Dask at {address}"
        self._address = address
        self._job = f"mrcore-{uuid.uuid4().hex}"
        self._client: Any = None
        self._stays: dict[str, Any] = {}  # by node, the future of _stay
        self._waiting: list[Any] = []  # futures that stand for tasks without a slot
        self._numbers = itertools.count()

    async def open(self) -> None:
        """Connects to the scheduler."""
        try:
            self._client = await self._dask.Client(self._address, asynchronous=True, timeout=CONNECT_S, name="mrcore")
        except ValueError as error:
            raise UsageError(f"invalid Dask address: {self._address}: {error}: write tcp://HOST:8786") from error
        except OSError as error:
            raise MrcoreError(f"no answer: {self.title}: check the address, and whether its scheduler runs") from error

    async def nodes(self) -> Mapping[str, Node]:
        """Asks the scheduler for its workers."""
        known = await self._client.scheduler.identity()
        return {
            address: Node(worker["host"], worker["nthreads"], worker["memory_limit"] or 0)
            for address, worker in known["workers"].items()
        }

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Runs beside the tasks of a worker."""
        answers = await self._client.run(_call, self._job, method, *arguments, workers=[node])
        if method == "start":
            key = f"mrcore_outputs-{uuid.uuid4().hex}"
            self._stays[node] = self._client.submit(_stay, self._job, key=key, workers=[node], pure=False)
        elif method == "stop":
            self._stays.pop(node, None)
        result: bytes = answers[node]
        return result

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Submits a task that only this worker may run."""
        future = self._client.submit(
            hold_slot, folder, key=name, workers=[node], allow_other_workers=False, pure=False, retries=0
        )
        try:
            await self._dask.wait([future])
            if future.status != "finished":
                raise ConnectionError(f"{self.title} stopped a task")
        finally:
            if not future.done():
                await self._client.cancel([future])
            future.release()

    async def want(self, tasks: int) -> None:
        """Keeps so many tasks in the scheduler that no worker may run.

        Their keys begin like those of the tasks that hold slots, so Dask expects them to take as long.
        """
        for future in self._waiting[tasks:]:
            future.release()
        del self._waiting[tasks:]
        numbers = list(itertools.islice(self._numbers, tasks - len(self._waiting)))
        if numbers:
            keys = [f"mrcore-{number}-waits-{self._job}" for number in numbers]
            self._waiting += self._client.map(int, numbers, key=keys, workers=[self._job], pure=False)

    async def close(self) -> None:
        """Closes the connection. With it, the scheduler forgets all tasks."""
        if self._client is not None:
            with contextlib.suppress(OSError):
                await self._client.close()

"""The workers of a Dask cluster: they give slots, and each has a process of ours beside it while a job runs.

All goes through Dask's scheduler, so this machine need only reach that one. The only module that imports
``distributed``, and only when a job wants it.
"""

from __future__ import annotations

import contextlib
import os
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
        self.title, self._address = f"Dask at {address}", address
        self._job = f"mrcore-{uuid.uuid4().hex}"
        self._client: Any = None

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

    async def close(self) -> None:
        """Closes the connection. With it, the scheduler forgets all tasks."""
        if self._client is not None:
            with contextlib.suppress(OSError):
                await self._client.close()

"""The workers of a Dask cluster: they give slots, and each has a process of ours beside it while a job runs.

All goes through Dask's scheduler, so this machine need only reach that one. The only module that imports
``distributed``, and only when a job wants it.
"""

from __future__ import annotations

import contextlib
import importlib
import itertools
import os
import pkgutil
import time
import uuid
from typing import Any

from mrcore.distributed.builds import own_build
from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.distributed.dask_ray.pool import Node, await_connection, worker_wait_s
from mrcore.distributed.dask_ray.slots import hold_slot
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from distributed import Worker

CONNECT_S = 10
_SPARE_S = 70  # so that the job's own limit, with its message, comes before that of Dask
_STAY_LOOK_S = 0.2
# Raises ImportError where mrcore is missing. A function of ours would fail to unpickle, with a bare Exception.
_IMPORT_CHECK = pkgutil.resolve_name, "mrcore:__name__"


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
        if method != "start":
            raise ConnectionError("mrcore's worker has exited")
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
        client: of the program, for its TLS settings. It belongs to another event loop, and is never called.

    Raises:
        ImportError: Dask is not installed.
    """

    def __init__(self, address: str, client: Any = None) -> None:
        import distributed

        self._dask: Any = distributed
        self.title = f"Dask at {address}"
        self.outlives_driver = True  # a worker's plugin does so in any case
        self._address = address
        self._security = self._current_security() if client is None else client.security
        self._job = f"mrcore-{uuid.uuid4().hex}"
        self._client: Any = None
        self._stays: dict[str, Any] = {}  # by node, the future of _stay
        self._waiting: list[Any] = []  # futures that stand for tasks without a slot
        self._numbers = itertools.count()

    def _current_security(self) -> Any:
        """Returns the TLS settings of the program's current client; None: those of Dask's configuration apply."""
        try:
            client = self._dask.Client.current()
        except ValueError:
            return None
        address = "" if client.scheduler is None else client.scheduler.address
        # One scheduler has several names, and without any keys the connection would fail anyway.
        lacks_keys = self._address.startswith("tls://") and not self._dask.Security().tls_ca_file
        has_loader = importlib.import_module("dask").config.get("distributed.client.security-loader", None)
        return client.security if address == self._address or (lacks_keys and not has_loader) else None

    async def open(self) -> None:
        """Connects to the scheduler."""
        try:
            self._client = self._dask.Client(
                self._address,
                asynchronous=True,
                timeout=worker_wait_s() + _SPARE_S,  # also of later connections, which must outlast a pause
                name="mrcore",
                security=self._security,
                set_as_default=False,  # the program's own computations keep their client
            )
            await await_connection(self._client, self._address, CONNECT_S)
        except TypeError as error:  # Dask has no TLS context
            raise UsageError(f"no TLS keys for {self.title}: pass its Client to mr.Dask, or configure Dask") from error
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
        if method == "build":
            await self._client.run(*_IMPORT_CHECK, workers=[node])
            return str((await self._client.run(own_build, workers=[node]))[node]).encode()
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
            await future.exception()  # distributed.wait() needs a default client
            if future.status == "error":
                await self._client.run_on_scheduler(*_IMPORT_CHECK)  # which unpickles tasks too
            if future.status != "finished":
                raise ConnectionError(f"{self.title} stopped a task")
        except ImportError as error:
            raise UsageError(f"{self.title} cannot import mrcore on its scheduler: {error}: install it there") from None
        finally:
            future.release()  # which cancels the task, and does not wait for a silent scheduler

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

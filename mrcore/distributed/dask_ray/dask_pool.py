"""The adapter for Dask. Each Dask worker provides slots, and hosts an mrcore worker process during a job.

All calls go through Dask's scheduler, so the driver needs to reach only the scheduler. This is the only module that
imports ``distributed``, and it does so lazily.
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
_TIMEOUT_MARGIN_S = 70  # added to Dask's timeout, so that the job's own timeout and message come first
_KEEPALIVE_POLL_S = 0.2
# Raises ImportError where mrcore is missing. An mrcore function would instead fail to unpickle, with a bare Exception.
_IMPORT_CHECK = pkgutil.resolve_name, "mrcore:__name__"


def _install_plugin(worker: Worker, job: str) -> Any:
    """Installs the job's :class:`NodeEnd` as a plugin of a Dask worker, which stops it when the worker closes."""
    from distributed import WorkerPlugin

    class Plugin(WorkerPlugin):  # type: ignore[misc]
        end = NodeEnd(os.fsencode(worker.local_directory), lambda: worker.plugins.pop(job, None))

        async def teardown(self, worker: Worker) -> None:
            await self.end.stop()

    return worker.plugin_add(plugin=Plugin(), name=job)


async def _call(job: str, method: str, *arguments: object, dask_worker: Worker) -> bytes:
    """Calls a method of the job's :class:`NodeEnd`. Runs on a Dask worker's event loop, without taking a slot."""
    if method == "stop":
        if job in dask_worker.plugins:
            await dask_worker.plugin_remove(name=job)
        return b""
    if job not in dask_worker.plugins:
        if method != "start":
            raise ConnectionError("mrcore's worker has exited")
        await _install_plugin(dask_worker, job)
    result: bytes = await getattr(dask_worker.plugins[job].end, method)(*arguments)
    return result


def _prevent_retirement(job: str) -> None:
    """Runs as a Dask task, without a slot, for as long as this Dask worker hosts the job's mrcore worker.

    An adaptive cluster retires workers that have no tasks, and does not know that the mrcore worker holds outputs.
    """
    from distributed import Status, get_worker, secede

    worker = get_worker()
    secede()
    while job in worker.plugins and worker.status not in (Status.closing, Status.closed):
        time.sleep(_KEEPALIVE_POLL_S)


class DaskPool:
    """Implements :class:`mrcore.distributed.dask_ray.pool.ForeignPool` for Dask.

    Args:
        address: the address of Dask's scheduler.
        client: the user's client, used only for its TLS settings. It belongs to another event loop, so it is never
            called.

    Raises:
        ImportError: Dask is not installed.
    """

    def __init__(self, address: str, client: Any = None) -> None:
        import distributed

        self._dask: Any = distributed
        self.title = f"Dask at {address}"
        self.outlives_driver = True  # a worker plugin always outlives the driver
        self._address = address
        self._security = self._current_security() if client is None else client.security
        self._job = f"mrcore-{uuid.uuid4().hex}"
        self._client: Any = None
        self._keepalive_futures: dict[str, Any] = {}  # the future of each node's ``_prevent_retirement`` task
        self._placeholders: list[Any] = []  # placeholder futures for tasks that have no slot
        self._numbers = itertools.count()

    def _current_security(self) -> Any:
        """Returns the TLS settings of the user's current client, or None to use Dask's configuration."""
        try:
            client = self._dask.Client.current()
        except ValueError:
            return None
        address = "" if client.scheduler is None else client.scheduler.address
        # The addresses may be different names for one scheduler. Without configured keys the connection would fail
        # anyway, so try the client's.
        lacks_keys = self._address.startswith("tls://") and not self._dask.Security().tls_ca_file
        has_loader = importlib.import_module("dask").config.get("distributed.client.security-loader", None)
        return client.security if address == self._address or (lacks_keys and not has_loader) else None

    async def open(self) -> None:
        """Connects to the scheduler."""
        try:
            self._client = self._dask.Client(
                self._address,
                asynchronous=True,
                # Also applies to later connections, which must survive a pause.
                timeout=worker_wait_s() + _TIMEOUT_MARGIN_S,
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
            raise MrcoreError(
                f"no answer from {self.title}: check the address, and whether its scheduler is running"
            ) from error

    async def nodes(self) -> Mapping[str, Node]:
        """Asks the scheduler for its workers."""
        identity = await self._client.scheduler.identity()
        return {
            address: Node(worker["host"], worker["nthreads"], worker["memory_limit"] or 0)
            for address, worker in identity["workers"].items()
        }

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Calls a method of a node's :class:`NodeEnd` without taking a slot, and returns its result."""
        if method == "build":
            await self._client.run(*_IMPORT_CHECK, workers=[node])
            return str((await self._client.run(own_build, workers=[node]))[node]).encode()
        answers = await self._client.run(_call, self._job, method, *arguments, workers=[node])
        if method == "start":
            key = f"mrcore_outputs-{uuid.uuid4().hex}"
            self._keepalive_futures[node] = self._client.submit(
                _prevent_retirement, self._job, key=key, workers=[node], pure=False
            )
        elif method == "stop":
            self._keepalive_futures.pop(node, None)
        result: bytes = answers[node]
        return result

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Runs a slot-holding task on the given Dask worker, and waits for it to end."""
        future = self._client.submit(
            hold_slot, folder, key=name, workers=[node], allow_other_workers=False, pure=False, retries=0
        )
        try:
            await future.exception()  # distributed.wait() needs a default client
            if future.status == "error":
                await self._client.run_on_scheduler(*_IMPORT_CHECK)  # the scheduler unpickles tasks too
            if future.status != "finished":
                raise ConnectionError(f"{self.title} stopped a task")
        except ImportError as error:
            raise UsageError(f"{self.title} cannot import mrcore on its scheduler: {error}: install it there") from None
        finally:
            future.release()  # cancels the task without waiting for an unresponsive scheduler

    async def set_demand(self, tasks: int) -> None:
        """Keeps the given number of unrunnable placeholder tasks in the scheduler, to show demand to an autoscaler.

        Their keys have the same prefix as the slot-holding tasks, so Dask expects them to take equally long.
        """
        for future in self._placeholders[tasks:]:
            future.release()
        del self._placeholders[tasks:]
        numbers = list(itertools.islice(self._numbers, tasks - len(self._placeholders)))
        if numbers:
            keys = [f"mrcore-{number}-waits-{self._job}" for number in numbers]
            self._placeholders += self._client.map(int, numbers, key=keys, workers=[self._job], pure=False)

    async def close(self) -> None:
        """Closes the connection, which makes the scheduler drop all of the job's tasks."""
        if self._client is not None:
            with contextlib.suppress(OSError):
                await self._client.close()

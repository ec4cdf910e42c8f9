"""The adapter for Ray. Each Ray node provides slots, and hosts an mrcore actor during a job.

This is the only module that imports ``ray``, and it does so lazily.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import logging
import os
import queue
import threading
import time
from typing import Any, TypeVar

from mrcore.distributed.dask_ray.node_end import NodeEnd
from mrcore.distributed.dask_ray.pool import KEEP_S, Node, await_connection
from mrcore.distributed.dask_ray.slots import hold_slot
from mrcore.errors import MrcoreError
from mrcore.storage.intermediate.workdir import default_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

T = TypeVar("T")

_CALLS_MAX = 1000  # concurrent calls per actor
# The time allowed for a task to start and notice that its worker has stopped. Waiting is better than cancelling, which
# Ray shows as a failure.
_RETURN_S = 3.0
_CONNECT_S = 55.0  # for a head node that is still starting
# Hides helper tasks from Ray's task list: they are not part of the job's work, and may be cancelled.
_UNLISTED = {"enable_task_events": False}


class _Actor:
    """The Ray actor that hosts a job's :class:`NodeEnd` on one node. It exits at the latest when its worker does."""

    def __init__(self, named_tmp: str) -> None:
        import ray

        kill_self = functools.partial(ray.kill, ray.get_runtime_context().current_actor)
        self._end = NodeEnd(_scratch_folder(named_tmp), kill_self)
        self._unused = threading.Timer(KEEP_S, kill_self)  # a driver may die before its first call
        self._unused.daemon = True
        self._unused.start()

    async def call(self, method: str, *arguments: object) -> bytes:
        self._unused.cancel()
        result: bytes = await getattr(self._end, method)(*arguments)
        return result


def _scratch_folder(named_tmp: str) -> bytes:
    """Returns where this node keeps intermediate files. ``named_tmp`` is the driver's choice, if it has one."""
    import ray

    directory = named_tmp or os.environ.get("MRCORE_RAY_TMP") or os.environ.get("RAY_object_spilling_directory")  # noqa: SIM112
    if directory:
        with contextlib.suppress(OSError):  # the worker reports an unwritable directory
            os.makedirs(directory, exist_ok=True)
        return os.fsencode(os.path.abspath(directory))
    return os.fsencode(getattr(ray.get_runtime_context(), "get_temp_dir", default_tmp)())  # older releases lack it


def _try_to_hold(folder: bytes) -> bool:
    """Occupies a Ray slot until the local mrcore worker releases it, and returns True.

    Returns False instead of raising if the worker is gone, which is normal at the end of a job.
    """
    try:
        hold_slot(folder)
    except OSError:
        return False
    return True


def _placeholder_task() -> None:
    """Does nothing. While pending, this task makes the autoscaler add a node."""


class RayPool:
    """Implements :class:`mrcore.distributed.dask_ray.pool.ForeignPool` for Ray.

    Args:
        address: passed to ``ray.init``. It is ignored if this process has already initialized Ray.

    Raises:
        ImportError: Ray is not installed.
    """

    def __init__(self, address: str) -> None:
        import ray

        self._ray: Any = ray
        self._address = address
        self.outlives_driver = False
        self._owns_session = False
        # Ray shows a driver as failed unless the thread that has called init() also calls shutdown().
        self._session_calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._holder: Any = ray.remote(_try_to_hold)  # created once: Ray registers each remote function with the GCS
        self.title = "Ray" if address == "auto" else f"Ray at {address}"
        self._actors: dict[str, Any] = {}
        self._placeholders: list[Any] = []  # placeholders for mrcore tasks that have no slot
        self._abandoned: list[Any] = []  # futures of references to slot-holding tasks that are no longer awaited
        self._nodes: list[str] = []  # the nodes with CPUs, as last listed

    async def open(self) -> None:
        """Connects to the cluster, unless the user's program has already initialized Ray."""
        if self._ray.is_initialized():
            return
        try:
            await await_connection(self._connect(), self._address, _CONNECT_S)
        except OSError as error:
            remedy = "check that it is running, or use the address that 'ray start --head' printed"
            raise MrcoreError(f"no answer from {self.title}: {remedy}") from error
        except (RuntimeError, ValueError) as error:  # Ray's message includes a remedy, such as for its token
            raise MrcoreError(f"cannot connect to {self.title}: {error}") from error
        self._owns_session = True

    async def _connect(self) -> None:
        """Calls ``ray.init`` on a dedicated thread, and retries if it times out on an unresponsive GCS."""
        options = {"log_to_driver": False, "logging_level": logging.ERROR, "namespace": "mrcore"}
        _start_thread(lambda: [call() for call in iter(self._session_calls.get, None)])
        start_time = time.monotonic()
        while not self._ray.is_initialized():
            try:
                await _call_in_daemon_thread(lambda: self._ray.init(self._address, **options), self._session_calls.put)
            except ConnectionError:
                if time.monotonic() - start_time < _CONNECT_S:  # a later error is Ray's own timeout for the GCS
                    raise
                await asyncio.sleep(1)

    async def nodes(self) -> Mapping[str, Node]:
        """Returns the live Ray nodes that have CPUs."""
        ray_nodes = await _call_in_daemon_thread(self._ray.nodes)
        nodes = {
            node["NodeID"]: Node(node["NodeManagerAddress"], slots, int(node["Resources"].get("memory", 0)))
            for node in ray_nodes
            if node["Alive"] and (slots := int(node["Resources"].get("CPU", 0)))
        }
        self._nodes = list(nodes)
        return nodes

    async def call(self, node: str, method: str, *arguments: object) -> bytes:
        """Calls a method on a node's actor. ``start`` creates the actor, and ``stop`` kills it."""
        if method == "build":
            return await self._build_of(node)
        if method == "stop":
            if (actor := self._actors.pop(node, None)) is not None:
                try:
                    await actor.call.remote(method)
                finally:  # the actor may have died, in which case the node gets a new one
                    async with asyncio.timeout(_RETURN_S):
                        await _call_in_daemon_thread(lambda: self._ray.kill(actor))
            return b""
        if method == "start":
            actor_class = self._ray.remote(_Actor)
            options = {"num_cpus": 0, "max_concurrency": _CALLS_MAX, "scheduling_strategy": _node_affinity(node)}
            options["lifetime"] = "detached" if self.outlives_driver else None
            named_tmp = os.environ.get("MRCORE_RAY_TMP", "")
            self._actors[node] = await _call_in_daemon_thread(
                lambda: actor_class.options(**options, **_UNLISTED).remote(named_tmp)
            )
        result: bytes = await self._actors[node].call.remote(method, *arguments)
        return result

    async def _build_of(self, node: str) -> bytes:
        """Returns the build string of a node. Raises ImportError if mrcore is not installed there."""

        def build() -> tuple[str, str]:  # nested, so it is pickled by value and runs without mrcore
            try:
                from mrcore.distributed.builds import own_build
            except ImportError as error:
                return "", str(error)
            return own_build(), ""

        task = self._ray.remote(build).options(num_cpus=0, scheduling_strategy=_node_affinity(node), **_UNLISTED)
        version, problem = await (await _call_in_daemon_thread(task.remote))
        if problem:
            raise ImportError(problem)
        return str(version).encode()

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Runs a task that holds one CPU of the given node, and waits for it to end."""
        phase = "mrcore-" + name.partition(".")[0].rpartition("-")[2].partition("x")[0]  # the dashboard groups by it
        task = self._holder.options(num_cpus=1, max_retries=0, name=phase, scheduling_strategy=_node_affinity(node))
        submitting = asyncio.ensure_future(_call_in_daemon_thread(lambda: task.remote(folder)))
        try:
            if not await (await asyncio.shield(submitting)):
                raise ConnectionError("mrcore's worker is gone")
        except asyncio.CancelledError:
            # The worker is about to stop, which ends the task. Ray aborts the driver if a task returns just as it is
            # cancelled, so close() cancels only the tasks that are still running then.
            self._abandoned.append(submitting)
            raise

    async def set_demand(self, tasks: int) -> None:
        """Keeps the given number of placeholder tasks pending, which only a new node may run.

        ``request_resources`` would replace the requests of other programs, and outlive a driver that is killed.
        """
        if tasks or self._placeholders:
            await _call_in_daemon_thread(lambda: self._resize_placeholders(tasks))

    def _resize_placeholders(self, tasks: int) -> None:
        """Drops finished placeholder tasks, then cancels or submits some until ``tasks`` are pending."""
        if self._placeholders:
            _, self._placeholders = self._ray.wait(self._placeholders, num_returns=len(self._placeholders), timeout=0)
        while len(self._placeholders) > tasks:
            self._ray.cancel(self._placeholders.pop())
        if len(self._placeholders) < tasks:
            new_nodes_only = (
                {"label_selector": {"ray.io/node-id": f"!in({','.join(self._nodes)})"}} if self._nodes else {}
            )
            task = self._ray.remote(_placeholder_task).options(
                num_cpus=1, max_retries=0, name="mrcore-waits", **new_nodes_only, **_UNLISTED
            )
            self._placeholders += [task.remote() for _ in range(tasks - len(self._placeholders))]

    async def close(self) -> None:
        """Stops the remaining actors and tasks, and shuts Ray down if this pool initialized it."""
        await self.set_demand(0)
        for actor in () if self.outlives_driver else self._actors.values():
            await _call_in_daemon_thread(functools.partial(self._ray.kill, actor))
        self._actors.clear()
        if self._abandoned:
            await _call_in_daemon_thread(
                functools.partial(self._cancel_unfinished, await asyncio.gather(*self._abandoned))
            )
        if self._owns_session:
            # Probe the GCS first. If it is unresponsive, this call can be abandoned, but shutdown() cannot.
            await _call_in_daemon_thread(self._ray.nodes)
            await _call_in_daemon_thread(self._ray.shutdown, self._session_calls.put)
        self._session_calls.put(None)

    def _cancel_unfinished(self, tasks: list[Any]) -> None:
        _, unfinished = self._ray.wait(tasks, num_returns=len(tasks), timeout=_RETURN_S, fetch_local=False)
        for task in unfinished:
            self._ray.cancel(task, force=True)


def _start_thread(run: Callable[[], object]) -> None:
    threading.Thread(target=run, name="mrcore-ray", daemon=True).start()


async def _call_in_daemon_thread(
    call: Callable[[], T], start: Callable[[Callable[[], None]], None] = _start_thread
) -> T:
    """Runs a blocking call on a daemon thread, so that it cannot delay program exit, and returns its result."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[T] = loop.create_future()

    def settle(setter: Callable[[Any], None], outcome: object) -> None:
        if not future.done():
            setter(outcome)

    def run() -> None:
        with contextlib.suppress(RuntimeError):  # the loop has ended
            try:
                result = call()
            except Exception as error:
                loop.call_soon_threadsafe(settle, future.set_exception, error)
            else:
                loop.call_soon_threadsafe(settle, future.set_result, result)

    start(run)
    return await future


def _node_affinity(node: str) -> object:
    """Returns a Ray scheduling strategy that pins a task or actor to a node."""
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    return NodeAffinitySchedulingStrategy(node, soft=False)

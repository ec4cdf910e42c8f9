"""The nodes of a Ray cluster: they give slots, and each has an actor of ours while a job runs.

The only module that imports ``ray``, and only when a job wants it.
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

_CALLS_MAX = 1000  # of one actor at a time
_RETURN_S = 3.0  # for a task to start, and to notice that its worker has stopped; Ray shows a cancelled one as failed
_CONNECT_S = 55.0  # for a head node that is still starting
_UNLISTED = {"enable_task_events": False}  # for what is no work of the job, and may end by being cancelled


class _Actor:
    """Keeps our end of a job on a node of Ray. It ends with its worker at the latest."""

    def __init__(self, named_tmp: str) -> None:
        import ray

        leave = functools.partial(ray.kill, ray.get_runtime_context().current_actor)
        self._end = NodeEnd(_scratch_folder(named_tmp), leave)
        self._unused = threading.Timer(KEEP_S, leave)  # a driver may die before its first call
        self._unused.daemon = True
        self._unused.start()

    async def call(self, method: str, *arguments: object) -> bytes:
        self._unused.cancel()
        result: bytes = await getattr(self._end, method)(*arguments)
        return result


def _scratch_folder(named_tmp: str) -> bytes:
    """Returns where this node keeps intermediate files. ``named_tmp`` is the driver's choice, if it has one."""
    import ray

    folder = named_tmp or os.environ.get("MRCORE_RAY_TMP") or os.environ.get("RAY_object_spilling_directory")  # noqa: SIM112
    if folder:
        with contextlib.suppress(OSError):  # the worker reports a folder that it cannot write
            os.makedirs(folder, exist_ok=True)
        return os.fsencode(os.path.abspath(folder))
    return os.fsencode(getattr(ray.get_runtime_context(), "get_temp_dir", default_tmp)())  # older releases lack it


def _try_to_hold(folder: bytes) -> bool:
    """Holds a slot; returns False if the worker is gone, which at the end of a job is no failure."""
    try:
        hold_slot(folder)
    except OSError:
        return False
    return True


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
        self.outlives_driver = False
        self._is_ours = False
        # Ray shows a driver as failed unless the thread that has called init() also calls shutdown().
        self._session_calls: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._holder: Any = ray.remote(_try_to_hold)  # made once: each remote function is registered with the GCS
        self.title = "Ray" if address == "auto" else f"Ray at {address}"
        self._actors: dict[str, Any] = {}
        self._waiting: list[Any] = []  # references to tasks that stand for ours without a slot
        self._abandoned: list[Any] = []  # futures of references to tasks that hold a slot, and that nobody awaits
        self._nodes: list[str] = []  # those with processors, as last seen

    async def open(self) -> None:
        """Connects to the cluster, unless the program has."""
        if self._ray.is_initialized():
            return
        try:
            await await_connection(self._connect(), self._address, _CONNECT_S)
        except OSError as error:
            how = "check that it is running, or use the address that 'ray start --head' printed"
            raise MrcoreError(f"no answer: {self.title}: {how}") from error
        except (RuntimeError, ValueError) as error:  # which say what to do, as about its token
            raise MrcoreError(f"cannot connect to {self.title}: {error}") from error
        self._is_ours = True

    async def _connect(self) -> None:
        options = {"log_to_driver": False, "logging_level": logging.ERROR, "namespace": "mrcore"}
        _start_thread(lambda: [call() for call in iter(self._session_calls.get, None)])
        began = time.monotonic()
        while not self._ray.is_initialized():
            try:
                await _beside(lambda: self._ray.init(self._address, **options), self._session_calls.put)
            except ConnectionError:
                if time.monotonic() - began < _CONNECT_S:  # later, it is Ray's own limit for a silent GCS
                    raise
                await asyncio.sleep(1)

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
        if method == "build":
            return await self._build_of(node)
        if method == "stop":
            if (actor := self._actors.pop(node, None)) is not None:
                try:
                    await actor.call.remote(method)
                finally:  # it may have died, and then the node gets another one
                    async with asyncio.timeout(_RETURN_S):
                        await _beside(lambda: self._ray.kill(actor))
            return b""
        if method == "start":
            made = self._ray.remote(_Actor)
            how = {"num_cpus": 0, "max_concurrency": _CALLS_MAX, "scheduling_strategy": _at(node)}
            how["lifetime"] = "detached" if self.outlives_driver else None
            named_tmp = os.environ.get("MRCORE_RAY_TMP", "")
            self._actors[node] = await _beside(lambda: made.options(**how, **_UNLISTED).remote(named_tmp))
        result: bytes = await self._actors[node].call.remote(method, *arguments)
        return result

    async def _build_of(self, node: str) -> bytes:
        def build() -> tuple[str, str]:  # nested, so it is pickled by value and runs without mrcore
            try:
                from mrcore.distributed.builds import own_build
            except ImportError as error:
                return "", str(error)
            return own_build(), ""

        task = self._ray.remote(build).options(num_cpus=0, scheduling_strategy=_at(node), **_UNLISTED)
        version, problem = await (await _beside(task.remote))
        if problem:
            raise ImportError(problem)
        return str(version).encode()

    async def hold(self, node: str, name: str, folder: bytes) -> None:
        """Submits a task for one processor of a node."""
        phase = "mrcore-" + name.partition(".")[0].rpartition("-")[2].partition("x")[0]  # the dashboard groups by it
        task = self._holder.options(num_cpus=1, max_retries=0, name=phase, scheduling_strategy=_at(node))
        submitting = asyncio.ensure_future(_beside(lambda: task.remote(folder)))
        try:
            if not await (await asyncio.shield(submitting)):
                raise ConnectionError("mrcore's worker is gone")
        except asyncio.CancelledError:
            # Its worker is about to stop, which ends the task. Ray aborts the driver if a task returns just as it is
            # cancelled, so close() cancels only those that are still there.
            self._abandoned.append(submitting)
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
            task = self._ray.remote(_arrive).options(
                num_cpus=1, max_retries=0, name="mrcore-waits", **elsewhere, **_UNLISTED
            )
            self._waiting += [task.remote() for _ in range(tasks - len(self._waiting))]

    async def close(self) -> None:
        """Ends all actors and tasks that are left, and the connection if it is ours."""
        await self.want(0)
        for actor in () if self.outlives_driver else self._actors.values():
            await _beside(functools.partial(self._ray.kill, actor))
        self._actors.clear()
        if self._abandoned:
            await _beside(functools.partial(self._cancel_unfinished, await asyncio.gather(*self._abandoned)))
        if self._is_ours:
            await _beside(self._ray.nodes)  # while the GCS is silent, this can be abandoned, unlike shutdown()
            await _beside(self._ray.shutdown, self._session_calls.put)
        self._session_calls.put(None)

    def _cancel_unfinished(self, tasks: list[Any]) -> None:
        _, unfinished = self._ray.wait(tasks, num_returns=len(tasks), timeout=_RETURN_S, fetch_local=False)
        for task in unfinished:
            self._ray.cancel(task, force=True)


def _start_thread(run: Callable[[], object]) -> None:
    threading.Thread(target=run, name="mrcore-ray", daemon=True).start()


async def _beside(call: Callable[[], T], start: Callable[[Callable[[], None]], None] = _start_thread) -> T:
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

    start(run)
    return await done


def _at(node: str) -> object:
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    return NodeAffinitySchedulingStrategy(node, soft=False)

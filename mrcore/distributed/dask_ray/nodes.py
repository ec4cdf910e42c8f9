"""Tracks the nodes of Dask or Ray during a job, and starts an mrcore worker on each node as it appears."""

from __future__ import annotations

import asyncio
import contextlib
import time
from typing import TypeVar

from mrcore.distributed.dask_ray.attempt_log import SupersededError
from mrcore.distributed.dask_ray.pool import EngineUnavailableError, NoWorkersError, worker_wait_s
from mrcore.distributed.dask_ray.relay import Relay
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from mrcore.distributed.dask_ray.relay import Driver

T = TypeVar("T")

NOTE_S = 12.0
"""How long the engine may be unresponsive before the user is notified."""
ANSWER_S_MIN = 15.0
"""The minimum timeout for a call to the engine, even if the wait for workers is set shorter."""
BEGIN_S_MIN = 60.0
"""The minimum timeout for connecting to the engine, and for starting the first worker."""
ALL_NODES_WAIT_S = 10.0
"""How long a starting job waits for all nodes before it proceeds with those that are ready."""
RESUMED_ALL_NODES_WAIT_S = 50.0
"""How long a resumed job waits for all nodes. It has to repeat the finished tasks of any node that is late."""
NODE_RETRY_S = 5.0
"""The delay before retrying a node whose worker has exited or failed to start."""
_PLACEHOLDERS_MAX = 2000  # the limit on placeholder tasks for an autoscaler; each costs the engine memory and messages
_POLL_S = 1.0
_STARTUP_POLL_S = 0.01
_CLOSE_S = 7.0


class Nodes:
    """Runs a relay for each node of the engine, and restarts failed ones. Used only on the pool's event loop.

    Args:
        driver: the state that the job's relays share.
    """

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._pool = driver.pool
        self._relays: dict[str, asyncio.Task[None]] = {}
        self._slots: dict[str, int] = {}
        self._retry_at: dict[str, float] = {}  # when each failed node will be retried
        self._worker_wait_s = worker_wait_s()
        self._last_error: BaseException | None = None  # from the latest node whose worker exited
        self._can_grow = True
        self._is_first_scan = True

    async def begin(self) -> None:
        """Connects to the engine, and returns when its nodes are ready, or at least some of them.

        Returns immediately if the engine has no nodes, because an autoscaler may add some once tasks are pending.

        Raises:
            UsageError: the nodes have different versions than this process.
            MrcoreError: the engine does not respond, or no node can run a worker.
        """
        async with self._waiting_for_engine(BEGIN_S_MIN):
            await self._pool.open()
        await self._start_missing()
        self._is_first_scan = False
        if not self._relays:
            return
        all_nodes_wait_s = (
            RESUMED_ALL_NODES_WAIT_S if self._driver.handover and self._driver.handover.run else ALL_NODES_WAIT_S
        )
        start_time = time.monotonic()
        while True:
            errors = [task.exception() for task in self._relays.values() if task.done()]
            for error in errors:
                if error is not None and (isinstance(error, UsageError) or len(errors) == len(self._relays)):
                    raise error
            ready_slots = await self._ask_server(lambda: self._driver.server.slots_for(""))
            expected_slots = sum(self._slots[name] for name, task in self._relays.items() if not task.done())
            waited_s = time.monotonic() - start_time
            if ready_slots and (ready_slots >= expected_slots or waited_s > all_nodes_wait_s):
                return
            if waited_s > BEGIN_S_MIN:
                self._raise_if_no_usable_nodes(waited_s)
            if waited_s > ALL_NODES_WAIT_S:  # the engine may have paused
                await self._start_missing()
            await asyncio.sleep(_POLL_S if waited_s > ALL_NODES_WAIT_S else _STARTUP_POLL_S)

    async def supervise(self) -> None:
        """Keeps starting workers on new nodes and retrying failed nodes, until cancelled or the engine is lost.

        Raises:
            MrcoreError: the engine has stopped responding, or has no working node.
        """
        last_had_slots = time.monotonic()
        while True:
            await asyncio.sleep(_POLL_S)
            self._forget_ended()
            await self._start_missing()
            await self._show_demand()
            if await self._ask_server(lambda: self._driver.server.slots_for("")):
                last_had_slots = time.monotonic()
            else:
                self._raise_if_no_usable_nodes(time.monotonic() - last_had_slots)

    async def _show_demand(self) -> None:
        """Reports the number of pending tasks to the engine's autoscaler."""
        pending = await self._ask_server(self._driver.server.coordinator.scheduler.count_pending)
        async with self._waiting_for_engine(ANSWER_S_MIN):
            try:
                await self._pool.set_demand(min(pending, _PLACEHOLDERS_MAX) if self._can_grow else 0)
            except OSError:  # the next poll determines whether the engine is gone
                return
            except Exception as error:  # for example, the engine's version lacks an option
                self._can_grow = False
                self._driver.note(f"{self._pool.title} will not autoscale for this job: {error}")

    @contextlib.asynccontextmanager
    async def _waiting_for_engine(self, min_timeout_s: float) -> AsyncIterator[None]:
        """Applies a timeout to a call to Dask or Ray, and notifies the user if the call is slow.

        The timeout is the job's wait for workers, but at least ``min_timeout_s``. The nodes' workers keep running in
        the meantime.
        """
        title = self._pool.title
        limit_s = max(self._worker_wait_s, min_timeout_s)
        text = f"{title} has not answered since {time.strftime('%H:%M:%S')}: waiting for up to {limit_s:.0f} s"
        timer = asyncio.get_running_loop().call_later(NOTE_S, self._driver.note, text)
        try:
            async with asyncio.timeout(limit_s):
                yield
        except TimeoutError:
            remedy = "check that it is running, or set MRCORE_WORKER_WAIT to more seconds"
            raise EngineUnavailableError(f"{title} has stopped responding for {limit_s:.0f} s: {remedy}") from None
        finally:
            timer.cancel()

    def _raise_if_no_usable_nodes(self, waited_s: float) -> None:
        """Raises an error if all nodes are incompatible, or if the wait for a working node has timed out."""
        errors = [task.exception() if task.done() else None for task in self._relays.values()]
        if errors and all(isinstance(error, UsageError) for error in errors):
            assert errors[0] is not None
            raise errors[0]
        if waited_s >= self._worker_wait_s:
            cause = "" if self._last_error is None else f" (last worker error: {self._last_error})"
            remedy = "start some, or set MRCORE_WORKER_WAIT to more seconds"
            raise NoWorkersError(f"{self._pool.title} has no workers after {self._worker_wait_s} s{cause}: {remedy}")

    async def close(self) -> None:
        """Stops the workers that hold no outputs for a later run, and disconnects from the engine."""
        for task in self._relays.values():
            task.cancel()
        await asyncio.gather(*self._relays.values(), return_exceptions=True)
        with contextlib.suppress(Exception):  # the engine may be gone
            async with asyncio.timeout(_CLOSE_S):
                await self._pool.close()

    async def _start_missing(self) -> None:
        """Lists the Dask or Ray nodes, and starts a relay (the task that supervises a worker) for each new one."""
        nodes = None
        async with self._waiting_for_engine(ANSWER_S_MIN):
            while nodes is None:
                try:
                    nodes = await self._pool.nodes()
                except Exception:  # each engine has its own errors for a lost connection, which may come back
                    await asyncio.sleep(_POLL_S)
        for name, node in nodes.items():
            if name not in self._relays:
                self._slots[name] = node.slots
                relay = Relay(self._driver, name, node, replaces=self._is_first_scan)
                self._relays[name] = asyncio.create_task(relay.run())

    def _forget_ended(self) -> None:
        """Drops the tasks of nodes whose worker has ended, after a delay, so that those nodes are retried.

        A node with a version mismatch is not retried. Raises SupersededError if a later run has taken over the job.
        """
        now = time.monotonic()
        for name, task in list(self._relays.items()):
            if task.done() and isinstance(error := task.exception(), SupersededError):
                raise error
            if not task.done() or isinstance(task.exception(), UsageError):
                continue
            if now > self._retry_at.setdefault(name, now + NODE_RETRY_S):
                self._last_error = task.exception()
                del self._relays[name], self._retry_at[name]

    async def _ask_server(self, function: Callable[[], T]) -> T:
        """Calls a function on the coordinator's thread, and returns its result."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[T] = loop.create_future()

        def settle(result: T) -> None:
            if not future.done():
                future.set_result(result)

        def ask() -> None:
            result = function()
            with contextlib.suppress(RuntimeError):  # the job is ending and the loop is closed
                loop.call_soon_threadsafe(settle, result)

        self._driver.server.loop.soon(ask)
        return await future

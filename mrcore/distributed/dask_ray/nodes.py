"""The nodes of another engine while a job runs: each gets a worker of ours as soon as it is there."""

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
"""When the engine has not answered for so long, the user is told."""
ANSWER_S_MIN = 15.0
"""How long an answer may take, however short the wait for workers is."""
BEGIN_S_MIN = 60.0
"""The same for connecting, and for the start of the first worker."""
ALL_S = 10.0
"""How long the first node waits for the others at the start of a job."""
RESUMED_ALL_S = 50.0
"""The same in a resumed job, which repeats the finished tasks of a node that is later."""
REST_S = 5.0
"""How long a node rests whose worker could not start, or has ended."""
_WANTED_MAX = 2000  # tasks that an autoscaler is shown; each costs the engine memory and messages
_LOOK_S = 1.0
_REGISTERED_S = 0.01
_CLOSE_S = 7.0


class Nodes:
    """See the module. It lives on the event loop of the pool.

    Args:
        driver: of the job.
    """

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._pool = driver.pool
        self._relays: dict[str, asyncio.Task[None]] = {}
        self._slots: dict[str, int] = {}
        self._rested: dict[str, float] = {}  # by node, when it is tried again
        self._no_node_s = worker_wait_s()
        self._last_error: BaseException | None = None  # of a node whose worker has ended
        self._can_grow = True
        self._is_first_look = True

    async def begin(self) -> None:
        """Connects to the engine, and returns when its nodes are ready, or at least some of them.

        An engine without nodes may get some once tasks wait, so the job begins.

        Raises:
            UsageError: the nodes differ from this program.
            MrcoreError: nobody answers, or no node can run a worker.
        """
        async with self._waiting_for_engine(BEGIN_S_MIN):
            await self._pool.open()
        await self._start_missing()
        self._is_first_look = False
        if not self._relays:
            return
        all_s = RESUMED_ALL_S if self._driver.handover and self._driver.handover.run else ALL_S
        began = time.monotonic()
        while True:
            errors = [task.exception() for task in self._relays.values() if task.done()]
            for error in errors:
                if error is not None and (isinstance(error, UsageError) or len(errors) == len(self._relays)):
                    raise error
            ready = await self._ask_server(lambda: self._driver.server.slots_for(""))
            wanted = sum(self._slots[name] for name, task in self._relays.items() if not task.done())
            waited_s = time.monotonic() - began
            if ready and (ready >= wanted or waited_s > all_s):
                return
            if waited_s > BEGIN_S_MIN:
                self._check_hope(waited_s)
            if waited_s > ALL_S:  # the engine may have paused
                await self._start_missing()
            await asyncio.sleep(_LOOK_S if waited_s > ALL_S else _REGISTERED_S)

    async def look_after(self) -> None:
        """Takes in nodes that are new, or have rested, until the engine is gone.

        Raises:
            MrcoreError: the engine does not answer any more, or has no node that works.
        """
        had_node = time.monotonic()
        while True:
            await asyncio.sleep(_LOOK_S)
            self._forget_ended()
            await self._start_missing()
            await self._show_demand()
            if await self._ask_server(lambda: self._driver.server.slots_for("")):
                had_node = time.monotonic()
            else:
                self._check_hope(time.monotonic() - had_node)

    async def _show_demand(self) -> None:
        pending = await self._ask_server(self._driver.server.coordinator.scheduler.count_pending)
        async with self._waiting_for_engine(ANSWER_S_MIN):
            try:
                await self._pool.want(min(pending, _WANTED_MAX) if self._can_grow else 0)
            except OSError:  # the next look finds out whether the engine is gone
                return
            except Exception as error:  # such as a release that lacks an option
                self._can_grow = False
                self._driver.note(f"{self._pool.title} will not grow for this job: {error}")

    @contextlib.asynccontextmanager
    async def _waiting_for_engine(self, least_s: float) -> AsyncIterator[None]:
        """Gives a block as long as the job would wait for workers, with a note if it is slow. Relays go on."""
        title = self._pool.title
        limit_s = max(self._no_node_s, least_s)
        text = f"{title} has not answered since {time.strftime('%H:%M:%S')}: waiting for up to {limit_s:.0f} s"
        timer = asyncio.get_running_loop().call_later(NOTE_S, self._driver.note, text)
        try:
            async with asyncio.timeout(limit_s):
                yield
        except TimeoutError:
            how = "check that it is running, or set MRCORE_WORKER_WAIT to more seconds"
            raise EngineUnavailableError(f"{title} has stopped responding for {limit_s:.0f} s: {how}") from None
        finally:
            timer.cancel()

    def _check_hope(self, waited_s: float) -> None:
        """Raises an error unless a node may still come that runs tasks."""
        errors = [task.exception() if task.done() else None for task in self._relays.values()]
        if errors and all(isinstance(error, UsageError) for error in errors):
            assert errors[0] is not None
            raise errors[0]
        if waited_s >= self._no_node_s:
            cause = "" if self._last_error is None else f" (the last one: {self._last_error})"
            how = "start some, or set MRCORE_WORKER_WAIT to more seconds"
            raise NoWorkersError(f"{self._pool.title} has no workers after {self._no_node_s} s{cause}: {how}")

    async def close(self) -> None:
        """Ends the workers that keep nothing for a later run, and leaves the engine."""
        for task in self._relays.values():
            task.cancel()
        await asyncio.gather(*self._relays.values(), return_exceptions=True)
        with contextlib.suppress(Exception):  # it may be gone
            async with asyncio.timeout(_CLOSE_S):
                await self._pool.close()

    async def _start_missing(self) -> None:
        nodes = None
        async with self._waiting_for_engine(ANSWER_S_MIN):
            while nodes is None:
                try:
                    nodes = await self._pool.nodes()
                except Exception:  # each engine has its own errors for a lost connection, which may come back
                    await asyncio.sleep(_LOOK_S)
        for name, node in nodes.items():
            if name not in self._relays:
                self._slots[name] = node.slots
                relay = Relay(self._driver, name, node, replaces=self._is_first_look)
                self._relays[name] = asyncio.create_task(relay.run())

    def _forget_ended(self) -> None:
        """Lets nodes be tried again whose workers have ended; but not those with another version."""
        now = time.monotonic()
        for name, task in list(self._relays.items()):
            if task.done() and isinstance(error := task.exception(), SupersededError):
                raise error
            if not task.done() or isinstance(task.exception(), UsageError):
                continue
            if now > self._rested.setdefault(name, now + REST_S):
                self._last_error = task.exception()
                del self._relays[name], self._rested[name]

    async def _ask_server(self, question: Callable[[], T]) -> T:
        """Calls a function on the thread of the coordinator."""
        loop = asyncio.get_running_loop()
        found: asyncio.Future[T] = loop.create_future()

        def settle(answer: T) -> None:
            if not found.done():
                found.set_result(answer)

        def ask() -> None:
            answer = question()
            with contextlib.suppress(RuntimeError):  # the job ends just now
                loop.call_soon_threadsafe(settle, answer)

        self._driver.server.loop.soon(ask)
        return await found

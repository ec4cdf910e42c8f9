"""The nodes of another engine while a job runs: each gets a worker of ours as soon as it is there."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from typing import TypeVar

from mrcore.distributed.dask_ray.relay import Relay
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.dask_ray.relay import Driver

T = TypeVar("T")

GONE_S = 15.0
"""When the engine has not answered for so long, it is gone."""
ALL_S = 10.0
"""How long the first node waits for the others at the start of a job."""
REST_S = 5.0
"""How long a node rests whose worker could not start, or has ended."""
NO_NODE_S = 600
"""How long a job waits while the engine has no node, unless ``$MRCORE_WORKER_WAIT`` says otherwise."""
_WANTED_MAX = 2000  # tasks that an autoscaler is shown; each costs the engine memory and messages
_LOOK_S = 1.0
_REGISTERED_S = 0.01
_CLOSE_S = 5.0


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
        self._no_node_s = _worker_wait_s()
        self._last_error: BaseException | None = None  # of a node whose worker has ended
        self._can_grow = True

    async def begin(self) -> None:
        """Connects to the engine, and returns when its nodes are ready, or at least some of them.

        An engine without nodes may get some once tasks wait, so the job begins.

        Raises:
            UsageError: the nodes differ from this program.
            MrcoreError: nobody answers, or no node can run a worker.
        """
        await self._pool.open()
        await self._start_missing()
        if not self._relays:
            return
        until = time.monotonic() + ALL_S
        while True:
            errors = [task.exception() for task in self._relays.values() if task.done()]
            for error in errors:
                if error is not None and (isinstance(error, UsageError) or len(errors) == len(self._relays)):
                    raise error
            ready = await self._ask_server(lambda: self._driver.server.slots_for(""))
            wanted = sum(self._slots[name] for name, task in self._relays.items() if not task.done())
            if ready and (ready >= wanted or time.monotonic() > until):
                return
            await asyncio.sleep(_REGISTERED_S)

    async def look_after(self) -> None:
        """Takes in nodes that are new, or have rested, until the engine is gone.

        Raises:
            MrcoreError: the engine does not answer any more, or has no node that works.
        """
        answered = time.monotonic()
        had_node = answered
        while True:
            await asyncio.sleep(_LOOK_S)
            self._forget_ended()
            try:
                async with asyncio.timeout(GONE_S):
                    await self._start_missing()
                answered = time.monotonic()
            except Exception as error:
                if time.monotonic() - answered > GONE_S:
                    raise MrcoreError(f"{self._pool.title} has stopped responding: run the job again") from error
                continue
            await self._show_demand()
            if await self._ask_server(lambda: self._driver.server.slots_for("")):
                had_node = time.monotonic()
            else:
                self._check_hope(time.monotonic() - had_node)

    async def _show_demand(self) -> None:
        pending = await self._ask_server(self._driver.server.coordinator.scheduler.count_pending)
        try:
            async with asyncio.timeout(GONE_S):
                await self._pool.want(min(pending, _WANTED_MAX) if self._can_grow else 0)
        except (OSError, TimeoutError):  # the next look finds out whether the engine is gone
            return
        except Exception as error:  # such as a release that lacks an option
            self._can_grow = False
            self._driver.note(f"{self._pool.title} will not grow for this job: {error}")

    def _check_hope(self, waited_s: float) -> None:
        """Raises an error unless a node may still come that runs tasks."""
        errors = [task.exception() if task.done() else None for task in self._relays.values()]
        if errors and all(isinstance(error, UsageError) for error in errors):
            assert errors[0] is not None
            raise errors[0]
        if waited_s >= self._no_node_s:
            cause = "" if self._last_error is None else f" (the last one: {self._last_error})"
            how = "start some, or set MRCORE_WORKER_WAIT to more seconds"
            raise UsageError(f"{self._pool.title} has no workers after {self._no_node_s} s{cause}: {how}")

    async def close(self) -> None:
        """Ends all workers, and leaves the engine."""
        for task in self._relays.values():
            task.cancel()
        await asyncio.gather(*self._relays.values(), return_exceptions=True)
        with contextlib.suppress(Exception):  # it may be gone
            async with asyncio.timeout(_CLOSE_S):
                await self._pool.close()

    async def _start_missing(self) -> None:
        for name, node in (await self._pool.nodes()).items():
            if name not in self._relays:
                self._slots[name] = node.slots
                self._relays[name] = asyncio.create_task(Relay(self._driver, name, node).run())

    def _forget_ended(self) -> None:
        """Lets nodes be tried again whose workers have ended; but not those with another version."""
        now = time.monotonic()
        for name, task in list(self._relays.items()):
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


def _worker_wait_s() -> int:
    text = os.environ.get("MRCORE_WORKER_WAIT") or str(NO_NODE_S)
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise UsageError(f"invalid MRCORE_WORKER_WAIT: {text!r}: write a number of seconds, such as 3600")
    return int(text)

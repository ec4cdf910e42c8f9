"""The nodes of another engine while a job runs: each gets a worker of ours as soon as it is there."""

from __future__ import annotations

import asyncio
import contextlib
import time

from mrcore.distributed.dask_ray.relay import Relay
from mrcore.errors import MrcoreError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.dask_ray.relay import Driver

GONE_S = 15.0
"""When the engine has not answered for so long, it is gone."""
ALL_S = 10.0
"""How long the first node waits for the others at the start of a job."""
REST_S = 5.0
"""How long a node rests whose worker could not start, or has ended."""
_LOOK_S = 1.0
_REGISTERED_S = 0.01
_CLOSE_S = 5.0


class Nodes:
    """See the module. It lives on the event loop of the pool.

    Args:
        driver: of the job.
    """

    def __init__(self, driver: Driver) -> None:
        self._driver, self._pool = driver, driver.pool
        self._relays: dict[str, asyncio.Task[None]] = {}
        self._slots: dict[str, int] = {}
        self._rested: dict[str, float] = {}  # by node, when it is tried again

    async def begin(self) -> None:
        """Connects to the engine, and returns when its nodes are ready, or at least some of them.

        Raises:
            UsageError: the engine has no nodes, or they differ from this program.
            MrcoreError: nobody answers, or no node can run a worker.
        """
        await self._pool.open()
        await self._start_missing()
        if not self._relays:
            raise UsageError(f"{self._pool.title} has no workers: start some first")
        until = time.monotonic() + ALL_S
        while True:
            errors = [task.exception() for task in self._relays.values() if task.done()]
            for error in errors:
                if error is not None and (isinstance(error, UsageError) or len(errors) == len(self._relays)):
                    raise error
            ready = await self._slots_now()
            wanted = sum(self._slots[name] for name, task in self._relays.items() if not task.done())
            if ready and (ready >= wanted or time.monotonic() > until):
                return
            await asyncio.sleep(_REGISTERED_S)

    async def look_after(self) -> None:
        """Takes in nodes that are new, or have rested, until the engine is gone.

        Raises:
            MrcoreError: the engine does not answer any more.
        """
        answered = time.monotonic()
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
                del self._relays[name], self._rested[name]

    async def _slots_now(self) -> int:
        """Returns how many attempts the coordinator could start now."""
        loop, server = asyncio.get_running_loop(), self._driver.server
        found: asyncio.Future[int] = loop.create_future()

        def count() -> None:
            with contextlib.suppress(RuntimeError):  # the job ends just now
                loop.call_soon_threadsafe(found.set_result, server.slots_for(""))

        server.loop.soon(count)
        return await found

"""Knows the cluster through one ``mrcore cluster watch``, which runs only while somebody looks.

All callers share its last line, so a look costs no process and no question. If the service is killed, the command ends
at its next line, because nobody reads it.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from typing import Annotated

import msgspec

from mrcore.errors import reason
from mrcore.service.cluster_messages import ClusterCoordinator, ClusterJob, ClusterLog, Holding, Ring
from mrcore.service.refusal import Refusal

EVERY_S = 2.0
IDLE_S = 30.0
"""How often the command asks, and for how long after the last look."""
FRESH_S = 6.0
PATIENCE_S = 8.0
"""A caller waits for a new line if the last one is older than the first time, but no longer than the second."""
LINE_BYTES_MAX = 64 << 20
_Time = Annotated[float, msgspec.Meta(ge=0, le=1e11)]


class SeenWorker(msgspec.Struct, frozen=True):
    """A worker in a line; see :class:`mrcore.service.cluster_messages.ClusterWorker`."""

    name: str
    host: str
    state: str
    slots: int
    busy: int
    memory_bytes: int
    build: str
    addresses: list[str]
    clock_ahead_ms: int | None
    disk: tuple[int, int] | None = None


class SeenEviction(msgspec.Struct, frozen=True):
    """Why a worker was evicted."""

    worker: str
    evidence: str


class SeenMember(msgspec.Struct, frozen=True):
    """A member in a line."""

    name: str
    host: str
    status: str
    since: _Time
    in_ring: bool


class SeenDataset(msgspec.Struct, frozen=True):
    """A dataset in a line."""

    name: str
    written_ms: Annotated[int, msgspec.Meta(ge=0, le=10**14)]
    parts: int
    size_bytes: int
    replicas: int
    least: int
    holders: list[Holding] | None


class Look(msgspec.Struct, frozen=True):
    """A line of the command."""

    at: _Time = 0.0
    error: str = ""
    workers: list[SeenWorker] = []
    evictions: list[SeenEviction] = []
    jobs: list[ClusterJob] = []
    coordinators: list[ClusterCoordinator] = []
    log: ClusterLog | None = None
    members: list[SeenMember] = []
    ring: Ring | None = None
    datasets: list[SeenDataset] = []
    missing: dict[str, str] = {}


class ClusterWatch:
    """See the module. All calls are made on the event loop.

    Args:
        options: with which a command reaches the cluster.
    """

    def __init__(self, options: tuple[str, ...]) -> None:
        self._options = options
        self._wanted = asyncio.Event()
        self._heard = asyncio.Event()
        self._last: Look | None = None
        self._heard_s = 0.0
        self._looked_s = 0.0

    async def look(self) -> Look:
        """Returns the cluster as it was a few seconds ago at most.

        Raises:
            Refusal: it does not answer.
        """
        self._looked_s = time.monotonic()
        last = self._last
        self._wanted.set()
        if last is None or self._looked_s - self._heard_s > FRESH_S:
            last = None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(PATIENCE_S):
                    await self._heard.wait()
                last = self._last
        if last is None or last.error:
            why = last.error if last else f"no answer within {PATIENCE_S:g} s: see 'mrcore cluster show'"
            raise Refusal(502, "cluster_unreachable", f"cannot see the cluster: {why}", {"Retry-After": "5"})
        return last

    async def run(self) -> None:
        """Works until it is cancelled."""
        while await self._wanted.wait():
            try:
                trouble = await self._follow()
            except OSError as error:
                trouble = f"cannot start a process: {reason(error)}: try again"
            if trouble:
                self._hear(Look(error=trouble))
                await asyncio.sleep(EVERY_S)
            if time.monotonic() - self._looked_s > PATIENCE_S:  # else somebody may be waiting
                self._wanted.clear()

    async def _follow(self) -> str:
        """Runs the command until nobody looks any more. Returns why it has ended before; empty: it has not."""
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-P",
            "-m",
            "mrcore",
            "cluster",
            "watch",
            f"--every={int(1000 * EVERY_S)}ms",
            *self._options,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
            limit=LINE_BYTES_MAX,
        )
        assert process.stdout is not None
        said = "'mrcore cluster watch' has ended: try again"
        try:
            while time.monotonic() - self._looked_s < IDLE_S:
                async with asyncio.timeout(IDLE_S):
                    line = await process.stdout.readline()
                if not line:
                    return said
                if line.startswith(b"{"):
                    self._hear(msgspec.json.decode(line, type=Look))
                else:
                    said = line.decode(errors="replace").strip().removeprefix("mrcore: ") or said
        except (TimeoutError, ValueError, msgspec.MsgspecError) as error:
            return f"no valid output from 'mrcore cluster watch': {str(error) or 'it is silent'}: try again"
        finally:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.communicate()
        return ""

    def _hear(self, look: Look) -> None:
        self._last = look
        self._heard_s = time.monotonic()
        self._heard.set()  # which wakes all that wait now
        self._heard.clear()

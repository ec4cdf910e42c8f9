"""Monitors the cluster through one ``mrcore cluster watch`` process, which runs only while there are requests.

The command prints one snapshot per line. All callers share the latest snapshot, so a request starts no process and
sends no query. If the service is killed, the command exits when it next writes to the closed pipe.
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
"""The command's polling interval, and how long it keeps running after the last request."""
FRESH_S = 6.0
SNAPSHOT_TIMEOUT_S = 8.0
"""If the latest snapshot is older than ``FRESH_S``, a caller waits up to ``SNAPSHOT_TIMEOUT_S`` for a new one."""
LINE_BYTES_MAX = 64 << 20
_Time = Annotated[float, msgspec.Meta(ge=0, le=1e11)]


class SeenWorker(msgspec.Struct, frozen=True):
    """A worker in a snapshot; see :class:`mrcore.service.cluster_messages.ClusterWorker`."""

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
    """An entry of the membership list in a snapshot."""

    name: str
    host: str
    status: str
    since: _Time
    in_ring: bool


class SeenDataset(msgspec.Struct, frozen=True):
    """A cluster dataset in a snapshot."""

    name: str
    written_ms: Annotated[int, msgspec.Meta(ge=0, le=10**14)]
    parts: int
    size_bytes: int
    replicas: int
    least: int
    holders: list[Holding] | None


class Look(msgspec.Struct, frozen=True):
    """A snapshot of the cluster: one line of output from ``mrcore cluster watch``."""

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
    """Provides recent cluster snapshots, running ``mrcore cluster watch`` on demand. Must be used on the event loop.

    Args:
        options: the command-line options for connecting to the cluster.
    """

    def __init__(self, options: tuple[str, ...]) -> None:
        self._options = options
        self._wanted = asyncio.Event()
        self._snapshot_arrived = asyncio.Event()
        self._last: Look | None = None
        self._last_snapshot_s = 0.0
        self._last_request_s = 0.0

    async def snapshot(self) -> Look:
        """Returns a snapshot of the cluster that is at most a few seconds old.

        Raises:
            Refusal: the cluster does not respond.
        """
        self._last_request_s = time.monotonic()
        last = self._last
        self._wanted.set()
        if last is None or self._last_request_s - self._last_snapshot_s > FRESH_S:
            last = None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(SNAPSHOT_TIMEOUT_S):
                    await self._snapshot_arrived.wait()
                last = self._last
        if last is None or last.error:
            cause = last.error if last else f"no answer within {SNAPSHOT_TIMEOUT_S:g} s: see 'mrcore cluster show'"
            raise Refusal(502, "cluster_unreachable", f"cannot see the cluster: {cause}", {"Retry-After": "5"})
        return last

    async def run(self) -> None:
        """Runs the watch command whenever snapshots are requested, until cancelled."""
        while await self._wanted.wait():
            try:
                failure = await self._follow()
            except OSError as error:
                failure = f"cannot start a process: {reason(error)}: try again"
            if failure:
                self._publish(Look(error=failure))
                await asyncio.sleep(EVERY_S)
            if time.monotonic() - self._last_request_s > SNAPSHOT_TIMEOUT_S:  # otherwise a caller may still be waiting
                self._wanted.clear()

    async def _follow(self) -> str:
        """Reads snapshots from the command until requests stop. Returns an error message if it failed, otherwise ""."""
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
        last_message = "'mrcore cluster watch' has ended: try again"
        try:
            while time.monotonic() - self._last_request_s < IDLE_S:
                async with asyncio.timeout(IDLE_S):
                    line = await process.stdout.readline()
                if not line:
                    return last_message
                if line.startswith(b"{"):
                    self._publish(msgspec.json.decode(line, type=Look))
                else:
                    last_message = line.decode(errors="replace").strip().removeprefix("mrcore: ") or last_message
        except (TimeoutError, ValueError, msgspec.MsgspecError) as error:
            return f"no valid output from 'mrcore cluster watch': {str(error) or 'it timed out'}: try again"
        finally:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
            await process.communicate()
        return ""

    def _publish(self, snapshot: Look) -> None:
        self._last = snapshot
        self._last_snapshot_s = time.monotonic()
        self._snapshot_arrived.set()  # wakes all current waiters
        self._snapshot_arrived.clear()

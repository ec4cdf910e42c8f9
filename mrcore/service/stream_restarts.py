"""Restarts the streams of the service that have crashed or failed, with exponential back-off.

A stream should be running while its directory has the marker file ``wanted``. Each start creates the marker, and a
request to stop, drain or kill removes it first. So after a crash at any point, the service knows which streams to
restart.

A stream that a signal stopped while the service was down, as at a reboot, is restarted too. One that cannot start when
a user starts it stays ``failed``, and one that has since been run by hand is left alone. While a stream waits for its
restart, it counts towards ``--streams``. A manual start resets the count of restarts, and a restart never recreates a
state that was deleted.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime
import os
import signal
import time

from msgspec.structs import replace

from mrcore.service.refusal import Refusal
from mrcore.service.stream_folder import StreamEnd, StreamFolder, StreamOrder, served_ids
from mrcore.service.stream_reading import find_stream
from mrcore.service.times import time_text
from mrcore.storage.job_history.stream_records import end_record, find_record, record_by_id

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from mrcore.service.database import Database
    from mrcore.service.stream_messages import Stream, StreamDetail

POLL_S = 0.25
DELAY_S = 1.0
DELAY_S_MAX = 300.0
HEALTHY_S = 60.0
PROGRESS_S = 10.0
"""A run of ``HEALTHY_S`` resets the restart count. ``PROGRESS_S`` is enough if it crashed after a checkpoint."""
_LAST_REQUESTS = """
SELECT subject, what, max(number) FROM audit
WHERE what IN ('started stream', 'stopped stream', 'drained stream', 'killed stream') GROUP BY subject
"""


@dataclasses.dataclass(slots=True)
class _Pending:
    """A scheduled restart. ``restarts`` counts the consecutive earlier ones; ``due_s`` is monotonic time."""

    order: StreamOrder
    end: StreamEnd
    restarts: int
    due_s: float


def delay_s(restarts: int) -> float:
    """Returns the backoff in seconds after the given number of consecutive restarts."""
    return min(DELAY_S_MAX, DELAY_S * 2.0 ** min(restarts, 30))


def was_healthy(stream: StreamDetail, end: StreamEnd) -> bool:
    """Returns whether a finished run lasted long enough, by its last status, to reset the restart count."""
    if stream.started is None or stream.updated is None:
        return False
    lasted = datetime.datetime.fromisoformat(stream.updated) - datetime.datetime.fromisoformat(stream.started)
    has_progressed = end.outcome == "crashed" and stream.checkpoint is not None
    return lasted.total_seconds() >= (PROGRESS_S if has_progressed else HEALTHY_S)


class StreamRestarts:
    """Watches the service's streams and restarts those that crash or fail. Must be used on the event loop.

    Args:
        changing: the lock held while a stream is being started or stopped.
        restart: restarts a stream, given its directory and its last start instructions with updated counts.
        default_max: the limit on consecutive restarts for streams started by a release that had no restarts.
    """

    def __init__(
        self,
        database: Database,
        changing: asyncio.Lock,
        default_max: int,
        restart: Callable[[StreamFolder, StreamOrder], Awaitable[None]],
        note: Callable[[str], None],
    ) -> None:
        self._database = database
        self._lifecycle_lock = changing
        self._default_max = default_max
        self._restart = restart
        self._note = note
        self._watched: dict[str, int] = {}  # by ID: the exit status of its last run, or 0
        self._pending: dict[str, _Pending] = {}
        self._found_dead: set[str] = set()  # streams that were down when the service started

    def watch(self, identity: str) -> Callable[[int], None]:
        """Starts watching a new run of a stream. Returns the callback for the exit status of its process."""
        self._watched[identity] = 0
        self._pending.pop(identity, None)
        self._found_dead.discard(identity)

        def ended(status: int) -> None:
            if identity in self._watched:
                self._watched[identity] = status

        return ended

    def describe(self, stream: Stream) -> None:
        """Sets ``restart_at`` and ``error`` on a stream if a restart is scheduled for it."""
        if (pending := self._pending.get(stream.id)) is not None:
            stream.restart_at = time_text(time.time() + max(0.0, pending.due_s - time.monotonic()))
            stream.error = pending.end.error

    async def recover(self) -> None:
        """Resumes watching the streams that should be running, after a restart of the service."""
        folders = [StreamFolder(identity) for identity in served_ids()]
        legacy = [
            (folder, order)
            for folder in folders
            if (order := folder.order()) is not None and order.max_restarts is None
        ]
        if legacy:  # started by 0.9.0, where only the audit log distinguishes a crash from a requested kill
            last_requests = await self._database.read(lambda db: {row[0]: row[1] for row in db.execute(_LAST_REQUESTS)})
            for folder, order in legacy:
                is_wanted = last_requests.get(folder.id) == "started stream" and folder.end() is None
                with contextlib.suppress(OSError):  # retried when the service next starts
                    folder.write_order(replace(order, max_restarts=self._default_max if is_wanted else 0))
        for folder in folders:
            if folder.is_wanted:
                self._watched[folder.id] = 0
                if not folder.is_alive:
                    self._found_dead.add(folder.id)

    async def run(self) -> None:
        """Polls the watched streams and handles their exits, until cancelled."""
        while True:
            for identity in list(self._watched):
                with contextlib.suppress(OSError):  # the next round tries again
                    if not (folder := StreamFolder(identity)).is_alive:
                        async with self._lifecycle_lock:
                            await self._handle_end(folder)
            await asyncio.sleep(POLL_S)

    async def _handle_end(self, folder: StreamFolder) -> None:
        """Handles a stream whose process has exited: stops watching it, schedules a restart, or runs a due restart."""
        if folder.is_alive:  # a user started it in the meantime
            return
        stream = await asyncio.to_thread(find_stream, folder.id, is_whole=False)
        order = folder.order()
        end = folder.end() or StreamEnd("crashed", _cause(self._watched[folder.id], stream))
        if stream is None or order is None:  # it was deleted, or cannot be read just now
            if not folder.is_wanted:
                self._forget(folder)
        elif not folder.is_wanted or stream.state != ("stopped" if end.is_signalled else "restarting"):
            self._forget(folder)
        elif (pending := self._pending.get(folder.id)) is None or pending.order != order:
            restarts = 0 if end.is_signalled or was_healthy(stream, end) else order.restarts
            await self._schedule(folder, _Pending(order, end, restarts, 0.0))
        elif time.monotonic() >= pending.due_s:
            await self._try_restart(folder, pending)

    async def _schedule(self, folder: StreamFolder, pending: _Pending) -> None:
        """Schedules a restart with backoff, or gives up if the restart limit is reached."""
        end = pending.end
        count = pending.restarts
        if count < (pending.order.max_restarts or 0):
            pending.due_s = time.monotonic() + delay_s(count)
            self._pending[folder.id] = pending
            if not end.is_signalled:
                self._note(f"stream {folder.id} has {end.outcome}, and restarts in {delay_s(count):g} s: {end.error}")
            return
        error = f"not restarted after {count + 1} failures in a row: {end.error}"
        self._note(f"stream {folder.id} was {error}")
        with contextlib.suppress(OSError):
            await asyncio.to_thread(_give_up, folder, replace(end, error=error))
        self._forget(folder)

    async def _try_restart(self, folder: StreamFolder, pending: _Pending) -> None:
        """Restarts a stream whose backoff has elapsed, and schedules another try if that fails."""
        order = pending.order
        end = pending.end
        # The service is still up, so the signal was a deliberate stop and not a machine shutdown.
        if end.is_signalled and folder.id not in self._found_dead:
            self._forget(folder)
            return
        pending.restarts += 1
        try:
            if find_record(os.fsencode(order.state)) is not None and not os.path.isdir(order.state):
                raise Refusal(
                    409,
                    "state_gone",
                    f"the stream's state directory is gone: {order.state}: start the stream manually, from scratch",
                )
            counts = {"restarts": pending.restarts, "restarts_total": order.restarts_total + 1}
            await self._restart(folder, replace(order, **counts, last_error=end.error))
        except (Refusal, OSError) as error:
            pending.end = StreamEnd("failed", f"the stream cannot be started: {error}")
            await self._schedule(folder, pending)

    def _forget(self, folder: StreamFolder) -> None:
        """Stops watching a stream, and cancels and disables its restarts."""
        folder.disable_restarts()
        del self._watched[folder.id]
        self._pending.pop(folder.id, None)


def _cause(status: int, stream: StreamDetail | None) -> str:
    """Returns the error message for a process that exited without recording why."""
    if status < 0:
        hint = ", perhaps for lack of memory" if -status == signal.SIGKILL else ""
        return f"the stream's process was killed by signal {-status}{hint}: see its log"
    if status > 0:
        return f"the stream's process exited with status {status}: see its log"
    return (stream.error if stream else None) or ""


def _give_up(folder: StreamFolder, end: StreamEnd) -> None:
    """Records why a stream is no longer restarted, both for the API and for ``mrcore stream show``."""
    if (record := record_by_id(folder.id)) is not None:
        end_record(record, end.outcome, end.error)
    folder.write_end(end)

"""Starts, stops, drains and deletes streams. The methods raise Refusal or OSError.

Everything that must survive a restart of the service is in files and locks. To stop or drain a running stream, the
service runs ``mrcore stream stop`` or ``drain``, which also works for streams that were started manually.

A stream's bundle is kept until it is drained or deleted. A standby shows as ``starting``. An ended stream whose state
is in an object store has no statistics here; only ``mrcore stream show URL`` has them.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import signal
from typing import Literal, TypeVar

import msgspec

from mrcore.base.urls import is_url
from mrcore.service.access import audit
from mrcore.service.commands import start_detached, start_with_files
from mrcore.service.refusal import Refusal
from mrcore.service.state_folder import ON_MACHINE
from mrcore.service.stream_folder import StreamEnd, StreamFolder, StreamOrder, served_ids, write_pid
from mrcore.service.stream_lines import StreamLines
from mrcore.service.stream_messages import ALIVE, NewStream, Stream, StreamDetail
from mrcore.service.stream_reading import all_streams, brief, find_stream, run_id_of
from mrcore.service.stream_restarts import StreamRestarts
from mrcore.service.stream_states import record_of
from mrcore.service.times import time_text
from mrcore.storage.job_history.stream_records import find_record, forget_record, stream_id
from mrcore.storage.outputs.output_owners import Submitter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.service.access import Caller
    from mrcore.service.bundles import Bundles
    from mrcore.service.database import Database
    from mrcore.service.settings import Settings

S = TypeVar("S", bound=Stream)
RUNNER = "mrcore.cli.served_stream"
KEPT_MAX = 1000
_AUDITED = {"stop": "stopped stream", "drain": "drained stream", "kill": "killed stream"}


class StreamController:
    """Carries out requests about streams. All calls are made on the event loop."""

    def __init__(self, settings: Settings, database: Database, bundles: Bundles, note: Callable[[str], None]) -> None:
        self._settings = settings
        self._database = database
        self._note = note
        self._lines = StreamLines(settings, bundles)
        self._lifecycle_lock = asyncio.Lock()
        self._end_requests: set[tuple[str, str]] = set()  # (stream ID, action) of each running stop or drain command
        self.restarts = StreamRestarts(database, self._lifecycle_lock, settings.restarts_max, self._restart, note)

    async def all(self, caller: Caller) -> list[Stream]:
        """Returns all streams that the caller may see."""
        streams = await asyncio.to_thread(all_streams, with_outside=caller.sees_outside)
        return [self._with_pending_actions(stream) for stream in streams]

    async def detail(self, caller: Caller, identity: str) -> StreamDetail:
        """Returns the full description of a stream. One that the caller may not see counts as unknown."""
        if (stream := await asyncio.to_thread(find_stream, identity, with_outside=caller.sees_outside)) is None:
            raise Refusal(
                404, "no_stream", f"no stream {identity}: it was deleted or never existed: see 'mrcore stream list'"
            )
        return self._with_pending_actions(stream)

    def _with_pending_actions(self, stream: S) -> S:
        """Updates and returns a stream's description to reflect a pending stop, drain or restart.

        A stream counts as alive while a stop or drain command is running, since that command would also end a new run.
        """
        if (stream.id, "stop") in self._end_requests:
            stream.state = "stopping"
            stream.can_start = False
        elif (stream.id, "drain") in self._end_requests:
            stream.state = "draining"
            stream.can_start = False
        elif stream.state == "restarting":
            self.restarts.describe(stream)
        return stream

    # ---- starting ---------------------------------------------------------------------------------

    async def start(self, who: Caller, new: NewStream, key: str | None, again: str | None = None) -> Stream:
        """Starts a stream, and returns its summary.

        Args:
            key: an idempotency key. If the caller has used it before, the earlier stream is returned and none is
                started.
            again: the ID of the stream, if an existing stream is being started again.
        """
        return await asyncio.shield(self._start(who, new, key, again))  # finish even if the client disconnects

    async def start_again(self, caller: Caller, identity: str, key: str | None) -> Stream:
        """Starts a stream with its last submission. Its paths and options are validated again."""
        stream = _check_owner(caller, await self.detail(caller, identity))
        if stream.submission is None:
            raise _not_served(identity, "run its command again")
        return await self.start(caller, stream.submission, key, identity)

    async def _start(self, caller: Caller, submission: NewStream, key: str | None, expected_id: str | None) -> Stream:
        """Validates and launches a stream, and returns its summary. A repeated idempotency ``key`` launches nothing."""
        digest = hashlib.sha256(msgspec.json.encode(("stream", submission, expected_id), order="sorted")).digest()
        async with self._lifecycle_lock:
            row = self._database.row("SELECT digest, id FROM keys WHERE owner = ? AND key = ?", caller.name, key)
            if row is not None and row[0] != digest:
                raise Refusal(
                    422,
                    "key_used",
                    f"this Idempotency-Key was used for a different request, which started {row[1]}: choose another "
                    "key",
                )
            if row is not None:
                return brief(await self.detail(caller, row[1]))
            folder, order = await asyncio.to_thread(self._prepare, caller, submission, expected_id)
            await self._database.write(lambda db: audit(db, caller, "started stream", folder.id))
            await self._launch(folder, order)
            # Store the key last. If it were stored and the launch failed, a retry would start nothing.
            if key is not None:
                key_row = caller.name, key, digest, folder.id, order.started
                await self._database.write(
                    lambda db: db.execute("INSERT OR IGNORE INTO keys VALUES (?,?,?,?,?)", key_row)
                )
            return brief(await self.detail(caller, folder.id))

    async def _restart(self, folder: StreamFolder, last: StreamOrder) -> None:
        """Restarts a crashed stream after validating its paths and options again.

        The caller holds ``_lifecycle_lock``.
        """

        def renew() -> StreamOrder:
            state = self._state_of(last.submission, folder.id)
            words = self._lines.of_stream(last.submission, state, Submitter(last.owner, last.is_admin))
            fields = {"started": time_text(), "roots": self._settings.roots, "previous": _last_run_id(last.state)}
            self._check_stream_limits(folder.id, counts_waiting=False)
            return msgspec.structs.replace(last, words=words, **fields)

        order = await asyncio.to_thread(renew)
        await self._launch(folder, order)
        self._database.write_later(lambda db: audit(db, ON_MACHINE, "restarted stream", folder.id))

    async def _launch(self, folder: StreamFolder, order: StreamOrder) -> None:
        """Records the start durably, and spawns the stream's process with its lock and log."""
        on_exit = self.restarts.watch(folder.id)
        lock, log = await asyncio.to_thread(folder.begin, order)
        try:
            if order.restarts:
                with contextlib.suppress(OSError):
                    os.write(log, f"mrcore: {order.started}: restart {order.restarts_total}\n".encode())
            process = start_with_files(["-m", RUNNER, folder.id], lock, log, order.roots[0], on_exit)
            write_pid(lock, process.pid)
        except OSError:
            if not order.restarts:  # a manual start reports the error, so it must not be retried later
                folder.disable_restarts()
            raise
        finally:
            os.close(lock)
            os.close(log)

    def _state_of(self, submission: NewStream, expected_id: str | None) -> str:
        """Returns the resolved path or URL of a stream's state.

        The stream's ID is a hash of that location. Raises Refusal if ``expected_id`` is given and the ID differs.
        """
        state = self._lines.state_of(submission)
        if expected_id not in (None, stream_id(os.fsencode(state))):
            raise Refusal(
                409, "state_moved", f"{submission.state} now resolves to another directory: start a new stream with it"
            )
        return state

    def _prepare(self, caller: Caller, new: NewStream, expected_id: str | None) -> tuple[StreamFolder, StreamOrder]:
        """Checks that the caller may start the stream, and returns its directory and start instructions."""
        state = self._state_of(new, expected_id)
        folder = StreamFolder(stream_id(os.fsencode(state)))
        owner = caller.name
        if (existing := find_stream(folder.id, is_whole=False)) is not None:
            owner = _check_owner(caller, existing).owner or owner
            if self._with_pending_actions(existing).state in ALIVE:
                raise Refusal(
                    409,
                    "already_running",
                    f"stream {existing.id} is already using the state directory {new.state}: stop it first",
                )
            if existing.state == "drained" and os.path.isdir(state):
                raise Refusal(
                    409,
                    "drained",
                    f"stream {existing.id} was drained and cannot continue: choose another state directory and output",
                )
        self._check_stream_limits(folder.id)
        words = self._lines.of_stream(new, state, Submitter(owner, caller.may("admin")))
        settings = self._settings
        restarts_max = settings.restarts_max if new.max_restarts is None else new.max_restarts
        order = StreamOrder(
            owner,
            time_text(),
            new,
            state,
            words,
            settings.roots,
            _last_run_id(state),
            caller.may("admin"),
            restarts_max,
        )
        return folder, order

    def _check_stream_limits(self, identity: str, *, counts_waiting: bool = True) -> None:
        """Raises Refusal if too many streams are running or stored.

        With ``counts_waiting``, a stream that awaits a restart counts as running, so new streams cannot take its slot.
        """
        stream_ids = served_ids()
        streams_max = self._settings.streams_max
        others = [folder for folder in map(StreamFolder, stream_ids) if folder.id != identity]
        if sum([folder.is_alive or (counts_waiting and _is_restarting(folder)) for folder in others]) >= streams_max:
            remedy = "stop a stream, or ask the administrator for a higher limit"
            raise Refusal(409, "too_many", f"the --streams limit is reached ({streams_max}): {remedy}")
        if len(stream_ids) >= KEPT_MAX and identity not in stream_ids:
            raise Refusal(
                409,
                "too_many",
                f"the service has reached its limit of {KEPT_MAX:,} recorded streams: delete some that have ended",
            )

    # ---- ending -----------------------------------------------------------------------------------

    async def end(self, who: Caller, identity: str, action: Literal["stop", "drain", "kill"]) -> Stream:
        """Requests a stream to stop, drain or be killed, and returns its summary without waiting."""
        async with self._lifecycle_lock:
            stream = _check_owner(who, await self.detail(who, identity))
            folder = StreamFolder(identity)
            if stream.state not in (("running", "draining") if action == "drain" else (*ALIVE, "restarting")):
                remedy = "drain it once it is running" if action == "drain" else "there is nothing to stop"
                raise Refusal(409, "not_running", f"not running: stream {identity}: it is {stream.state}: {remedy}")
            # It may be running inside a user's notebook process.
            if action == "kill" and stream.state in ALIVE and not folder.is_alive:
                raise _not_served(identity, "stop it without the 'kill' option")
            await asyncio.to_thread(folder.disable_restarts)
            if stream.state == "restarting":
                with contextlib.suppress(OSError):  # then it stays crashed or failed
                    await asyncio.to_thread(folder.write_end, StreamEnd("stopped"))
            elif action == "kill":
                folder.send(signal.SIGKILL)
            elif stream.state == "starting":  # ``mrcore stream stop`` needs its state, which does not exist yet
                folder.send(signal.SIGTERM)
                with contextlib.suppress(OSError):  # the signal may come before the process handles it
                    await asyncio.to_thread(folder.write_end, StreamEnd("stopped"))
            elif (record := await asyncio.to_thread(record_of, identity)) is not None and not record.outcome:
                self._request_end(identity, action, record.state)
            with contextlib.suppress(Refusal):  # stopping must work on a full disk, since it frees space
                await self._database.write(lambda db: audit(db, who, _AUDITED[action], identity))
            return brief(await self.detail(who, identity))

    def _request_end(self, identity: str, action: str, state: str) -> None:
        """Runs ``mrcore stream ACTION`` in the background, unless it is already running for this stream."""

        def ended(status: int) -> None:
            self._end_requests.discard((identity, action))
            if status:
                self._note(f"'mrcore stream {action}' of stream {identity} exited with status {status}")

        if (identity, action) not in self._end_requests:
            start_detached(["-m", "mrcore", "stream", action, state], b"", "/", ended)
            self._end_requests.add((identity, action))

    async def delete(self, who: Caller, identity: str) -> None:
        """Deletes the record and log of a stream that has ended. Its state and output are kept."""
        async with self._lifecycle_lock:
            if _check_owner(who, await self.detail(who, identity)).state in ALIVE:
                raise Refusal(409, "not_ended", f"stream {identity} has not ended: stop it first")
            await self._database.write(lambda db: audit(db, who, "deleted stream", identity))
            await asyncio.to_thread(_forget, identity)


def _last_run_id(state: str) -> str:
    """Returns the identifier of the last run that used a state, or "" if there was none."""
    path = os.fsencode(state)
    return run_id_of(record_of(stream_id(path), state) if is_url(state) else find_record(path))


def _is_restarting(folder: StreamFolder) -> bool:
    stream = find_stream(folder.id, is_whole=False) if folder.is_wanted else None
    return stream is not None and stream.state == "restarting"


def _forget(identity: str) -> None:
    """Deletes a stream's history record and the service's directory for it."""
    if (record := record_of(identity)) is not None:
        forget_record(os.fsencode(record.state))
    StreamFolder(identity).remove()


def _check_owner(caller: Caller, stream: StreamDetail) -> StreamDetail:
    caller.check_owns(f"stream {stream.id}", stream.owner)
    return stream


def _not_served(identity: str, remedy: str) -> Refusal:
    return Refusal(409, "not_served", f"stream {identity} was not started by this service: {remedy}")

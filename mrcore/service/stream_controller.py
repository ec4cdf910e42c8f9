"""What callers do with streams: start, stop, drain and forget them. Its methods raise Refusal, or OSError.

The service holds nothing of a stream that a later one would need: locks and files say all. To stop or drain one that
runs, it starts ``mrcore stream stop`` or ``drain``, so that works for streams that were started by hand, too.

A stream's bundle is kept until it is drained or deleted. A standby shows as ``starting``. An ended stream whose state
is in a store has no figures here; only ``mrcore stream show URL`` has them.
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
from mrcore.service.commands import start_apart, start_with_files
from mrcore.service.refusal import Refusal
from mrcore.service.state_folder import ON_MACHINE
from mrcore.service.stream_folder import StreamEnd, StreamFolder, StreamOrder, served_ids, write_pid
from mrcore.service.stream_lines import StreamLines
from mrcore.service.stream_messages import ALIVE, NewStream, Stream, StreamDetail
from mrcore.service.stream_reading import all_streams, brief, find_stream, mark_of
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
        self._changing = asyncio.Lock()
        self._asked: set[tuple[str, str]] = set()  # ID and action of each command that waits for a stream's end
        self.restarts = StreamRestarts(database, self._changing, settings.restarts_max, self._restart, note)

    async def all(self) -> list[Stream]:
        """Returns all streams."""
        return [self._now(one) for one in await asyncio.to_thread(all_streams)]

    async def detail(self, identity: str) -> StreamDetail:
        """Returns all about a stream."""
        if (stream := await asyncio.to_thread(find_stream, identity)) is None:
            raise Refusal(404, "no_stream", f"no stream {identity}: it was deleted or never existed: see the list")
        return self._now(stream)

    def _now(self, stream: S) -> S:
        """A stream has not ended while a command still asks it to, because that one would end its next run too."""
        if (stream.id, "stop") in self._asked:
            stream.state = "stopping"
            stream.can_start = False
        elif (stream.id, "drain") in self._asked:
            stream.state = "draining"
            stream.can_start = False
        elif stream.state == "restarting":
            self.restarts.describe(stream)
        return stream

    # ---- starting ---------------------------------------------------------------------------------

    async def start(self, who: Caller, new: NewStream, key: str | None, again: str | None = None) -> Stream:
        """Starts a stream. For a key that this token has sent before, it only returns the stream of then."""
        return await asyncio.shield(self._start(who, new, key, again))  # even if its caller goes

    async def start_again(self, who: Caller, identity: str, key: str | None) -> Stream:
        """Starts a stream as it was started last. Its paths and options are judged anew."""
        stream = _check_owner(who, await self.detail(identity))
        if stream.submission is None:
            raise _not_served(identity, "run its command again")
        return await self.start(who, stream.submission, key, identity)

    async def _start(self, who: Caller, new: NewStream, key: str | None, again: str | None) -> Stream:
        digest = hashlib.sha256(msgspec.json.encode(("stream", new, again), order="sorted")).digest()
        async with self._changing:
            row = self._database.row("SELECT digest, id FROM keys WHERE owner = ? AND key = ?", who.name, key)
            if row is not None and row[0] != digest:
                raise Refusal(422, "key_used", f"this Idempotency-Key was used for {row[1]}: choose another")
            if row is not None:
                return brief(await self.detail(row[1]))
            folder, order = await asyncio.to_thread(self._prepare, who, new, again)
            await self._database.write(lambda db: audit(db, who, "started stream", folder.id))
            await self._launch(folder, order)
            if key is not None:  # last, because a key without a process would keep a retry from starting one
                kept = who.name, key, digest, folder.id, order.started
                await self._database.write(lambda db: db.execute("INSERT OR IGNORE INTO keys VALUES (?,?,?,?,?)", kept))
            return brief(await self.detail(folder.id))

    async def _restart(self, folder: StreamFolder, last: StreamOrder) -> None:
        """Starts a stream that has crashed. Its paths and options are judged anew. The caller holds ``_changing``."""

        def renew() -> StreamOrder:
            state = self._state_of(last.submission, folder.id)
            words = self._lines.of_stream(last.submission, state, Submitter(last.owner, last.is_admin))
            fields = {"started": time_text(), "roots": self._settings.roots, "previous": _mark(last.state)}
            self._check_room(folder.id, counts_waiting=False)
            return msgspec.structs.replace(last, words=words, **fields)

        order = await asyncio.to_thread(renew)
        await self._launch(folder, order)
        self._database.write_later(lambda db: audit(db, ON_MACHINE, "restarted stream", folder.id))

    async def _launch(self, folder: StreamFolder, order: StreamOrder) -> None:
        ended = self.restarts.watch(folder.id)
        lock, log = await asyncio.to_thread(folder.begin, order)
        try:
            if order.restarts:
                with contextlib.suppress(OSError):
                    os.write(log, f"mrcore: {order.started}: restart {order.restarts_total}\n".encode())
            process = start_with_files(["-m", RUNNER, folder.id], lock, log, order.roots[0], ended)
            write_pid(lock, process.pid)
        except OSError:
            if not order.restarts:  # its caller hears that it was not started
                folder.keep_down()
            raise
        finally:
            os.close(lock)
            os.close(log)

    def _state_of(self, new: NewStream, again: str | None) -> str:
        state = self._lines.state_of(new)
        if again not in (None, stream_id(os.fsencode(state))):
            raise Refusal(409, "state_moved", f"{new.state} now resolves to another folder: start a new stream with it")
        return state

    def _prepare(self, who: Caller, new: NewStream, again: str | None) -> tuple[StreamFolder, StreamOrder]:
        state = self._state_of(new, again)
        folder = StreamFolder(stream_id(os.fsencode(state)))
        owner = who.name
        if (old := find_stream(folder.id, is_whole=False)) is not None:
            owner = _check_owner(who, old).owner or owner
            if self._now(old).state in ALIVE:
                raise Refusal(409, "already_running", f"stream {old.id} uses this state: {new.state}: stop it first")
            if old.state == "drained" and os.path.isdir(state):
                raise Refusal(409, "drained", f"stream {old.id} was drained: name another state and output")
        self._check_room(folder.id)
        words = self._lines.of_stream(new, state, Submitter(owner, who.may("admin")))
        settings = self._settings
        most = settings.restarts_max if new.max_restarts is None else new.max_restarts
        order = StreamOrder(owner, time_text(), new, state, words, settings.roots, _mark(state), who.may("admin"), most)
        return folder, order

    def _check_room(self, identity: str, *, counts_waiting: bool = True) -> None:
        """A stream that waits for its restart keeps its place against new ones."""
        known = served_ids()
        most = self._settings.streams_max
        others = [one for one in map(StreamFolder, known) if one.id != identity]
        if sum([one.is_alive or (counts_waiting and _is_restarting(one)) for one in others]) >= most:
            remedy = "stop one, or ask for a higher limit"
            raise Refusal(409, "too_many", f"the --streams limit is reached ({most}): {remedy}")
        if len(known) >= KEPT_MAX and identity not in known:
            raise Refusal(409, "too_many", f"the service knows {KEPT_MAX:,} streams: delete some that have ended")

    # ---- ending -----------------------------------------------------------------------------------

    async def end(self, who: Caller, identity: str, action: Literal["stop", "drain", "kill"]) -> Stream:
        """Asks a stream to end, and does not wait for that."""
        async with self._changing:
            stream = _check_owner(who, await self.detail(identity))
            folder = StreamFolder(identity)
            if stream.state not in (("running", "draining") if action == "drain" else (*ALIVE, "restarting")):
                remedy = "drain it when it runs" if action == "drain" else "there is nothing to stop"
                raise Refusal(409, "not_running", f"not running: stream {identity}: it is {stream.state}: {remedy}")
            if action == "kill" and stream.state in ALIVE and not folder.is_alive:  # it may be somebody's notebook
                raise _not_served(identity, "stop it without kill")
            await asyncio.to_thread(folder.keep_down)
            if stream.state == "restarting":
                with contextlib.suppress(OSError):  # then it stays crashed or failed
                    await asyncio.to_thread(folder.write_end, StreamEnd("stopped"))
            elif action == "kill":
                folder.send(signal.SIGKILL)
            elif stream.state == "starting":  # it has no state yet at which the command could ask it
                folder.send(signal.SIGTERM)
                with contextlib.suppress(OSError):  # the signal may come before the process handles it
                    await asyncio.to_thread(folder.write_end, StreamEnd("stopped"))
            elif (record := await asyncio.to_thread(record_of, identity)) is not None and not record.outcome:
                self._ask(identity, action, record.state)
            with contextlib.suppress(Refusal):  # to end a stream is how one makes room on a full disk
                await self._database.write(lambda db: audit(db, who, _AUDITED[action], identity))
            return brief(await self.detail(identity))

    def _ask(self, identity: str, action: str, state: str) -> None:
        def ended(status: int) -> None:
            self._asked.discard((identity, action))
            if status:
                self._note(f"'mrcore stream {action}' of stream {identity} exited with status {status}")

        if (identity, action) not in self._asked:
            start_apart(["-m", "mrcore", "stream", action, state], b"", "/", ended)
            self._asked.add((identity, action))

    async def delete(self, who: Caller, identity: str) -> None:
        """Forgets a stream that has ended."""
        async with self._changing:
            if _check_owner(who, await self.detail(identity)).state in ALIVE:
                raise Refusal(409, "not_ended", f"stream {identity} has not ended: stop it first")
            await self._database.write(lambda db: audit(db, who, "deleted stream", identity))
            await asyncio.to_thread(_forget, identity)


def _mark(state: str) -> str:
    path = os.fsencode(state)
    return mark_of(record_of(stream_id(path), state) if is_url(state) else find_record(path))


def _is_restarting(folder: StreamFolder) -> bool:
    stream = find_stream(folder.id, is_whole=False) if folder.is_wanted else None
    return stream is not None and stream.state == "restarting"


def _forget(identity: str) -> None:
    if (record := record_of(identity)) is not None:
        forget_record(os.fsencode(record.state))
    StreamFolder(identity).remove()


def _check_owner(who: Caller, stream: StreamDetail) -> StreamDetail:
    who.check_owns(f"stream {stream.id}", stream.owner)
    return stream


def _not_served(identity: str, remedy: str) -> Refusal:
    return Refusal(409, "not_served", f"stream {identity} was not started here: {remedy}")

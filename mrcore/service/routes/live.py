"""Server-sent events: the state of jobs, whenever it changes."""

from __future__ import annotations

import asyncio
import time
from typing import Annotated

import msgspec
from starlette.responses import Response, StreamingResponse

from mrcore.service.operations import API, Call, Operation
from mrcore.service.refusal import Refusal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import AsyncIterator

EVENTS = "text/event-stream"
LISTENERS_MAX = 500
KEEP_ALIVE_S = 15.0
PAUSE_S = 0.05


class Listening(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What to hear of.

    Attributes:
        jobs: their IDs, separated by commas; by default, all.
        poll: end after the first events, for proxies that buffer responses.
    """

    jobs: Annotated[str, msgspec.Meta(max_length=2300)] = ""
    poll: bool = False


async def listen(call: Call, query: Listening) -> Response:
    """Sends an event whenever a job changes.

    ``job`` has a Job, and ``deleted`` an ``id``. ``reset`` says that changes may be missing: the client must reload its
    state. It comes first if there is no ``Last-Event-ID``, or one that is too old; the named jobs follow it. A listener
    that is slow gets only the newest state of each job.
    """
    if call.service.listeners >= LISTENERS_MAX:
        raise Refusal(429, "rate", f"already {LISTENERS_MAX} listeners: try again later", {"Retry-After": "10"})
    jobs = [one for one in query.jobs.split(",") if one]
    events = _counted(call, jobs, polls=query.poll or call.request.method == "HEAD")
    return StreamingResponse(events, media_type=EVENTS, headers={"X-Accel-Buffering": "no"})


async def _counted(call: Call, jobs: list[str], *, polls: bool) -> AsyncIterator[bytes]:
    service = call.service
    changes = call.service.changes
    number = changes.number_of(call.request.headers.get("last-event-id", ""))
    sent = time.monotonic()
    service.listeners += 1
    try:
        yield b"retry: 1000\n\n"
        while not changes.is_closed and service.gate.caller_of(call.request) is not None:
            found = None if number is None else changes.since(number, jobs)
            found = _anew(call, jobs) if found is None else found
            number = changes.number
            if found or time.monotonic() >= sent + KEEP_ALIVE_S:
                yield found or b": keep-alive\n\n"
                sent = time.monotonic()
                if polls:
                    return
            await asyncio.sleep(PAUSE_S)  # what changes meanwhile goes together
            await changes.wait(number, sent + KEEP_ALIVE_S - time.monotonic())
    except (Refusal, OSError):  # the database or the disk has failed; the listener comes again, and hears why
        return
    finally:
        service.listeners -= 1


def _anew(call: Call, jobs: list[str]) -> bytes:
    changes = call.service.changes
    frames = [changes.frame("reset", {})]
    for identity in jobs:
        try:
            frames.append(changes.frame("job", call.service.jobs.job(identity)))
        except Refusal as refusal:
            if refusal.problem.status != 404:
                raise
            frames.append(changes.frame("deleted", {"id": identity}))
    return b"".join(frames)


OPERATIONS = (Operation("GET", f"{API}/stream", "viewer", listen, gives=(EVENTS,), headers=("Last-Event-ID",)),)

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
    """Which events to receive.

    Attributes:
        jobs: comma-separated job IDs; by default, all jobs.
        poll: end after the first events, for proxies that buffer responses.
    """

    jobs: Annotated[str, msgspec.Meta(max_length=2300)] = ""
    poll: bool = False


async def listen(call: Call, query: Listening) -> Response:
    """Sends an event whenever a job changes.

    A ``job`` event carries a Job, and a ``deleted`` event an ``id``. ``reset`` means that changes may have been missed,
    so the client must reload its state. It is sent first if ``Last-Event-ID`` is absent or too old, followed by the
    requested jobs. A slow listener gets only the newest state of each job.
    """
    if call.service.listeners >= LISTENERS_MAX:
        raise Refusal(
            429,
            "rate",
            f"the limit of {LISTENERS_MAX} event listeners is reached: try again later",
            {"Retry-After": "10"},
        )
    jobs = [job_id for job_id in query.jobs.split(",") if job_id]
    events = _event_stream(call, jobs, polls=query.poll or call.request.method == "HEAD")
    return StreamingResponse(events, media_type=EVENTS, headers={"X-Accel-Buffering": "no"})


async def _event_stream(call: Call, jobs: list[str], *, polls: bool) -> AsyncIterator[bytes]:
    """Yields events and keep-alives until the service stops or the caller's credentials become invalid."""
    service = call.service
    changes = call.service.changes
    number = changes.number_of(call.request.headers.get("last-event-id", ""))
    last_sent_s = time.monotonic()
    service.listeners += 1
    try:
        yield b"retry: 1000\n\n"
        while not changes.is_closed and service.gate.caller_of(call.request) is not None:
            frames = None if number is None else changes.since(number, jobs, with_outside=call.who.sees_outside)
            frames = _reset_events(call, jobs) if frames is None else frames
            number = changes.number
            if frames or time.monotonic() >= last_sent_s + KEEP_ALIVE_S:
                yield frames or b": keep-alive\n\n"
                last_sent_s = time.monotonic()
                if polls:
                    return
            await asyncio.sleep(PAUSE_S)  # batch the changes of this interval
            await changes.wait(number, last_sent_s + KEEP_ALIVE_S - time.monotonic())
    except Refusal, OSError:  # database or disk failure; the client gets the error when it reconnects
        return
    finally:
        service.listeners -= 1


def _reset_events(call: Call, jobs: list[str]) -> bytes:
    """Returns a ``reset`` event, followed by the current state of each given job."""
    changes = call.service.changes
    frames = [changes.frame("reset", {})]
    for identity in jobs:
        try:
            call.service.jobs.check_visible(call.who, identity)
            frames.append(changes.frame("job", call.service.jobs.job(identity)))
        except Refusal as refusal:
            if refusal.problem.status != 404:
                raise
            frames.append(changes.frame("deleted", {"id": identity}))
    return b"".join(frames)


OPERATIONS = (Operation("GET", f"{API}/stream", "viewer", listen, gives=(EVENTS,), headers=("Last-Event-ID",)),)

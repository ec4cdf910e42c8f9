"""Routes to list, show, start, stop, drain and delete streams, and to read their logs."""

from __future__ import annotations

import asyncio
from typing import Annotated

import msgspec
from starlette.responses import Response

from mrcore.service.operations import API, TEXT, Call, Operation
from mrcore.service.routes.jobs import KEY, key_of
from mrcore.service.stream_folder import LOG_KEPT_BYTES, StreamFolder
from mrcore.service.stream_messages import NewStream, Stream, StreamDetail, StreamList


class Stopping(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How to stop a stream.

    Attributes:
        kill: for an unresponsive stream. It becomes ``crashed``, and its output stays exactly-once on restart.
    """

    kill: bool = False


class LogEnd(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How many ``bytes`` to send from the end of a log."""

    bytes: Annotated[int, msgspec.Meta(ge=1, le=LOG_KEPT_BYTES)] = 1 << 16


async def start_stream(call: Call, body: NewStream) -> Stream:
    """Starts a stream, which runs until it is stopped, even if the service exits. If it crashes, it is restarted.

    The response is sent once its process exists. If the stream cannot start, it becomes ``failed`` with an error.
    """
    stream = await call.service.streams.start(call.who, body, key_of(call))
    call.headers["Location"] = call.link(f"{API}/streams/{stream.id}")
    return stream


async def list_streams(call: Call) -> StreamList:
    """Lists the streams of the service, and for an admin also those that were started outside it."""
    return StreamList(await call.service.streams.all(call.who), call.service.settings.streams_max)


async def show_stream(call: Call) -> StreamDetail:
    """Shows a stream."""
    return await call.service.streams.detail(call.who, call.path["id"])


async def show_stream_log(call: Call, query: LogEnd) -> Response:
    """Sends the end of a stream's log. It is empty if the service did not start the stream."""
    stream = await call.service.streams.detail(call.who, call.path["id"])
    return Response(await asyncio.to_thread(StreamFolder(stream.id).log_end, query.bytes), media_type=TEXT)


async def restart_stream(call: Call) -> Stream:
    """Restarts a stream with its last settings. It resumes from its state."""
    return await call.service.streams.start_again(call.who, call.path["id"], key_of(call))


async def stop_stream(call: Call, query: Stopping) -> Stream:
    """Stops a stream so that it can be resumed later. The service does not restart it.

    A submitter may do this with its own streams, and an admin with all.
    """
    return await call.service.streams.end(call.who, call.path["id"], "kill" if query.kill else "stop")


async def drain_stream(call: Call) -> Stream:
    """Drains a running stream: it reads the available input, closes all windows, and ends permanently."""
    return await call.service.streams.end(call.who, call.path["id"], "drain")


async def delete_stream(call: Call) -> None:
    """Deletes a stream that has ended, and its log. Its state and its output are kept."""
    await call.service.streams.delete(call.who, call.path["id"])


OPERATIONS = (
    Operation("POST", f"{API}/streams", "submitter", start_stream, 202, headers=(KEY,)),
    Operation("GET", f"{API}/streams", "viewer", list_streams),
    Operation("GET", f"{API}/streams/{{id}}", "viewer", show_stream),
    Operation("DELETE", f"{API}/streams/{{id}}", "submitter", delete_stream, 204),
    Operation("GET", f"{API}/streams/{{id}}/log", "viewer", show_stream_log, gives=(TEXT,)),
    Operation("POST", f"{API}/streams/{{id}}/start", "submitter", restart_stream, 202, headers=(KEY,)),
    Operation("POST", f"{API}/streams/{{id}}/stop", "submitter", stop_stream, 202),
    Operation("POST", f"{API}/streams/{{id}}/drain", "submitter", drain_stream, 202),
)

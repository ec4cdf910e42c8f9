"""Sends bytes of a file, with ``Range``, ``If-Range`` and ``If-None-Match`` (RFC 9110, sections 13 and 14).

Starlette's FileResponse opens a path. This one takes a descriptor, which the caller has checked after it was opened.
"""

from __future__ import annotations

import asyncio
import os
import re
from typing import NamedTuple

from starlette.responses import Response, StreamingResponse

from mrcore.kernels.system.process import memfd_create
from mrcore.service.refusal import Refusal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from starlette.requests import Request
    from starlette.types import Receive, Scope, Send

PIECE_BYTES = 1 << 20
RANGE_HEADERS = ("Range", "If-Range", "If-None-Match")
_UNSAFE_NAME_CHARS = re.compile(r"[^A-Za-z0-9._=-]")
_RANGE = re.compile(r"bytes=([0-9]{0,19})-([0-9]{0,19})")


class Served(NamedTuple):
    """An open file to send as a response.

    Attributes:
        fd: the file's descriptor, which the response closes.
        media_type: the content type. If a browser would execute it, the caller must add a sandbox.
        tag: the ETag, or empty for a file that may still grow.
        name: the download file name, or empty to show the content in the browser.
    """

    fd: int
    media_type: str
    tag: str = ""
    name: str = ""


def file_response(request: Request, served: Served) -> Response:
    """Returns a response with the whole file (200), the requested range (206), or Not Modified (304).

    Raises:
        Refusal: the range starts at or after the end of the file.
    """
    size = os.fstat(served.fd).st_size
    tag = f'"{served.tag}"'
    headers = {"Accept-Ranges": "bytes"} | ({"ETag": tag} if served.tag else {})
    if served.name:
        headers["Content-Disposition"] = f'attachment; filename="{_UNSAFE_NAME_CHARS.sub("_", served.name)}"'
    cached_tags = [entry.strip().removeprefix("W/") for entry in request.headers.get("if-none-match", "").split(",")]
    if served.tag and (tag in cached_tags or "*" in cached_tags):
        os.close(served.fd)
        return Response(status_code=304, headers=headers)
    match = _RANGE.fullmatch(request.headers.get("range", ""))  # several ranges get all bytes, as the RFC allows
    span = None if match is None or request.headers.get("if-range", tag) != tag else _span(match[1], match[2], size)
    if span is not None:
        if span[0] >= span[1]:
            os.close(served.fd)
            detail = f"no such range: there are {size:,} bytes: request a range within them"
            raise Refusal(416, "no_range", detail, {"Content-Range": f"bytes */{size}"})
        headers["Content-Range"] = f"bytes {span[0]}-{span[1] - 1}/{size}"
    start, stop = span or (0, size)
    headers["Content-Length"] = str(stop - start)
    pieces = _pieces(served.fd, start, start if request.method == "HEAD" else stop)
    response = _Closing(pieces, 200 if span is None else 206, headers, served.media_type)
    response.fd = served.fd
    return response


def file_of(data: bytes) -> int:
    """Returns the descriptor of an anonymous in-memory file that contains ``data``."""
    with open(memfd_create("answer"), "wb") as file:
        file.write(data)
        return os.dup(file.fileno())


def _span(first: str, last: str, size: int) -> tuple[int, int] | None:
    """Converts the two numbers of a ``Range`` header to (start, stop), or returns None if they are invalid."""
    if not first:
        return (max(0, size - int(last)), size) if last else None
    if last and int(last) < int(first):
        return None
    return int(first), min(size, int(last) + 1) if last else size


async def _pieces(fd: int, start: int, stop: int) -> AsyncIterator[bytes]:
    while start < stop:
        piece = await asyncio.to_thread(os.pread, fd, min(PIECE_BYTES, stop - start), start)
        if not piece:
            return  # the file was truncated; the client notices the short body
        start += len(piece)
        yield piece


class _Closing(StreamingResponse):
    """A streaming response that closes ``fd`` when it ends."""

    fd: int

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await super().__call__(scope, receive, send)
        finally:
            os.close(self.fd)

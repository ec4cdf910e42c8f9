"""Reads the answer of an OTLP collector: its status, ``Retry-After``, and the partial success in its body."""

from __future__ import annotations

import io
import json
import time
from typing import BinaryIO

from mrcore.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

HEAD_BYTES_MAX, BODY_BYTES_MAX = 16 << 10, 64 << 10
MESSAGE_MAX = 200


class Answer(NamedTuple):
    """What a collector says of a request.

    Attributes:
        retry_after_s: how long it wants no further request; None: it does not say.
        rejected, message: how many spans of a successful request it has dropped, and why. Without any, a warning.
    """

    status: int
    retry_after_s: float | None = None
    rejected: int = 0
    message: str = ""


def read_answer(receive: Callable[[int], bytes]) -> Answer:
    """Returns the final answer. A body that is damaged or does not arrive counts as empty: the status decides.

    Args:
        receive: returns up to so many bytes of the connection, and none at its end.

    Raises:
        OSError: the answer is no HTTP, or ``receive`` fails before the status.
    """
    reader = io.BufferedReader(_Connection(receive))
    status, headers = _read_head(reader)
    if status >= 300 or status == 204:
        return Answer(status, _delay_s(headers.get("retry-after", "")))
    try:
        rejected, message = _partial_success(_read_body(reader, headers), headers.get("content-type", ""))
    except (OSError, ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        return Answer(status)
    return Answer(status, None, max(0, rejected), message[:MESSAGE_MAX])


class _Connection(io.RawIOBase):
    def __init__(self, receive: Callable[[int], bytes]) -> None:
        self._receive = receive

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        data = self._receive(len(buffer))
        buffer[: len(data)] = data
        return len(data)


def _read_head(reader: BinaryIO) -> tuple[int, dict[str, str]]:
    """Skips answers from 100 to 199, which only say that another one follows."""
    left = HEAD_BYTES_MAX
    while left > 0:
        line, headers = reader.readline(left), {}
        words, left = line.split(), left - len(line)
        if not (line.startswith(b"HTTP/1.") and len(words) > 1 and len(words[1]) == 3 and words[1].isdigit()):
            break
        while line.strip():
            line = reader.readline(left)
            left -= len(line)
            name, _, value = line.decode("latin-1").partition(":")
            headers[name.lower()] = value.strip()
        if int(words[1]) >= 200:
            return int(words[1]), headers
    raise OSError("its response is not HTTP")


def _read_body(reader: BinaryIO, headers: dict[str, str]) -> bytes:
    if "chunked" in headers.get("transfer-encoding", "").lower():
        body = b""
        while 0 < (size := int(reader.readline(256).partition(b";")[0], 16)) <= BODY_BYTES_MAX - len(body):
            body += reader.read(size + 2)[:size]
    else:
        body = reader.read(max(0, min(int(headers.get("content-length", BODY_BYTES_MAX)), BODY_BYTES_MAX)))
    if headers.get("content-encoding", "").lower() != "gzip":
        return body
    import zlib

    try:
        return zlib.decompressobj(31).decompress(body, BODY_BYTES_MAX)
    except zlib.error:
        return b""


def _partial_success(body: bytes, content_type: str) -> tuple[int, str]:
    """Decodes an ``ExportTraceServiceResponse``."""
    if "json" in content_type.lower() or body.startswith(b"{"):
        response = json.loads(body)
        found = response.get("partialSuccess") or response.get("partial_success") or {}
        rejected = found.get("rejectedSpans") or found.get("rejected_spans") or 0
        return int(rejected), str(found.get("errorMessage") or found.get("error_message") or "")
    fields = _fields(_fields(body)[1].get(1, b""))
    return fields[0].get(1, 0), fields[1].get(2, b"").decode(errors="replace")


def _fields(message: bytes) -> tuple[dict[int, int], dict[int, bytes]]:
    """Returns the varint fields and the other fields of a protobuf message, by their numbers."""
    reader, numbers, others = io.BytesIO(message), {}, {}
    while reader.tell() < len(message):
        field, kind = divmod(_varint(reader), 8)
        if kind == 0:
            numbers[field] = _varint(reader)
        else:
            others[field] = reader.read(_varint(reader) if kind == 2 else 8 if kind == 1 else 4)
    return numbers, others


def _varint(reader: io.BytesIO) -> int:
    value = 0
    for shift in range(0, 70, 7):
        (byte,) = reader.read(1)
        value |= (byte & 127) << shift
        if byte < 128:
            return value
    raise ValueError("a varint of more than ten bytes")


def _delay_s(retry_after: str) -> float | None:
    """Parses seconds or a date (RFC 9110, 10.2.3)."""
    if not retry_after:
        return None
    if retry_after.replace(".", "", 1).isdecimal():
        return float(retry_after)
    from email.utils import mktime_tz, parsedate_tz

    try:
        date = parsedate_tz(retry_after)
        return None if date is None else max(0.0, mktime_tz(date) - time.time())
    except (ValueError, OverflowError):
        return None

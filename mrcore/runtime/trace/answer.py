"""Decodes the answer of an OTLP collector: its status, ``Retry-After``, and the partial success in its body."""

from __future__ import annotations

import io
import json
import time
import zlib

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from email.message import Message

BODY_BYTES_MAX = 64 << 10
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


def decode_answer(status: int, headers: Message, body: bytes) -> Answer:
    """Returns what a response says. A damaged body counts as empty: the status decides."""
    if status >= 300:
        return Answer(status, _delay_s(headers.get("retry-after", "").strip()))
    try:
        if headers.get("content-encoding", "").strip().lower() == "gzip":
            body = zlib.decompressobj(wbits=31).decompress(body, BODY_BYTES_MAX)
        rejected, message = _partial_success(body, headers.get("content-type", ""))
    except (zlib.error, ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        return Answer(status)
    return Answer(status, None, max(0, rejected), message[:MESSAGE_MAX])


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
    reader = io.BytesIO(message)
    numbers = {}
    others = {}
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

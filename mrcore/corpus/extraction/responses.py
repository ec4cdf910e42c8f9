"""Finds the HTML in a ``response`` or ``resource`` record, tolerating non-standard headers."""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple
from mrcore.corpus.extraction.bodies import decoded_body, is_binary
from mrcore.corpus.extraction.removals import CONTENT_MAX, RemovedPage
from mrcore.corpus.extraction.warc_records import values_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.extraction.warc_records import Record

XHTML = "application/xhtml+xml"
_HTML_TYPES = frozenset({"text/html", XHTML})
_UNKNOWN_TYPES = frozenset({"unknown/unknown", "application/unknown"})  # for these, browsers sniff the body
_MEDIA_TYPE = re.compile(r"""(?:^|,)[\s"']*([\w.+-]+/[\w.+-]+)""")
_CHARSET = re.compile(r"""charset\s*=[\s"']*([\w.:-]+)""")
_STATUS_LINE = re.compile(rb"(?i)\s*HTTP/\S*[ \t]*(\d{3}(?!\d))?")
_HEADER_END = re.compile(rb"\n(?:\r*\n|(?=<))")  # some servers omit the empty line
_HTML_START = re.compile(  # MIME Sniffing Standard, section 7.1
    rb"(?i)(?:\xef\xbb\xbf)?\s*<(?:!doctype html|html|head|body|!--|(?:script|iframe|h1|div|font|table|a|style|title|b"
    rb"|br|p)[ >])"
)
_SIGNATURES = {
    b"%PDF-": "application/pdf", b"%!PS-Adobe-": "application/postscript", b"{\\rtf": "application/rtf",
    b"PK\3\4": "application/zip", b"\x89PNG": "image/png", b"\xff\xd8\xff": "image/jpeg", b"GIF87a": "image/gif",
    b"GIF89a": "image/gif",
}  # fmt: skip
# A script that sends a file often prints a byte order mark or a blank line of its own first.
_SIGNATURE = re.compile(rb"(?:\xef\xbb\xbf)?\s*+(%b)" % b"|".join(map(re.escape, _SIGNATURES)))


class Page(NamedTuple):
    """The bytes of a web page, and the charset that its header declares (empty if none)."""

    body: bytes
    charset: str
    is_xml: bool


def is_page(record: Record) -> bool:
    """Whether a record may be a web page. Crawlers also keep their logs as ``resource`` records."""
    return record.type == b"response" or (record.type == b"resource" and states_html(record))


def states_html(record: Record) -> bool:
    """Whether the header of a record, or of its HTTP response, declares an HTML content type."""
    _, header, _ = _split(record)
    return not _HTML_TYPES.isdisjoint(_MEDIA_TYPE.findall(_content_type(header)))


def page_of(record: Record) -> Page:
    """Returns the web page in a record, or raises ``RemovedPage``."""
    status, header, content = _split(record)
    if status != 200:
        raise RemovedPage("http_status", status)
    content_type = _content_type(header)
    media_types = [name for name in _MEDIA_TYPE.findall(content_type) if name not in _UNKNOWN_TYPES]
    if media_types and _HTML_TYPES.isdisjoint(media_types):
        raise RemovedPage("not_html", media_types[0])
    if record.is_oversized:
        raise RemovedPage("too_large", limit=CONTENT_MAX)
    body = decoded_body(bytes(content), header)
    if signature := _SIGNATURE.match(body):
        raise RemovedPage("not_html", _SIGNATURES[signature[1]])
    if not media_types and not _HTML_START.match(body):
        raise RemovedPage("not_html")
    if is_binary(body):
        raise RemovedPage("not_html", "application/octet-stream")
    return Page(body, charset_in(content_type), XHTML in media_types)


def header_value(record: Record, name: str) -> str | None:
    """Returns a WARC header, if the name begins with ``WARC-``, or else an HTTP header; None if it is absent."""
    name = name.lower()
    header = bytes(record.header) if name.startswith("warc-") else _split(record)[1]
    values = values_of(header, name.encode())
    if not values:
        return None
    value = ", ".join(values)  # RFC 9110, section 5.3
    try:
        return value.encode("latin-1").decode()
    except UnicodeDecodeError:
        return value


def charset_in(content_type: str) -> str:
    """Returns the charset label in a lower-case content type, or an empty string."""
    charset = _CHARSET.search(content_type)
    return charset[1] if charset else ""


def _split(record: Record) -> tuple[int | None, bytes, memoryview]:
    """Returns the status of a record, the header that describes its body, and that body."""
    content = record.content
    if record.type != b"response":
        return 200, bytes(record.header), content
    status_line = _STATUS_LINE.match(content)
    if status_line is None:  # HTTP/0.9, a crawler that keeps only bodies, or a DNS response
        return 200, b"", content
    while True:
        status = int(status_line[1]) if status_line[1] else None
        end = _HEADER_END.search(content, status_line.end())
        start = end.end() if end else len(content)
        is_interim = status is not None and status < 200  # such as 100 Continue, which the real response follows
        following = _STATUS_LINE.match(content, start) if is_interim else None
        if following is None:
            return status, bytes(content[status_line.start() : start]), content[start:]
        status_line = following


def _content_type(header: bytes) -> str:
    return ",".join(values_of(header, b"content-type")).lower()

"""Extracts the main text of the web pages in WARC records. It is the home of Resiliparse and FastWARC, an extra."""

from __future__ import annotations

import codecs
import contextlib
import re
from typing import Any

from mrcore.config import MIB
from mrcore.corpus.extraction.html_limits import DEPTH_MAX, TOO_DEEP, excess_of
from mrcore.corpus.extraction.warc_records import CONTENT_MAX, OVERSIZED
from mrcore.errors import UsageError
from mrcore.extras import install_advice

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.extraction.warc_records import Record

HTML_TYPES = ("text/html", "application/xhtml+xml")
_TOO_DEEP = ">".join(["*"] * (DEPTH_MAX + 1))  # a CSS selector; the extraction takes the square of the depth
_BYTES_PER_BYTE = 6  # of memory: the body, its str, and the texts in the tree
_BYTES_PER_TAG = 600
_HTTP_RECORD = b"WARC/1.1\r\nWARC-Type: response\r\nContent-Type: application/http\r\nContent-Length: %d\r\n\r\n"
_RESOURCE_TYPE = re.compile(rb"(?im)^content-type:[ \t]*([^;\s]*)(?:[^\n]*charset=\"?([\w-]+))?")
_HTML_START = re.compile(rb"(?i)(?:\xef\xbb\xbf)?\s*<(?:!doctype html|html|head|body)")
_META_CHARSET = re.compile(rb"(?i)<(?:meta[^>]+charset|\?xml[^>]+encoding)\s*=\s*[\"']?\s*([\w-]+)")
_MARKS = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}
_WEB_CODECS = {  # browsers take these names for larger sets of characters than Python does
    "shift_jis": ["cp932"], "euc_jp": ["euc_jp", "euc_jis_2004"], "iso2022_jp": ["iso2022_jp_ext"], "euc_kr": ["cp949"],
    "big5": ["cp950", "big5hkscs"], "gbk": ["gb18030"], "gb2312": ["gb18030"], "iso8859-11": ["cp874"],
}  # fmt: skip
_META_BYTES = 4096  # at the beginning of a page, in which its charset is looked for
_REMOVE = "remove the record"


class MalformedPage(Exception):
    """A response cannot be decoded. The arguments are what is wrong, and a remedy."""


class PageTooLarge(Exception):
    """The tree of a page may not fit into the memory. The argument is its estimate in bytes."""


class RemovedPage(Exception):
    """A response has no text. The arguments are the rule, and the value that has failed it or None."""


class HtmlExtractor:
    """Makes texts of ``response`` and ``resource`` records.

    Args:
        memory: the bytes that the tree of a page may take.

    Raises:
        UsageError: the libraries are missing.
    """

    def __init__(self, memory: int) -> None:
        try:
            from fastwarc.warc import WarcRecord
            from resiliparse.extract.html2text import extract_plain_text
            from resiliparse.parse import encoding
            from resiliparse.parse.html import HTMLTree
        except ImportError as error:
            how = f"{install_advice('html')}, or read WET files, which need none"
            raise UsageError(f"the web pages in WARC files need the library Resiliparse: {how} ({error})") from error
        self._memory = memory
        self._parse_record = WarcRecord.from_bytes
        self._parse_html = HTMLTree.parse
        self._extract = extract_plain_text
        self._encodings = encoding

    def text_of(self, record: Record) -> str:
        """Returns the main text of a page.

        Raises:
            RemovedPage, MalformedPage, PageTooLarge
        """
        body, charset = self._http_body(record) if record.type == b"response" else _resource_body(record)
        html = self._decoded(body, charset)
        tags = html.count("<")
        if excess := excess_of(html, tags):
            raise MalformedPage(excess, _REMOVE)
        needed = _BYTES_PER_BYTE * len(body) + _BYTES_PER_TAG * tags
        if needed > self._memory:
            raise PageTooLarge(needed)
        try:
            tree: Any = self._parse_html(html)
        except ValueError as error:
            raise MalformedPage(f"HTML that cannot be parsed ({error})", _REMOVE) from error
        if tags > DEPTH_MAX and tree.document.query_selector(_TOO_DEEP) is not None:
            raise MalformedPage(TOO_DEEP, _REMOVE)
        text: str = self._extract(tree, main_content=True)
        if not text or text.isspace():
            raise RemovedPage("no_text", None)
        return text

    def _http_body(self, record: Record) -> tuple[bytes, str | None]:
        """Returns the body of a response without its transfer and content encodings, and its stated charset."""
        if bytes(record.content[:5]) != b"HTTP/":  # such as the answer of a name server
            raise RemovedPage("not_html", None)
        try:
            response: Any = self._parse_record(_HTTP_RECORD % len(record.content) + record.content + b"\r\n\r\n")
            response.parse_http(auto_decode="all", quirks_mode=True)
            status = response.http_headers.status_code
            if status is None:
                raise MalformedPage("an HTTP response without a status", _REMOVE)
            if status != 200:
                raise RemovedPage("http_status", status)
            media_type = (response.http_content_type or "").lower()
            if media_type and media_type not in HTML_TYPES:
                raise RemovedPage("not_html", media_type)
            if record.is_oversized:
                raise MalformedPage(*OVERSIZED)
            body = _read_body(response.reader)
        except (OSError, ValueError) as error:
            raise MalformedPage(f"an HTTP response that cannot be decoded ({error})", _REMOVE) from error
        if not media_type and not _HTML_START.match(body):
            raise RemovedPage("not_html", None)
        return body, response.http_charset

    def _decoded(self, body: bytes, charset: str | None) -> str:
        """Decodes a page by its byte order mark, its header or its meta tag; else as UTF-8, or by a guess."""
        meta = _META_CHARSET.search(body, 0, _META_BYTES)
        labels = filter(None, [charset, meta and meta[1].decode()])
        stated = [self._encodings.map_encoding_to_html5(label, fallback_utf8=False) for label in labels]
        stated[:0] = [name for mark, name in _MARKS.items() if body.startswith(mark)]
        candidates = [name for name in stated if name] or ["utf-8", ""]  # the empty one stands for a guess
        for candidate in candidates:
            name = codecs.lookup(candidate or str(self._encodings.detect_encoding(body))).name
            for codec in _WEB_CODECS.get(name, [name]):
                # Python's Windows code pages lack a few bytes of the web's. A crawler may cut a page in a character.
                errors = "replace" if codec.startswith(("cp125", "cp874")) else "strict"
                with contextlib.suppress(UnicodeError):
                    return codecs.getincrementaldecoder(codec)(errors).decode(body)
        raise MalformedPage(f"HTML that is not {candidates[0].upper().removesuffix('-SIG')}", _REMOVE)


def is_page(record: Record) -> bool:
    """Whether a record may be a web page. Crawlers also keep their logs as ``resource`` records."""
    if record.type != b"resource":
        return record.type == b"response"
    stated = _RESOURCE_TYPE.search(record.header)
    return stated is not None and stated[1].decode("latin-1").lower() in HTML_TYPES


def _resource_body(record: Record) -> tuple[bytes, str | None]:
    if record.is_oversized:
        raise MalformedPage(*OVERSIZED)
    stated = _RESOURCE_TYPE.search(record.header)
    assert stated is not None
    return bytes(record.content), stated[2].decode() if stated[2] else None


def _read_body(reader: Any) -> bytes:
    """Reads in pieces, because a few compressed bytes may stand for gigabytes."""
    pieces: list[bytes] = []
    size = 0
    while piece := reader.read(MIB // 4):
        pieces.append(piece)
        size += len(piece)
        if size > CONTENT_MAX:
            raise MalformedPage(f"a page of more than {CONTENT_MAX // MIB} MiB after decompression", _REMOVE)
    return b"".join(pieces)

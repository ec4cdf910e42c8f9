"""Decodes the transfer and content codings of an HTTP body, using the optional dependency FastWARC.

The bytes take precedence over the header: some crawlers, such as ClueWeb09's, store the decoded body but keep the
header, and others do the opposite. As in warcio, a body that is not in its declared coding is used unchanged, and a
truncated body is decoded as far as possible.
"""

from __future__ import annotations

import contextlib
import io
import re
import zlib
from typing import Any

from mrcore.base.config import KIB
from mrcore.corpus.extraction.removals import CONTENT_MAX, RemovedPage
from mrcore.corpus.extraction.warc_records import values_of

_LAYERS_MAX = 4  # nested layers of compression
_PIECE_BYTES = 32 * KIB  # decompressed at a time, because a few bytes may expand to gigabytes
_SNIFFED_BYTES = 1024
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(?:;[^\n]*)?\r?\n")
_CHUNK_END = re.compile(rb"\r?\n|\r?\Z")
_CUT_CHUNK_SIZE = re.compile(rb"[0-9a-fA-F]*\r?")
_MAGIC = {b"\x1f\x8b\x08": "gzip", b"\x28\xb5\x2f\xfd": "zstd"}
_BINARY_BYTES = bytes([*range(0x09), 0x0B, *range(0x0E, 0x1B), *range(0x1C, 0x20)])  # MIME Sniffing Standard, section 3
_MARKUP = re.compile(  # in ASCII or in UTF-16
    rb"(?i)<(?:!doctype html|html|head|body|meta|title|div)[\s>]|<\0[a-z!?]\0[a-z>-]|\A(?:\xff\xfe|\xfe\xff)"
)


def decoded_body(body: bytes, header: bytes) -> bytes:
    """Returns an HTTP body with chunking and compression removed.

    Raises:
        RemovedPage: the compressed data is corrupt, or expands to too many bytes.
    """
    declared = ",".join(values_of(header, b"content-encoding") + values_of(header, b"transfer-encoding"))
    codings = re.findall(r"[\w-]+", declared.lower())
    if "chunked" in codings or body.endswith(b"\r\n0\r\n\r\n"):
        body = _unchunked(body)
    undetectable_codings = [coding for coding in codings if coding in ("br", "deflate")]  # these have no magic number
    for _ in range(_LAYERS_MAX):
        detected_coding = _MAGIC.get(body[:3]) or _MAGIC.get(body[:4])
        if not detected_coding and not undetectable_codings:
            break
        coding = detected_coding or undetectable_codings.pop()
        plain, is_complete = _decompressed(body, coding)
        # Plain text can be a valid prefix of Brotli or Deflate data, but is hardly ever a complete stream.
        if plain and (is_complete or detected_coding or is_binary(body)):
            body = plain
        elif detected_coding or is_binary(body):
            raise RemovedPage("content_encoding", coding)
    return body


def is_binary(body: bytes) -> bool:
    """Whether a body starts with many control characters and no markup. Of random bytes, 10% are such characters."""
    head = body[:_SNIFFED_BYTES]
    controls = len(head) - len(head.translate(None, _BINARY_BYTES))
    return controls > len(head) // 32 and not _MARKUP.search(head)


def _unchunked(body: bytes) -> bytes:
    """Decodes chunked transfer coding. From the first malformed chunk on, the bytes are copied unchanged."""
    joined = bytearray()
    start = 0
    while size_line := _CHUNK_SIZE.match(body, start):
        size = int(size_line[1], 16)
        if not size:
            return bytes(joined)
        stop = min(size_line.end() + size, len(body))
        joined += body[size_line.end() : stop]
        line_end = _CHUNK_END.match(body, stop)
        start = line_end.end() if line_end else stop
    if start and _CUT_CHUNK_SIZE.fullmatch(body, start):
        return bytes(joined)
    return bytes(joined) + body[start:]


def _decompressed(body: bytes, coding: str) -> tuple[bytes, bool]:
    """Returns the decompressed body and whether it is known to be complete. Corrupt data gives empty bytes."""
    plain = bytearray()
    if coding != "deflate":  # Deflate is rare, and may lack the zlib header
        with contextlib.suppress(OSError):
            _read_into(plain, _open(io.BytesIO(body), coding), _PIECE_BYTES)
            return bytes(plain), True
    if coding in ("gzip", "deflate"):
        return _inflated(body)
    # A read that fails loses its bytes, so the last piece is read again, a byte at a time.
    source = _Source(body.rstrip(b"\r\n"))
    reader = _open(source, coding)
    plain = bytearray(reader.read(len(plain)) if plain else b"")
    try:
        _read_into(plain, reader, 1)
    except OSError:
        return bytes(plain) if source.is_exhausted else b"", False
    return bytes(plain), True


def _inflated(body: bytes) -> tuple[bytes, bool]:
    """Decompresses gzip or Deflate with zlib. Returns the bytes and whether the stream is complete.

    zlib is slower than FastWARC, but distinguishes corruption from trailing bytes.
    """
    for window_bits in 32 + zlib.MAX_WBITS, -zlib.MAX_WBITS:  # with a gzip or zlib header, then without
        inflater = zlib.decompressobj(window_bits)
        with contextlib.suppress(zlib.error):
            plain = inflater.decompress(body, CONTENT_MAX + 1)
            _check_size(len(plain))
            return plain, inflater.eof and not inflater.unused_data
    return b"", False


def _open(source: io.BytesIO, coding: str) -> Any:
    """Returns FastWARC's decompressing reader for a content coding."""
    from fastwarc.stream_io import BrotliReader, GzipReader, ZstdReader

    readers: dict[str, Any] = {"gzip": GzipReader, "br": BrotliReader, "zstd": ZstdReader}
    return readers[coding](source)


def _read_into(plain: bytearray, reader: Any, piece_bytes: int) -> None:
    while piece := reader.read(piece_bytes):
        plain += piece
        _check_size(len(plain))


def _check_size(size: int) -> None:
    if size > CONTENT_MAX:
        raise RemovedPage("too_large", limit=CONTENT_MAX)


class _Source(io.BytesIO):
    """Compressed input that records a read past its end. A decoder that fails after that has hit a truncation."""

    is_exhausted = False

    def read(self, size: int | None = -1, /) -> bytes:
        piece = super().read(size)
        self.is_exhausted = not piece
        return piece

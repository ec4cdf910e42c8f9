"""Compresses output in blocks of a fixed size, each of which is a gzip member or a frame of its own.

So the bytes depend on the text alone, and not on the pieces in which it arrives, and tasks can compress different
ranges of one text. The readers of all these formats take members that follow each other as one text.

gzip is written as BGZF (SAM/BAM Format Specification, section 4.1), and zstd frames state their size, so that all
workers can read such a file (:mod:`mrcore.formats.codecs.packed_blocks`). gzip always comes from libdeflate, which
writes the same bytes on every processor.
"""

from __future__ import annotations

import functools
import struct
import sys

from mrcore.base.extras import install_advice
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

ENDINGS = {"gzip": ".gz", "zstd": ".zst", "bzip2": ".bz2", "xz": ".xz", "lz4": ".lz4"}
MEMORY = {"": 0, "gzip": 2 << 20, "zstd": 6 << 20, "bzip2": 12 << 20, "xz": 18 << 20, "lz4": 4 << 20}
"""Bytes that a :class:`Compressor` holds, with its library."""

BLOCK_BYTES = 1 << 20
_BGZF_BYTES = 0xFF00  # of text, so that a member has at most 64 KiB even if nothing compresses
_BGZF_HEAD = b"\x1f\x8b\x08\x04\0\0\0\0\0\xff\x06\0BC\x02\0"  # no time, no system; the member's size follows
_EMPTY_DEFLATE = b"\x03\0"  # BGZF prescribes these bytes for its last member; libdeflate would write a stored block
_SAMPLE_BYTES = 2048
_SHORT_ROW_BYTES = 32


class Compressor:
    """Compresses one text, or a range of it that begins at a multiple of :func:`block_bytes`.

    Raises:
        UsageError: the library is missing.
    """

    def __init__(self, compression: str) -> None:
        self._compression = compression
        self._size = block_bytes(compression)
        self._compress = _function_of(compression)
        self._held = bytearray()

    def feed(self, text: bytes | memoryview) -> Iterator[bytes]:
        """Yields the blocks that the text completes."""
        view = memoryview(text)
        while len(view) >= (missing := self._size - len(self._held)):
            self._held += view[:missing]
            view = view[missing:]
            yield from self.flush()
        self._held += view

    def flush(self) -> Iterator[bytes]:
        """Yields the block of the text that is left."""
        if self._held:
            text = self._held
            self._held = bytearray()
            yield self._compress(text)

    def trailer(self, *, is_empty: bool) -> bytes:
        """Returns what ends a file: an empty member if it has no other, and always in BGZF, to show it complete."""
        return self._compress(b"") if is_empty or self._compression == "gzip" else b""


def compression_in(name: str) -> str:
    """Returns the compression that the name of a part file says; empty: none."""
    return next((compression for compression, ending in ENDINGS.items() if name.endswith(ending)), "")


def block_bytes(compression: str) -> int:
    """Returns how many bytes of text each block but the last one has."""
    return _BGZF_BYTES if compression == "gzip" else BLOCK_BYTES


def compressed(pieces: Iterable[bytes], compression: str) -> Iterator[bytes]:
    """Yields a whole file with this text; without a compression, the text itself."""
    if not compression:
        yield from pieces
        return
    compressor = Compressor(compression)
    size = 0
    for piece in pieces:
        size += len(piece)
        yield from compressor.feed(piece)
    yield from compressor.flush()
    yield compressor.trailer(is_empty=not size)


def _function_of(compression: str) -> Callable[[bytes | bytearray], bytes]:
    match compression:
        case "gzip":
            return _bgzf_member
        case "bzip2":
            import bz2

            return bz2.compress
        case "xz":
            import lzma

            filters = [{"id": lzma.FILTER_LZMA2, "preset": 6, "dict_size": BLOCK_BYTES}]
            return functools.partial(lzma.compress, filters=filters)
        case "lz4":
            import lz4.frame

            return functools.partial(lz4.frame.compress, content_checksum=True)
    try:
        if sys.version_info >= (3, 14):
            from compression import zstd
        else:
            from backports import zstd
    except ImportError:
        raise UsageError(f"zstd output needs a library: {install_advice('fast')}, or write gzip (.gz)") from None
    made = zstd.ZstdCompressor(options={int(zstd.CompressionParameter.checksum_flag): 1})
    return functools.partial(made.compress, mode=made.FLUSH_FRAME)


def _bgzf_member(text: bytes | bytearray) -> bytes:
    import deflate

    data = deflate.deflate_compress(text, _gzip_level(text)) if text else _EMPTY_DEFLATE
    end = struct.pack("<II", deflate.crc32(text), len(text))
    return b"".join([_BGZF_HEAD, struct.pack("<H", len(_BGZF_HEAD) + 2 + len(data) + len(end) - 1), data, end])


def _gzip_level(text: bytes | bytearray) -> int:
    """Returns the fastest level of libdeflate that should keep such text within 5 % of the size of zlib's level 4.

    No single level does. Level 1 tries two earlier places for each match. That is enough for Latin prose, but Greek in
    JSON escapes grows by a third. The better a sample compresses, the more places there are to choose from.
    """
    import deflate

    if len(text) < 4 * _SAMPLE_BYTES:
        return 5  # a sample would cost as much as it saves
    spread = text[::61]  # the documents of a block may be in different scripts
    escaped_share = 6 * spread.count(b"\\") / len(spread)
    if escaped_share > 0.3 and 16 * spread.count(b"0") > len(spread) * (1 + escaped_share):
        # The escapes of an alphabet, below U+1000, all begin with the four bytes by which matches are found.
        return 4 if escaped_share > 0.97 else 3
    is_latin = len(spread.decode("ascii", "ignore")) / len(spread) - escaped_share > 0.7
    sample = text[len(text) // 2 : len(text) // 2 + _SAMPLE_BYTES]
    ratio = len(deflate.deflate_compress(sample, 1)) / _SAMPLE_BYTES
    if is_latin and ratio >= 0.34:
        return 1
    if ratio >= 0.31:
        return 2
    if ratio < 0.2:  # records with few distinct values, whose best matches only a deeper search finds
        return 5
    # Rows that count upward need lazy matching, which begins at level 5: the longest match makes them a tenth larger.
    return 5 if sample.count(b"\n") * _SHORT_ROW_BYTES > _SAMPLE_BYTES else 3

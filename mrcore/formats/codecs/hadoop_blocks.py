"""Reads the framing in which Hadoop's SnappyCodec and Lz4Codec write files::

    file  := block*
    block := text_size chunk*       until the chunks have made so many bytes of text
    chunk := size bytes             a raw block of Snappy or LZ4

Sizes have four bytes, big-endian. There is no checksum and no end mark, so a file that is cut between two blocks looks
complete.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

CHUNK_MAX = 8 << 20
"""Bytes of a chunk, compressed or not. Hadoop's default is 256 KiB."""


class HadoopBlocks:
    """Reads the text of a file. After an EOFError it can go on, if the file has grown.

    Args:
        read: returns some more bytes of the file; none at its end.
        codec: ``snappy`` or ``lz4``.
    """

    def __init__(self, read: Callable[[], bytes], codec: str) -> None:
        self._read = read
        self._decompress = _snappy if codec == "snappy" else _lz4
        self._data = bytearray()
        self._text = memoryview(b"")
        self._left = 0  # bytes of text that the present block still has

    def readinto(self, view: memoryview) -> int:
        """Fills a part of the buffer; returns how many bytes, 0 at the end.

        Raises:
            EOFError: the data ends within a block.
            ValueError: it is damaged.
        """
        while not self._text:
            if not self._has(4):
                if self._data or self._left:
                    raise EOFError
                return 0
            size = int.from_bytes(self._data[:4], "big")
            if not self._left:
                self._left = size
                del self._data[:4]
                continue
            if not 0 < size <= CHUNK_MAX:
                raise ValueError(f"a chunk of {size:,} bytes")
            if not self._has(4 + size):
                raise EOFError
            self._text = memoryview(self._decompress(bytes(self._data[4 : 4 + size]), min(self._left, CHUNK_MAX)))
            self._left -= len(self._text)
            del self._data[: 4 + size]
        count = min(len(view), len(self._text))
        view[:count] = self._text[:count]
        self._text = self._text[count:]
        return count

    def _has(self, size: int) -> bool:
        while len(self._data) < size and (more := self._read()):
            self._data += more
        return len(self._data) >= size


def snappy_size(chunk: bytes) -> int:
    """Returns how many bytes of text a raw block of Snappy says that it has; -1 if it does not say."""
    size = 0
    for at, byte in enumerate(chunk[:5]):
        size |= (byte & 0x7F) << 7 * at
        if byte < 0x80:
            return size
    return -1


def _snappy(chunk: bytes, most: int) -> bytes:
    from mrcore.formats.arrow.arrow_library import import_pyarrow

    if not 0 <= (size := snappy_size(chunk)) <= most:
        raise ValueError(f"a chunk with {size:,} bytes of text, where {most:,} fit")
    text: bytes = import_pyarrow("Snappy").decompress(chunk, size, codec="snappy", asbytes=True)
    return text


def _lz4(chunk: bytes, most: int) -> bytes:
    import lz4.block

    try:
        text: bytes = lz4.block.decompress(chunk, uncompressed_size=most)
    except lz4.block.LZ4BlockError as error:
        raise ValueError("a chunk that is not an LZ4 block") from error
    return text

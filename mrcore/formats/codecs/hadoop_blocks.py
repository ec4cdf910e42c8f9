"""Reads the framing in which Hadoop's SnappyCodec and Lz4Codec write files::

    file  := block*
    block := text_size chunk*       the chunks decompress to text_size bytes in total
    chunk := size bytes             a raw block of Snappy or LZ4

Sizes are 4 bytes, big-endian. There is no checksum and no end marker, so a file that is truncated between two blocks
looks complete.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

CHUNK_MAX = 8 << 20
"""The maximum size of a chunk in bytes, compressed or not. Hadoop's default is 256 KiB."""


class HadoopBlocks:
    """Decompresses a file in Hadoop's block format. After an EOFError, reading can resume if the file has grown.

    Args:
        read: returns the next bytes of the file, or empty at its end.
        codec: ``snappy`` or ``lz4``.
    """

    def __init__(self, read: Callable[[], bytes], codec: str) -> None:
        self._read = read
        self._decompress = _snappy if codec == "snappy" else _lz4
        self._data = bytearray()
        self._text = memoryview(b"")
        self._block_remaining = 0  # uncompressed bytes remaining in the current block

    def readinto(self, view: memoryview) -> int:
        """Decompresses into the buffer. Returns the number of bytes written, or 0 at the end.

        Raises:
            EOFError: the data ends within a block.
            ValueError: the data is corrupt.
        """
        while not self._text:
            if not self._fill_to(4):
                if self._data or self._block_remaining:
                    raise EOFError
                return 0
            size = int.from_bytes(self._data[:4], "big")
            if not self._block_remaining:
                self._block_remaining = size
                del self._data[:4]
                continue
            if not 0 < size <= CHUNK_MAX:
                raise ValueError(f"invalid chunk size of {size:,} bytes")
            if not self._fill_to(4 + size):
                raise EOFError
            self._text = memoryview(
                self._decompress(bytes(self._data[4 : 4 + size]), min(self._block_remaining, CHUNK_MAX))
            )
            self._block_remaining -= len(self._text)
            del self._data[: 4 + size]
        count = min(len(view), len(self._text))
        view[:count] = self._text[:count]
        self._text = self._text[count:]
        return count

    def _fill_to(self, size: int) -> bool:
        """Reads until at least ``size`` bytes are buffered. Returns False if the input ends first."""
        while len(self._data) < size and (more := self._read()):
            self._data += more
        return len(self._data) >= size


def snappy_size(chunk: bytes) -> int:
    """Returns the uncompressed size in the header of a raw Snappy block, or -1 if the header is invalid."""
    size = 0
    for index, byte in enumerate(chunk[:5]):
        size |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return size
    return -1


def _snappy(chunk: bytes, size_max: int) -> bytes:
    """Decompresses a raw Snappy block. Raises ValueError if it declares more than ``size_max`` bytes."""
    from mrcore.formats.arrow.arrow_library import import_pyarrow

    if not 0 <= (size := snappy_size(chunk)) <= size_max:
        raise ValueError(f"a chunk declares {size:,} bytes of text, but at most {size_max:,} fit in its block")
    text: bytes = import_pyarrow("Snappy").decompress(chunk, size, codec="snappy", asbytes=True)
    return text


def _lz4(chunk: bytes, size_max: int) -> bytes:
    """Decompresses a raw LZ4 block of at most ``size_max`` bytes of text. Raises ValueError if it is invalid."""
    import lz4.block

    try:
        text: bytes = lz4.block.decompress(chunk, uncompressed_size=size_max)
    except lz4.block.LZ4BlockError as error:
        raise ValueError("a chunk is not an LZ4 block") from error
    return text

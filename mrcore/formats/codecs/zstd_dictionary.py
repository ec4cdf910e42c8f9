"""Reads a dictionary that is embedded in zstd data (IIPC, Zstandard Compression for WARC Files 1.0).

::

    frame := 5D 2A 4D 18, size as 4 bytes little-endian, (dictionary | a frame of zstd whose text is the dictionary)

To zstd this is a skippable frame (RFC 8878, section 3.1.2). If it holds anything else, it is skipped here too.
"""

from __future__ import annotations

from typing import Any

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

DICTIONARY_FRAME = b"\x5d\x2a\x4d\x18"
DICTIONARY_MAX = 8 << 20  # bytes, which the specification asks readers to support
_DICTIONARY = b"\x37\xa4\x30\xec"
_FRAME = b"\x28\xb5\x2f\xfd"
_HEADER_BYTES = 8


class DictionaryFrame:
    """Parses a frame with an embedded zstd dictionary. It acts as a standard decompressor that produces no output.

    Args:
        zstd: the zstd module.
        on_dictionary: called with the ``ZstdDict`` at the end of the frame.
    """

    needs_input = True

    def __init__(self, zstd: Any, on_dictionary: Callable[[Any], None]) -> None:
        self._zstd = zstd
        self._on_dictionary = on_dictionary
        self._frame = bytearray()
        self._skipper = zstd.ZstdDecompressor()  # checks the frame and finds its end, whatever its size

    @property
    def eof(self) -> bool:
        """Whether the frame has ended."""
        return bool(self._skipper.eof)

    @property
    def unused_data(self) -> bytes:
        """The input bytes after the end of the frame."""
        return bytes(self._skipper.unused_data)

    def decompress(self, data: bytes, max_length: int) -> bytes:
        """Consumes more of the frame and returns no output. Raises ``ZstdError`` if the frame is invalid."""
        self._skipper.decompress(data)
        if len(self._frame) < _HEADER_BYTES + DICTIONARY_MAX:
            self._frame += data
        if self.eof:
            self._load(int.from_bytes(self._frame[4:_HEADER_BYTES], "little"))
        return b""

    def _load(self, size: int) -> None:
        """Passes the dictionary in the buffered frame to the callback, decompressed. Ignores other content."""
        content = bytes(self._frame[_HEADER_BYTES : _HEADER_BYTES + size])
        self._frame.clear()
        if content.startswith(_FRAME):
            content = self._zstd.ZstdDecompressor().decompress(content, DICTIONARY_MAX + 1)
        if not content.startswith(_DICTIONARY):
            return
        if max(size, len(content)) > DICTIONARY_MAX:
            raise self._zstd.ZstdError(f"the data embeds a dictionary of more than {DICTIONARY_MAX >> 20} MiB")
        try:
            self._on_dictionary(self._zstd.ZstdDict(content))
        except ValueError as error:
            raise self._zstd.ZstdError(str(error)) from error


def names_dictionary(head: bytes) -> bool:
    """Whether a zstd frame header contains a dictionary ID (RFC 8878, section 3.1.1.1.1.6)."""
    return head.startswith(_FRAME) and len(head) > len(_FRAME) and head[len(_FRAME)] & 3 != 0

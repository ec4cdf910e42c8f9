"""Reads the uncompressed bytes of a benchmark's input and output files, in constant memory."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from mrcore.bench.measure import BLOCK_BYTES
from mrcore.errors import MrcoreError
from mrcore.formats.codecs.compressed import HEAD_BYTES, compression_of
from mrcore.formats.codecs.decompression import Decompressor, reader_of
from mrcore.storage.filesystem.files import reading


def uncompressed_blocks(path: Path) -> Iterator[bytes]:
    """Yields the content of a file, decompressed if mrcore knows its format.

    Raises:
        MrcoreError: the file is unreadable or corrupt, or a library for its format is missing.
    """
    with reading(bytes(path)), path.open("rb", buffering=0) as file:
        packing = compression_of(bytes(path), file.read(HEAD_BYTES))
        file.seek(0)
        read = reader_of(file.fileno())
        if packing:
            read = Decompressor(read, packing, bytes(path), looks=False).readinto
        view = memoryview(bytearray(BLOCK_BYTES))
        while count := read(view):
            yield bytes(view[:count])


def contains(path: Path, text: bytes) -> bool:
    """Returns whether the uncompressed content of a file contains ``text``. An unreadable file does not."""
    overlap = b""
    with contextlib.suppress(MrcoreError):
        for block in uncompressed_blocks(path):
            if text in overlap + block:
                return True
            overlap = block[-len(text) :]
    return False

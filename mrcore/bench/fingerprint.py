"""Reduces the output of a run to a few numbers, which :mod:`mrcore.bench.comparison` uses to compare outputs.

A fingerprint does not depend on the names, number or compression of the files. Memory use is bounded by the longest
buffered line, so it does not grow with the output.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

import msgspec
import xxhash

from mrcore.base.config import MIB
from mrcore.bench.uncompressed import uncompressed_blocks
from mrcore.errors import MrcoreError

LINE_BYTES_MAX = 16 * MIB  # a longer line is compared as bytes, even if it is JSON
_TOKEN_SUFFIXES = (".bin", ".ds", ".npy")
_TABLE_SUFFIXES = {".csv", ".tsv"}


class Kind(StrEnum):
    """The content type of an output. The values appear in messages."""

    TEXT = "text"
    JSON_LINES = "JSON lines"
    TOKEN_IDS = "token ids"
    PARQUET = "Parquet"
    ARROW = "Arrow"
    BINARY = "binary data"
    UNREADABLE = "damaged or unreadable data"


@dataclass(frozen=True, slots=True)
class Fingerprint:
    """A summary of an output's uncompressed content. The line fields are valid only if ``has_lines``."""

    kind: Kind
    size: int = 0
    digest: str = ""  # hash of the raw bytes
    lines: int = 0
    ordered_digest: str = ""  # hash of the lines in order, with JSON objects in canonical form
    unordered_digest: int = 0  # sum of the line hashes; with XOR, equal lines would cancel

    @property
    def has_lines(self) -> bool:
        """Whether the output is text."""
        return self.kind in (Kind.TEXT, Kind.JSON_LINES)


def fingerprint_of(files: Sequence[Path]) -> Fingerprint:
    """Returns the fingerprint of an output, read in one pass. Skips hidden files, such as Hadoop's checksums."""
    visible = [path for path in files if not path.name.startswith(".")]
    # Training frameworks write different index and map files for the same token ids, so compare only the ids.
    token_files = [path for path in visible if path.suffix in _TOKEN_SUFFIXES]
    builder = _Builder(Kind.TOKEN_IDS if token_files else None)
    try:
        for path in token_files or visible:
            builder.add_file(path)
    except MrcoreError:
        return Fingerprint(Kind.UNREADABLE)
    return builder.fingerprint()


class _Builder:
    """Hashes bytes, and also lines until it is known that the output is not text."""

    def __init__(self, binary_kind: Kind | None) -> None:
        self._binary_kind = binary_kind
        self._size = 0
        self._digest = xxhash.xxh3_128()
        self._lines = 0
        self._ordered_digest = xxhash.xxh3_128()
        self._unordered_digest = 0
        self._is_json = True
        self._header: bytes | None = None

    def add_file(self, path: Path) -> None:
        """Adds the bytes and lines of one output file to the fingerprint."""
        # Each part file of a table repeats the header. Count it once, as in a single-file output.
        is_header = not _TABLE_SUFFIXES.isdisjoint(path.suffixes)
        for line in _lines_in(self._text_blocks(path)):
            self._is_json &= line.startswith(b"{")
            line_hash = xxhash.xxh3_128_digest(_canonical(line))
            if is_header:
                is_header = False
                if line_hash == self._header:
                    continue
                self._header = line_hash
            self._lines += 1
            self._ordered_digest.update(line_hash)
            self._unordered_digest += int.from_bytes(line_hash)

    def _text_blocks(self, path: Path) -> Iterator[bytes]:
        """Hashes all blocks of a file, and yields them until a NUL byte shows that the output is binary."""
        for block in uncompressed_blocks(path):
            self._size += len(block)
            self._digest.update(block)
            if self._binary_kind is None and b"\0" in block:
                self._binary_kind = _binary_kind_of(block)
            if self._binary_kind is None:
                yield block

    def fingerprint(self) -> Fingerprint:
        kind = self._binary_kind or (Kind.JSON_LINES if self._is_json and self._lines else Kind.TEXT)
        ordered_digest = self._ordered_digest.hexdigest()
        return Fingerprint(
            kind, self._size, self._digest.hexdigest(), self._lines, ordered_digest, self._unordered_digest
        )


def _binary_kind_of(block: bytes) -> Kind:
    if block.startswith(b"PAR1"):
        return Kind.PARQUET
    return Kind.ARROW if block.startswith(b"ARROW1") else Kind.BINARY


def _lines_in(blocks: Iterable[bytes]) -> Iterator[bytes]:
    """Yields lines without newlines. A line over ``LINE_BYTES_MAX`` is replaced by its first byte and digest."""
    unfinished = _LongLine()
    for block in blocks:
        first, *others = block.split(b"\n")
        unfinished.add(first)
        if others:
            yield unfinished.text()
            unfinished = _LongLine(others.pop())
            for line in others:
                yield line if len(line) <= LINE_BYTES_MAX else _LongLine(line).text()
    if last := unfinished.text():
        yield last


class _LongLine:
    """A line that arrives in pieces."""

    def __init__(self, piece: bytes = b"") -> None:
        self._start = bytearray()
        self._digest = xxhash.xxh3_128()
        self.add(piece)

    def add(self, piece: bytes) -> None:
        self._digest.update(piece)
        if len(self._start) <= LINE_BYTES_MAX:
            self._start += piece

    def text(self) -> bytes:
        """Returns the line or, if it is too long, its first byte, a NUL (which text never has) and its digest."""
        if len(self._start) <= LINE_BYTES_MAX:
            return bytes(self._start)
        return bytes(self._start[:1]) + b"\0" + self._digest.digest()


def _canonical(line: bytes) -> bytes:
    """Normalizes the key order, spacing and escapes of a JSON object. Returns any other line unchanged."""
    if line.startswith(b"{"):
        with contextlib.suppress(msgspec.DecodeError, UnicodeError, RecursionError):
            return msgspec.json.encode(msgspec.json.decode(line), order="sorted")
    return line

"""The file format of a task that writes only a piece of an output file; see :mod:`mrcore.corpus.joining`.

Only one output file per task can be transferred between workers, so all of the task's output is multiplexed into it::

    piece := frame*                        the last one is an END
    frame := kind:u8 size:u32 payload      little-endian

The version is ``ROWS_REVISION``. ``docs/reference/formats/corpus-piece.md`` describes the payloads.
"""

from __future__ import annotations

import enum
import os
import struct

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.ownership import own_opener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.kernels.corpus.documents import Documents

BLOCK_BYTES = 1 << 20  # the maximum output bytes per frame
_HEADER = struct.Struct("<BI")
_KEPT_SHARE = 4  # the join also reads removed lines, so use ranges only if at least a quarter of the bytes are kept


class Kind(enum.IntEnum):
    """The kinds of frames."""

    END = 0
    RECORDS = 1
    RANGES = 2
    LAYOUT = 3
    REMOVALS = 4
    SUMMARY = 5


class PieceWriter:
    """Writes the frames of a piece. The caller must set ``records`` before :meth:`close`."""

    def __init__(self, write: Callable[[bytes | memoryview], None]) -> None:
        self._write = write
        self.records = 0

    def write_frame(self, kind: Kind, payload: bytes | memoryview) -> None:
        """Writes one frame."""
        self._write(_HEADER.pack(kind, len(payload)))
        self._write(payload)

    def write_blocks(self, kind: Kind, data: bytes | memoryview) -> None:
        """Writes bytes of a stream, in frames of limited size."""
        for start in range(0, len(data), BLOCK_BYTES):
            self.write_frame(kind, data[start : start + BLOCK_BYTES])

    def write_ranges(self, batch: Documents) -> int:
        """Writes the input byte ranges of the kept lines instead of copying the lines.

        Returns the number of lines, or 0 if ranges do not suit this batch and nothing was written.
        """
        from mrcore.kernels.corpus.line_ranges import kept_ranges

        if batch.edits or batch.added is not None:
            return 0
        offset, count, size, ranges = kept_ranges(batch)
        if not count or memoryview(ranges).cast("I")[-1] > min(BLOCK_BYTES, _KEPT_SHARE * size):
            return 0
        self.write_frame(Kind.RANGES, offset.to_bytes(8, "little") + ranges)
        return count

    def close(self) -> None:
        """Writes the last frame."""
        self.write_frame(Kind.END, self.records.to_bytes(8, "little"))


def read_frames(path: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the kind and the payload of each frame in a piece, the file with a task's partial output."""
    with reading(path), open(path, "rb", opener=own_opener) as file:
        remaining = os.fstat(file.fileno()).st_size
        while len(header := file.read(_HEADER.size)) == _HEADER.size:
            kind, size = _HEADER.unpack(header)
            remaining -= _HEADER.size + size
            if remaining < 0 or kind >= len(Kind) or (kind == Kind.END) != (remaining == 0):
                break
            yield kind, file.read(size)
            if kind == Kind.END:
                return
    raise corrupt_piece(path)


def corrupt_piece(path: bytes) -> CorruptionError:
    """Returns the error for a malformed piece."""
    return CorruptionError(f"corrupt intermediate file: {shown(path)}: run the job again")

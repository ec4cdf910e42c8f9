"""Reads JSON *documents*: an array of rows, or a sequence of objects that are not one per line.

A document is converted to JSON lines at the same stage at which other encodings are converted to UTF-8. Byte offsets
are preserved, and line numbers become row numbers. The first bytes of each file determine whether it is a document;
JSON lines pass through unchanged.
"""

from __future__ import annotations

from mrcore.errors import BadRecordError
from mrcore.formats.row_form import BOM
from mrcore.kernels.formats.json import JsonPass
from mrcore.storage.inputs.mapped import show_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.codecs.decompression import ReadInto

# The bytes inspected to determine whether a file is a document.
LOOK_BYTES = 16 << 10
_PIECE = 256 << 10


def is_document(head: bytes) -> bool:
    """Whether a file's first bytes show an array of objects, or objects that are not one per line."""
    text = head[:LOOK_BYTES].removeprefix(BOM).lstrip()
    if text.startswith(b"["):
        return text[1:].lstrip()[:1] in (b"{", b"]", b"")
    if not text.startswith(b"{"):
        return False
    first, _, rest = text.partition(b"\n")
    scanner = JsonPass()
    rows = scanner.lines(first)
    if scanner.is_open and b"\n" not in rows:  # if complete rows follow, this is only a truncated line
        *complete_lines, last = rest.split(b"\n")
        next_lines = [
            line.strip() for line in (*complete_lines, last + (b"}" if last.startswith(b"{") else b"")) if line.strip()
        ][:2]
        return not all(line.startswith(b"{") and line.endswith(b"}") for line in next_lines)
    return rows.partition(b"\n")[2].lstrip().startswith(b"{") or first.rstrip().endswith(b"},")


def read_up_to(read: ReadInto, size: int) -> bytes:
    """Reads and returns ``size`` bytes, or fewer if the input ends first."""
    data = bytearray(size)
    length = 0
    with memoryview(data) as view:
        while length < size and (count := read(view[length:])):
            length += count
        return bytes(view[:length])


class LinesOfDocuments:
    """A reader that converts JSON arrays and multi-line objects to JSON lines.

    Attributes:
        is_document: whether the text needs this conversion. It is known after the first read.
    """

    def __init__(self, read: ReadInto, path: bytes, *, is_whole: bool = True) -> None:
        self._read = read
        self._path = path
        self._is_whole = is_whole
        self._scanner = JsonPass()
        self._pending_output = memoryview(b"")
        self._input_offset = 0
        self.is_document = False

    def readinto(self, view: memoryview) -> int:
        """Reads JSON lines into the buffer. Returns the number of bytes written, or 0 at the end.

        Raises:
            BadRecordError: ``is_whole`` is set, but the text ends inside an array or an object.
        """
        if not self._pending_output:
            if self._input_offset and not self.is_document:
                return self._read(view)
            self._pending_output = memoryview(self._next())
        count = min(len(view), len(self._pending_output))
        view[:count] = self._pending_output[:count]
        self._pending_output = self._pending_output[count:]
        return count

    def _next(self) -> bytes:
        """Reads and converts the next piece of input. The first piece determines whether conversion is needed."""
        piece = read_up_to(self._read, _PIECE if self._input_offset else LOOK_BYTES)
        bom = b""
        if not self._input_offset:
            self.is_document = is_document(piece)
            bom = BOM if piece.startswith(BOM) else b""
        self._input_offset += len(piece)
        if not piece and self._scanner.is_open and self._is_whole:
            raise BadRecordError(
                f"the JSON ends inside an array, an object or a string: {show_input(self._path)}, byte "
                f"{self._input_offset}: copy the file again if it was truncated, or add the missing bracket or quote"
            )
        return bom + self._scanner.lines(piece[len(bom) :]) if self.is_document else piece

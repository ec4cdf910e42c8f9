"""Reads JSON that is not written as lines: an array of rows, or objects over several lines, one after the other.

Such text becomes JSON lines on its way to the tasks, where text in another encoding becomes UTF-8. Offsets stay as they
are, and the number of a line is that of its row. The first bytes of each file decide; JSON lines pass unchanged.
"""

from __future__ import annotations

from mrcore.errors import BadRecordError
from mrcore.formats.row_form import BOM
from mrcore.kernels.formats.json import JsonPass
from mrcore.storage.inputs.mapped import show_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.formats.codecs.decompression import Reading

LOOK_BYTES = 16 << 10
_PIECE = 256 << 10


def is_document(head: bytes) -> bool:
    """Whether a text that begins so is an array of objects, or has objects that are not each in a line of their own."""
    text = head[:LOOK_BYTES].removeprefix(BOM).lstrip()
    if text.startswith(b"["):
        return text[1:].lstrip()[:1] in (b"{", b"]", b"")
    if not text.startswith(b"{"):
        return False
    first, _, rest = text.partition(b"\n")
    walk = JsonPass()
    rows = walk.lines(first)
    if walk.is_open and b"\n" not in rows:  # a line that was cut short has whole rows behind it
        *ended, last = rest.split(b"\n")
        after = [line.strip() for line in (*ended, last + (b"}" if last.startswith(b"{") else b"")) if line.strip()][:2]
        return not all(line.startswith(b"{") and line.endswith(b"}") for line in after)
    return rows.partition(b"\n")[2].lstrip().startswith(b"{") or first.rstrip().endswith(b"},")


def read_up_to(read: Reading, size: int) -> bytes:
    """Returns so many bytes of a text, or fewer if it ends."""
    data = bytearray(size)
    held = 0
    with memoryview(data) as view:
        while held < size and (count := read(view[held:])):
            held += count
        return bytes(view[:held])


class LinesOfDocuments:
    """Reads a text of JSON as lines.

    Attributes:
        is_document: whether the text has to be changed for that; known after the first read.
    """

    def __init__(self, read: Reading, path: bytes, *, is_whole: bool = True) -> None:
        self._read = read
        self._path = path
        self._is_whole = is_whole
        self._walk = JsonPass()
        self._left = memoryview(b"")
        self._at = 0
        self.is_document = False

    def readinto(self, view: memoryview) -> int:
        """Fills a part of the buffer; returns how many bytes, 0 at the end.

        Raises:
            BadRecordError: the text ends inside an array or an object, and is said to be whole.
        """
        if not self._left:
            if self._at and not self.is_document:
                return self._read(view)
            self._left = memoryview(self._next())
        count = min(len(view), len(self._left))
        view[:count] = self._left[:count]
        self._left = self._left[count:]
        return count

    def _next(self) -> bytes:
        piece = read_up_to(self._read, _PIECE if self._at else LOOK_BYTES)
        mark = b""
        if not self._at:
            self.is_document = is_document(piece)
            mark = BOM if piece.startswith(BOM) else b""
        self._at += len(piece)
        if not piece and self._walk.is_open and self._is_whole:
            raise BadRecordError(
                f"JSON that ends inside an array, an object or a string: {show_input(self._path)}, byte {self._at}: "
                "copy the file again if it was truncated, or add the missing bracket or quote"
            )
        return mark + self._walk.lines(piece[len(mark) :]) if self.is_document else piece

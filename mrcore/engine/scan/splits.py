"""Divides the inputs among map tasks: decides which bytes each task reads, without reading any.

Tasks are numbered in input order. A large file is cut at multiples of the split size; small files are packed into one
task in input order; ``per_file`` makes one task of each file. With ``taper`` the last quarter of the bytes is cut into
splits of half the size, so that the workers end at about the same time (after guided self-scheduling: Polychronopoulos
and Kuck, IEEE Transactions on Computers C-36(12), 1987; here the size depends on input bytes, not on workers).
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.scan.packed_splits import pieces_of
from mrcore.engine.spec import Span
from mrcore.formats.inputs import Input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence

    from mrcore.formats.packed_blocks import Entry

FILES_MAX = 20_000
"""Most files that a packed split holds, because their names travel in the task's spec."""


def plan_splits(
    inputs: list[Input], split_bytes: int, *, per_file: bool = False, taper: bool = False, whole: bool = False,
    entries_of: Callable[[Input], Sequence[Entry]] = lambda source: (), continuing: Container[bytes] = (),
    uncut: Container[bytes] = (),
) -> list[tuple[Span, ...]]:  # fmt: skip
    """Returns the spans of each map task, in input order.

    Args:
        inputs: what :func:`mrcore.formats.inputs.find_inputs` found.
        split_bytes: target size of a split, at least 1.
        per_file: make one task of each file, whatever its size.
        taper: halve the split size after three quarters of the bytes.
        whole: do not cut files.
        entries_of: returns the places of a large compressed file from which it can be read.
        continuing: the paths of inputs that follow the one before them in a rotated log. One task reads both.
        uncut: the paths of inputs that are not cut if they are compressed.
    """
    total = sum(source.bytes for source in inputs)
    packer = _Packer(split_bytes, total * 3 // 4 if taper else None)
    for document, source in enumerate(inputs):
        if source.path in continuing:
            packer.continue_with(_whole_span(source, document), source.bytes)
            continue
        is_whole = per_file or whole or source.path in uncut
        cut = pieces_of(source, document, split_bytes, total, entries_of, whole=is_whole)
        if cut or source.size is None or per_file:
            packer.close()
            packer.tasks += [(span,) for span in cut or [_whole_span(source, document)]]
            packer.seen += source.bytes
        elif source.packing or whole:
            packer.add(_whole_span(source, document), source.bytes)
        else:
            packer.cut(source, document)
    packer.close()
    return packer.tasks


def _whole_span(source: Input, document: int) -> Span:
    size = -1 if source.size is None else source.size
    return Span(
        source.path, 0, max(size, 0), size, document, source.raw, source.state, source.packing,
        is_growing=source.is_growing,
    )  # fmt: skip


class _Packer:
    """Puts spans into tasks.

    Args:
        taper_from: number of bytes after which the splits are half as large; None: never.
    """

    def __init__(self, split_bytes: int, taper_from: int | None) -> None:
        self.tasks: list[tuple[Span, ...]] = []
        self.seen = 0  # bytes of the inputs before the next span
        self._split_bytes, self._taper_from = split_bytes, taper_from
        self._spans: list[Span] = []  # of the next task
        self._bytes = 0  # of these

    @property
    def _target(self) -> int:
        late = self._taper_from is not None and self.seen >= self._taper_from
        return max(1, self._split_bytes // 2) if late else self._split_bytes

    def cut(self, source: Input, document: int) -> None:
        """Adds the spans of a plain file."""
        assert source.size is not None
        start = 0
        while start < source.size:
            stop = min(start + self._target, source.size)
            self.add(Span(source.path, start, stop, source.size, document, source.raw, source.state), stop - start)
            start = stop

    def add(self, span: Span, size: int) -> None:
        """Adds a span with so many bytes of text, if there are any."""
        if not size:
            return
        if self._spans and (self._bytes + size > self._target or len(self._spans) == FILES_MAX):
            self.close()
        self._spans.append(span)
        self._bytes += size
        self.seen += size

    def continue_with(self, span: Span, size: int) -> None:
        """Adds a span to the task that has the last one, however large that gets."""
        if not self._spans:
            self._spans = list(self.tasks.pop())
        self._spans.append(replace(span, continues=True))
        self._bytes += size
        self.seen += size

    def close(self) -> None:
        """Ends the task at work."""
        if self._spans:
            self.tasks.append(tuple(self._spans))
        self._spans, self._bytes = [], 0

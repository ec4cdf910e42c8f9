"""Divides the inputs among map tasks: decides which bytes each task reads, without reading any.

Tasks are numbered in input order, and small files share a task. There are two rules. :func:`plan_equal_splits` makes a
given number of tasks with equal work. :func:`plan_splits` cuts each file at multiples of a given size; jobs without a
shuffle have a part file for each of these splits, so that rule must not change.

Both can *taper*: the last splits are smaller, so that the workers end at about the same time (after guided
self-scheduling: Polychronopoulos and Kuck, IEEE Transactions on Computers C-36(12), 1987).
"""

from __future__ import annotations

from itertools import accumulate

from msgspec.structs import replace

from mrcore.base.config import TAPER
from mrcore.engine.scan.packed_splits import equal_pieces_of, pieces_of
from mrcore.engine.spec import Span
from mrcore.formats.discovery.inputs import LOOK_BYTES, Input
from mrcore.storage.inputs.remote_files import find_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence

    from mrcore.formats.codecs.packed_blocks import Entry

FILES_MAX = 20_000
"""Most files that a packed split holds, because their names travel in the task's spec."""
FILE_COST = 2 << 10
"""It takes about as long to open a file as to process this many bytes of it."""
SLACK = 32 << 10
"""A split that would end this close to the beginning or the end of a file ends there instead."""


def plan_equal_splits(
    inputs: list[Input],
    count: int,
    piece_bytes: int,
    *,
    tapered: int = 0,
    whole: bool = False,
    entries_of: Callable[[Input], Sequence[Entry]] = lambda source: (),
    uncut: Container[bytes] = (),
) -> list[tuple[Span, ...]]:
    """Returns the spans of about ``count`` map tasks with equal work, in input order.

    The inputs are taken as one sequence of bytes, so a task may read the end of one file and the beginning of the next.
    A file that cannot be cut goes to the task that has its middle. Streams, pieces of compressed files and pieces of
    large remote files, which should run where their file is, are tasks of their own.

    Args:
        piece_bytes: most text in a piece of a compressed file that only one process can decompress.
        tapered: how many of the last splits are smaller by the factor :data:`mrcore.base.config.TAPER`.
        whole, entries_of, uncut: as for :func:`plan_splits`.
    """
    total = sum([source.bytes for source in inputs])
    work = total + FILE_COST * sum([1 for source in inputs if source.size])
    share = max(1, work // count)
    *ends, weight = accumulate([TAPER] * (count - tapered) + [1] * tapered)
    filler = _Filler([work * end // weight for end in ends])
    for document, source in enumerate(inputs):
        size = source.bytes
        span = _whole_span(source, document)
        own = [span] if source.size is None else []
        # A small file may turn out to be compressed, and is then read as a whole.
        can_cut = size >= LOOK_BYTES and not (whole or source.is_guess)
        if can_cut and source.packing and source.path not in uncut:
            own = equal_pieces_of(source, document, round(size / share), entries_of)
            own = own or pieces_of(source, document, piece_bytes, total, entries_of)
        elif can_cut and not source.packing and size > share and find_remote(source.path) is not None:
            step = -(-size // -(-size // share))
            own = [replace(span, start=start, stop=min(size, start + step)) for start in range(0, size, step)]
        if own:
            filler.add_tasks(own, size)
        elif can_cut and not source.packing and find_remote(source.path) is None:
            filler.cut(span)
        elif size:
            filler.add(span, size)
    filler.close()
    return filler.tasks


def plan_splits(
    inputs: list[Input],
    split_bytes: int,
    *,
    per_file: bool = False,
    taper: bool = False,
    whole: bool = False,
    entries_of: Callable[[Input], Sequence[Entry]] = lambda source: (),
    continuing: Container[bytes] = (),
    uncut: Container[bytes] = (),
) -> list[tuple[Span, ...]]:
    """Returns the spans of each map task, in input order.

    Args:
        inputs: what :func:`mrcore.formats.discovery.inputs.find_inputs` found.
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
        elif source.packing or whole or source.is_guess:
            packer.add(_whole_span(source, document), source.bytes)
        else:
            packer.cut(source, document)
    packer.close()
    return packer.tasks


def _whole_span(source: Input, document: int) -> Span:
    size = -1 if source.size is None else source.size
    return Span(
        source.path,
        0,
        max(size, 0),
        size,
        document,
        source.raw,
        source.state,
        source.packing,
        copy=source.copy,
        is_growing=source.is_growing,
        messages=source.messages,
    )


class _Filler:
    """Puts spans into tasks that end near given positions of the work, which is in bytes."""

    def __init__(self, ends: list[int]) -> None:
        self.tasks: list[tuple[Span, ...]] = []
        self._ends = [1 << 63, *reversed(ends)]  # the last one is that of the current task
        self._spans: list[Span] = []  # of the current task
        self._at = 0  # the position of the next span

    def cut(self, span: Span) -> None:
        """Adds a plain file, of which each task gets what lies before its end."""
        self._close_before(self._at + SLACK)
        while (stop := span.start + self._ends[-1] - self._at) < span.stop - SLACK:
            self._spans.append(replace(span, stop=stop))
            self._at = self._ends.pop()
            span = replace(span, start=stop)
            self.close()
        self._spans.append(span)
        self._at += span.stop - span.start + FILE_COST

    def add(self, span: Span, size: int) -> None:
        """Adds a whole file with so many bytes of text."""
        self._close_before(self._at + size // 2)
        self._spans.append(span)
        self._at += size + FILE_COST

    def add_tasks(self, spans: list[Span], size: int) -> None:
        """Adds a task for each span of one input."""
        self.close()
        self.tasks += [(span,) for span in spans]
        self._at += size + FILE_COST

    def close(self) -> None:
        """Ends the current task."""
        if self._spans:
            self.tasks.append(tuple(self._spans))
            self._spans = []

    def _close_before(self, position: int) -> None:
        while self._ends[-1] <= position:
            self._ends.pop()
            self.close()
        if len(self._spans) == FILES_MAX:
            self.close()


class _Packer:
    """Puts spans into tasks of at most a given size.

    Args:
        taper_from: number of bytes after which the splits are half as large; None: never.
    """

    def __init__(self, split_bytes: int, taper_from: int | None) -> None:
        self.tasks: list[tuple[Span, ...]] = []
        self.seen = 0  # bytes of the inputs before the next span
        self._split_bytes = split_bytes
        self._taper_from = taper_from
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
            span = Span(
                source.path,
                start,
                stop,
                source.size,
                document,
                source.raw,
                source.state,
                copy=source.copy,
                messages=source.messages,
            )
            self.add(span, stop - start)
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
        self._spans = []
        self._bytes = 0

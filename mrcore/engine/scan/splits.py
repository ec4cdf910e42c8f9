"""Divides the inputs among map tasks: decides which bytes each task reads, without reading any.

Tasks are numbered in input order, and small files share a task. There are two strategies. :func:`plan_equal_splits`
creates a given number of tasks with equal work. :func:`plan_splits` cuts each file at multiples of a given size. Jobs
without a shuffle write one part file for each of these splits, so that rule must not change.

Both can *taper*: the last splits are smaller, so that the workers end at about the same time (after guided
self-scheduling: Polychronopoulos and Kuck, IEEE Transactions on Computers C-36(12), 1987).
"""

from __future__ import annotations

from itertools import accumulate

from msgspec.structs import replace

from mrcore.base.config import TAPER
from mrcore.engine.scan.compressed_splits import equal_pieces_of, pieces_of
from mrcore.engine.spec import Span
from mrcore.formats.discovery.inputs import SNIFF_FILE_BYTES_MIN, Input
from mrcore.storage.inputs.remote_files import find_remote

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Container, Sequence

    from mrcore.formats.codecs.compressed_blocks import Entry

FILES_MAX = 20_000
"""The maximum number of files in one split, because their names are sent in the task spec."""
FILE_COST = 2 << 10
"""It takes about as long to open a file as to process this many bytes of it."""
SLACK = 32 << 10
"""A split boundary within this many bytes of the start or end of a file is moved there."""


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

    The inputs are treated as one sequence of bytes, so a task may read the end of one file and the start of the next.
    An unsplittable file goes to the task that covers its midpoint. Each stream and each piece of a compressed file is a
    task of its own. So is each piece of a large remote file, which should run where the file is stored.

    Args:
        piece_bytes: the maximum text per piece of a compressed file that must be decompressed sequentially.
        tapered: how many of the last splits are smaller by the factor :data:`mrcore.base.config.TAPER`.
        whole, entries_of, uncut: see :func:`plan_splits`.
    """
    total = sum([source.bytes for source in inputs])
    work = total + FILE_COST * sum([1 for source in inputs if source.size])
    work_per_task = max(1, work // count)
    # A full split has weight TAPER and a tapered split weight 1. The prefix sums give the task boundaries.
    *ends, total_weight = accumulate([TAPER] * (count - tapered) + [1] * tapered)
    filler = _EqualSplitBuilder([work * end // total_weight for end in ends])
    for document, source in enumerate(inputs):
        size = source.bytes
        span = _whole_span(source, document)
        standalone_spans = [span] if source.size is None else []
        # A small file may turn out to be compressed, and is then read as a whole.
        can_cut = size >= SNIFF_FILE_BYTES_MIN and not (whole or source.is_guess)
        if can_cut and source.packing and source.path not in uncut:
            standalone_spans = equal_pieces_of(source, document, round(size / work_per_task), entries_of)
            standalone_spans = standalone_spans or pieces_of(source, document, piece_bytes, total, entries_of)
        elif can_cut and not source.packing and size > work_per_task and find_remote(source.path) is not None:
            piece_count = -(-size // work_per_task)
            step = -(-size // piece_count)
            standalone_spans = [
                replace(span, start=start, stop=min(size, start + step)) for start in range(0, size, step)
            ]
        if standalone_spans:
            filler.add_tasks(standalone_spans, size)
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
        inputs: the result of :func:`mrcore.formats.discovery.inputs.find_inputs`.
        split_bytes: the target size of a split, at least 1.
        per_file: create one task per file, regardless of its size.
        taper: halve the split size after three quarters of the bytes.
        whole: do not split files.
        entries_of: returns the seek points of a large compressed file, at which decompression can start.
        continuing: the paths of inputs that continue the previous input in a rotated log. One task reads both.
        uncut: the paths of inputs that must not be split if they are compressed.
    """
    total = sum(source.bytes for source in inputs)
    packer = _Packer(split_bytes, total * 3 // 4 if taper else None)
    for document, source in enumerate(inputs):
        if source.path in continuing:
            packer.continue_with(_whole_span(source, document), source.bytes)
            continue
        is_whole = per_file or whole or source.path in uncut
        pieces = pieces_of(source, document, split_bytes, total, entries_of, whole=is_whole)
        if pieces or source.size is None or per_file:
            packer.close()
            packer.tasks += [(span,) for span in pieces or [_whole_span(source, document)]]
            packer.seen += source.bytes
        elif source.packing or whole or source.is_guess:
            packer.add(_whole_span(source, document), source.bytes)
        else:
            packer.cut(source, document)
    packer.close()
    return packer.tasks


def _whole_span(source: Input, document: int) -> Span:
    """Returns the span that covers a whole input. ``document`` is the input's index."""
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


class _EqualSplitBuilder:
    """Assigns spans to tasks so that each task ends near its entry of ``ends``, in cumulative bytes of work."""

    def __init__(self, ends: list[int]) -> None:
        self.tasks: list[tuple[Span, ...]] = []
        self._ends = [1 << 63, *reversed(ends)]  # a stack with the end of the current task on top
        self._spans: list[Span] = []  # the spans of the current task
        self._work_assigned = 0  # the cumulative work before the next span

    def cut(self, span: Span) -> None:
        """Adds an uncompressed file, and splits it at each task boundary that falls inside it."""
        self._close_before(self._work_assigned + SLACK)
        while (stop := span.start + self._ends[-1] - self._work_assigned) < span.stop - SLACK:
            self._spans.append(replace(span, stop=stop))
            self._work_assigned = self._ends.pop()
            span = replace(span, start=stop)
            self.close()
        self._spans.append(span)
        self._work_assigned += span.stop - span.start + FILE_COST

    def add(self, span: Span, size: int) -> None:
        """Adds an unsplittable file with ``size`` bytes of text to the task that covers its midpoint."""
        self._close_before(self._work_assigned + size // 2)
        self._spans.append(span)
        self._work_assigned += size + FILE_COST

    def add_tasks(self, spans: list[Span], size: int) -> None:
        """Adds a task for each span of one input."""
        self.close()
        self.tasks += [(span,) for span in spans]
        self._work_assigned += size + FILE_COST

    def close(self) -> None:
        """Ends the current task."""
        if self._spans:
            self.tasks.append(tuple(self._spans))
            self._spans = []

    def _close_before(self, position: int) -> None:
        """Ends the current task if its boundary is at or before ``position``, or if it has ``FILES_MAX`` files."""
        while self._ends[-1] <= position:
            self._ends.pop()
            self.close()
        if len(self._spans) == FILES_MAX:
            self.close()


class _Packer:
    """Packs consecutive spans into tasks of at most ``split_bytes``.

    Args:
        taper_from: the number of input bytes after which the split size is halved, or None to keep it.
    """

    def __init__(self, split_bytes: int, taper_from: int | None) -> None:
        self.tasks: list[tuple[Span, ...]] = []
        self.seen = 0  # bytes of the inputs before the next span
        self._split_bytes = split_bytes
        self._taper_from = taper_from
        self._spans: list[Span] = []  # the spans of the current task
        self._bytes = 0  # the total size of these spans

    @property
    def _target(self) -> int:
        """The current split size in bytes, which is halved once tapering starts."""
        is_tapering = self._taper_from is not None and self.seen >= self._taper_from
        return max(1, self._split_bytes // 2) if is_tapering else self._split_bytes

    def cut(self, source: Input, document: int) -> None:
        """Adds an uncompressed file, as spans of the target size."""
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
        """Adds a span with ``size`` bytes of text, in a new task if the current one is full. Ignores an empty span."""
        if not size:
            return
        if self._spans and (self._bytes + size > self._target or len(self._spans) == FILES_MAX):
            self.close()
        self._spans.append(span)
        self._bytes += size
        self.seen += size

    def continue_with(self, span: Span, size: int) -> None:
        """Adds a span to the same task as the previous span, regardless of the size limit."""
        if not self._spans:
            self._spans = list(self.tasks.pop())
        self._spans.append(replace(span, continues=True))
        self._bytes += size
        self.seen += size

    def close(self) -> None:
        """Ends the current task."""
        if self._spans:
            self.tasks.append(tuple(self._spans))
        self._spans = []
        self._bytes = 0

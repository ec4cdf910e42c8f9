"""Reports the progress of a Python map task by the records that its functions have processed.

Readers count the bytes that they read, a MiB or a row group at a time. For native code that is close enough, but a slow
function may need hours for one such read. So the records go to the functions in steps, and each step is reported when
it is done. The steps follow from the sizes of the task's spans alone, never from the clock.

A *place* is where a record is in its span: the offset of its first byte, or its row number in a columnar file.
"""

from __future__ import annotations

import contextlib
import time
from typing import Any

from mrcore.engine.spec import SLOW_FUNCTION
from mrcore.formats.row_form import Columnar, ColumnFiles, Parquet
from mrcore.kernels.python.pairs import ElementFeed
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import Span, TaskSpec
    from mrcore.kernels.python.chain import Chain

STEPS = 256  # of a task; each costs a few microseconds
STREAM_STEP_BYTES = 16 << 10  # where the size of the input is unknown
SLOW_S = 1.0  # in steps, without the two longest, which may have imported a library and loaded a model
SLOW_BATCH_S = 2.0  # in all calls of a function of batches, which may have only one


class RecordProgress:
    """The progress of one task. It also tells the driver, once, if the user's functions turn out to be slow.

    Args:
        has_batches: a function takes many records at a time.
    """

    def __init__(self, env: TaskEnv, spec: TaskSpec, *, has_batches: bool) -> None:
        self._env = env
        self._report = env.progress
        self._has_batches = has_batches
        self._task_bytes = sum([span.planned_bytes or 0 for span in spec.spans])
        # Of the span at work:
        self._span_bytes: int | None = None  # as planned
        self._text_bytes = 0  # as found
        self._places = range(0)  # empty: they are unknown
        self._is_stream = False
        self._read_bytes = 0  # of the text
        self._reported_bytes = 0  # of the planned ones
        # Of the task:
        self._is_timed = spec.code is not None and bool(spec.code.places)  # else all functions are mrcore's own
        self._last_step_s = time.monotonic()
        self._total_s = 0.0
        self._longest_steps_s = [0.0, 0.0]

    @contextlib.contextmanager
    def reading(self, span: Span, on_read: Callable[[int], None]) -> Iterator[None]:
        """Surrounds the work on a span. Meanwhile ``env.progress`` is ``on_read``, one of the next two methods."""
        self._span_bytes = span.planned_bytes
        self._text_bytes = 0
        self._places = range(0)
        self._is_stream = span.is_stream
        self._read_bytes = 0
        self._reported_bytes = 0
        self._env.progress = on_read
        try:
            yield
        finally:
            self._env.progress = self._report
        self._advance_to(self._span_bytes or 0)

    def on_read_ahead(self, count: int) -> None:
        """Takes a reader's count of bytes that may still wait for the functions. Raises if the task is to stop."""
        self._report(0)

    def on_processed(self, count: int) -> None:
        """Takes a reader's count of bytes whose records are done."""
        self._read_bytes += count
        if count and self._text_bytes and self._span_bytes:
            self._advance_to(self._span_bytes * min(self._read_bytes, self._text_bytes) // self._text_bytes)
        else:
            self._report(0)

    def open(self, start: int, stop: int, places: range | None = None) -> None:
        """Sets the offsets of the span's plain text, and the places of its records if these are not the offsets."""
        self._text_bytes = stop - start
        self._places = range(start, stop) if places is None else places
        if self._span_bytes is None and not self._is_stream:
            self._span_bytes = self._text_bytes
        self._last_step_s = time.monotonic()

    def resize(self, text_bytes: int) -> None:
        """Takes a better estimate of the size of a text that is decompressed while it is read."""
        self._text_bytes = text_bytes
        if self._places:
            self._places = range(text_bytes)

    @property
    def has_places(self) -> bool:
        """Whether :meth:`reach` can tell how much of the span is done."""
        return self._is_stream or bool(self._places)

    @property
    def step_places(self) -> int:
        """How many places of the span make a step."""
        if not self._places or not self._span_bytes:
            return STREAM_STEP_BYTES
        step_bytes = max(self._task_bytes, self._span_bytes) / STEPS
        return max(1, int(step_bytes * len(self._places) / self._span_bytes))

    def reach(self, place: int) -> None:
        """Reports that the functions have processed the records before a place."""
        if self._is_stream:
            self._advance_to(place)
        elif self._places and self._span_bytes:
            done = min(place, self._places.stop) - self._places.start
            self._advance_to(self._span_bytes * done // len(self._places))

    def _advance_to(self, span_bytes: int) -> None:
        more_bytes = max(0, span_bytes - self._reported_bytes)
        self._reported_bytes += more_bytes
        self._report(more_bytes)
        if self._is_timed and self._is_slow():
            self._is_timed = False
            self._env.note("log", SLOW_FUNCTION)

    def _is_slow(self) -> bool:
        now_s = time.monotonic()
        step_s = now_s - self._last_step_s
        self._last_step_s = now_s
        self._total_s += step_s
        self._longest_steps_s = sorted([*self._longest_steps_s, step_s])[1:]
        if self._has_batches:
            return self._total_s >= SLOW_BATCH_S
        return self._total_s - sum(self._longest_steps_s) >= SLOW_S


def row_places(span: Span, form: object) -> range | None:
    """Returns about the row numbers in a span of a columnar file, which are empty if unknown; None for text.

    The places of messages are their offsets.
    """
    if span.messages is not None:
        return span.messages.offsets_in(span.start, span.stop)
    if not isinstance(form, Columnar | ColumnFiles):
        return None
    if not isinstance(form, Parquet):
        return range(0)
    from mrcore.engine.scan.parquet_splits import owned_groups
    from mrcore.formats.parquet.parquet_footer import open_footer

    with open_input(span.original, span.state) as fd, reading(span.path):
        groups = open_footer(fd, span.path).row_groups  # the reader finds this footer in the cache
    if span.balanced_bytes:
        rows = groups[-1].first_row + groups[-1].rows if groups else 0
        return range(rows * span.start // span.size, rows * span.stop // span.size)
    owned = owned_groups(groups, span)
    return range(owned[0].first_row, owned[-1].first_row + owned[-1].rows) if owned else range(0)


class SteppedElementFeed(ElementFeed):
    """Feeds rows in steps, and reports each one."""

    def __init__(self, chain: Chain, progress: RecordProgress, *, cell: memoryview) -> None:
        super().__init__(chain, cell=cell)
        self._progress = progress

    def feed(self, elements: list[Any], offsets: list[int] | None = None) -> None:
        """Runs elements. ``offsets`` are their places; without these, nothing is reported."""
        if not offsets or not self._progress.has_places:
            super().feed(elements, offsets)
            return
        places = max(1, offsets[-1] - offsets[0])
        step_rows = max(1, len(elements) * self._progress.step_places // places)
        for start in range(0, len(elements), step_rows):
            stop = min(start + step_rows, len(elements))
            super().feed(elements[start:stop], offsets[start:stop])
            self._progress.reach(offsets[min(stop, len(offsets) - 1)])

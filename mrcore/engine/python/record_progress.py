"""Reports the progress of a Python map task by the records that its functions have processed.

Readers count the bytes that they read, a MiB or a row group at a time. That is precise enough for native code, but a
slow function may need hours for one such read. Records are therefore fed to the functions in steps, and each step is
reported when it is done. The steps depend only on the sizes of the task's spans, never on the clock.

A *place* is the position of a record in its span: its byte offset, or its row number in a columnar file.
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

STEPS = 256  # progress steps per task; each costs a few microseconds
STREAM_STEP_BYTES = 16 << 10  # the step size when the input size is unknown
# Functions count as slow after this total time. It excludes the two longest steps, which may have imported a library
# and loaded a model.
SLOW_S = 1.0
SLOW_BATCH_S = 2.0  # the threshold for batch functions, over all calls, since there may be only one


class RecordProgress:
    """Tracks the progress of one task, and notifies the driver once if the user functions are slow.

    Args:
        has_batches: whether a function takes many records per call.
    """

    def __init__(self, env: TaskEnv, spec: TaskSpec, *, has_batches: bool) -> None:
        self._env = env
        self._report = env.progress
        self._has_batches = has_batches
        self._task_bytes = sum([span.planned_bytes or 0 for span in spec.spans])
        # State of the current span:
        self._span_bytes: int | None = None  # its planned size
        self._text_bytes = 0  # the actual size of its text
        self._places = range(0)  # the record positions; empty if unknown
        self._is_stream = False
        self._read_bytes = 0  # out of _text_bytes
        self._reported_bytes = 0  # out of _span_bytes
        # State of the whole task:
        self._is_timed = spec.code is not None and bool(spec.code.places)  # false if there are no user functions
        self._last_step_s = time.monotonic()
        self._total_s = 0.0
        self._longest_steps_s = [0.0, 0.0]

    @contextlib.contextmanager
    def reading(self, span: Span, on_read: Callable[[int], None]) -> Iterator[None]:
        """Tracks the progress through one input span, and reports it as complete when the ``with`` block ends.

        Meanwhile ``env.progress`` is ``on_read``, which is :meth:`on_read_ahead` or :meth:`on_processed`.
        """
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
        """Ignores bytes that were read but not yet processed. It still raises if the task must stop."""
        self._report(0)

    def on_processed(self, count: int) -> None:
        """Reports ``count`` more bytes of text as processed, scaled to the span's planned size."""
        self._read_bytes += count
        if count and self._text_bytes and self._span_bytes:
            self._advance_to(self._span_bytes * min(self._read_bytes, self._text_bytes) // self._text_bytes)
        else:
            self._report(0)

    def open(self, start: int, stop: int, places: range | None = None) -> None:
        """Sets the byte range of the span's uncompressed text, and its record positions if they are not bytes."""
        self._text_bytes = stop - start
        self._places = range(start, stop) if places is None else places
        if self._span_bytes is None and not self._is_stream:
            self._span_bytes = self._text_bytes
        self._last_step_s = time.monotonic()

    def resize(self, text_bytes: int) -> None:
        """Updates the estimated size of a text that is decompressed while it is read."""
        self._text_bytes = text_bytes
        if self._places:
            self._places = range(text_bytes)

    @property
    def has_places(self) -> bool:
        """Whether record positions are known, so that :meth:`reach` can compute the progress."""
        return self._is_stream or bool(self._places)

    @property
    def step_places(self) -> int:
        """The size of one progress step in record positions (bytes or rows)."""
        if not self._places or not self._span_bytes:
            return STREAM_STEP_BYTES
        step_bytes = max(self._task_bytes, self._span_bytes) / STEPS
        return max(1, int(step_bytes * len(self._places) / self._span_bytes))

    def reach(self, place: int) -> None:
        """Reports that the functions have processed all records before a byte offset or row number."""
        if self._is_stream:
            self._advance_to(place)
        elif self._places and self._span_bytes:
            done = min(place, self._places.stop) - self._places.start
            self._advance_to(self._span_bytes * done // len(self._places))

    def _advance_to(self, span_bytes: int) -> None:
        """Reports progress up to ``span_bytes``, and notifies the driver the first time that functions are slow."""
        more_bytes = max(0, span_bytes - self._reported_bytes)
        self._reported_bytes += more_bytes
        self._report(more_bytes)
        if self._is_timed and self._is_slow():
            self._is_timed = False
            self._env.note("log", SLOW_FUNCTION)

    def _is_slow(self) -> bool:
        """Records the duration of the last step, and returns whether the functions now count as slow."""
        now_s = time.monotonic()
        step_s = now_s - self._last_step_s
        self._last_step_s = now_s
        self._total_s += step_s
        self._longest_steps_s = sorted([*self._longest_steps_s, step_s])[1:]
        if self._has_batches:
            return self._total_s >= SLOW_BATCH_S
        return self._total_s - sum(self._longest_steps_s) >= SLOW_S


def row_places(span: Span, form: object) -> range | None:
    """Returns the approximate row numbers of a columnar span (empty if unknown), or None for text.

    For a span of messages, it returns their offsets.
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
    """Feeds rows to the functions in slices, and reports progress after each slice."""

    def __init__(self, chain: Chain, progress: RecordProgress, *, cell: memoryview) -> None:
        super().__init__(chain, cell=cell)
        self._progress = progress

    def feed(self, elements: list[Any], offsets: list[int] | None = None) -> None:
        """Runs elements through the chain. Progress is reported only if their positions, ``offsets``, are given."""
        if not offsets or not self._progress.has_places:
            super().feed(elements, offsets)
            return
        places = max(1, offsets[-1] - offsets[0])
        step_rows = max(1, len(elements) * self._progress.step_places // places)
        for start in range(0, len(elements), step_rows):
            stop = min(start + step_rows, len(elements))
            super().feed(elements[start:stop], offsets[start:stop])
            self._progress.reach(offsets[min(stop, len(offsets) - 1)])

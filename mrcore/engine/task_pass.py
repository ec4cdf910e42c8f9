"""One pass of a map or reduce task over its input, in a job that may skip the records on which functions fail.

:mod:`mrcore.engine.python.skip_search` runs the passes. The task finds the current one in ``TaskEnv.current_pass``,
takes a filter for each of its inputs from it, and calls :meth:`TaskPass.check_clean` when it has read them.

A record's *position* is one int64: the number of its input within the task, followed by the bits of its offset. A group
of a reduce task has its index as its offset. Positions are kept in arrays, since a task may skip a million records.
"""

from __future__ import annotations

import bisect
from array import array

from mrcore.errors import MrcoreError
from mrcore.kernels.python.record_filter import RecordFilter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.engine.record_page import RecordPage

    Positions = array[int]

NO_POSITION = -1


class PassDiscarded(MrcoreError):
    """Ends a pass whose output must not be used. Like any error, it makes the task remove its files."""


class TaskPass:
    """Selects the records that a pass runs, and reports their failures.

    Args:
        inputs: the number of the task's spans or segments.
        listed: the positions to omit, in ascending order.
        reasons: why they are omitted, by position.
        on_failure: called with an exception, the position of its record, and that of the record that ran before it.
            Returns whether the pass goes on.
        runs_only_listed: omit the positions that are not listed instead.
        is_trial: the pass omits good records, so its output is discarded even if nothing fails.

    Attributes:
        has_reported: the task has listed omitted records in its report of skipped rows.
    """

    def __init__(
        self,
        inputs: int,
        listed: Positions,
        reasons: dict[int, str],
        on_failure: Callable[[BaseException, int, int], bool],
        *,
        runs_only_listed: bool = False,
        is_trial: bool = False,
    ) -> None:
        self.has_reported = False
        self._offset_bits = 63 - inputs.bit_length()  # even 65,535 inputs leave enough for files of 128 TiB
        self._listed = listed
        self._reasons = reasons
        self._on_failure = on_failure
        self._runs_only_listed = runs_only_listed
        self._is_discarded = is_trial
        self._filter: RecordFilter | None = None

    @property
    def position(self) -> int:
        """The position of the last record that began to run."""
        return NO_POSITION if self._filter is None else self._filter.current

    def open(self, number: int, on_failure: Callable[[BaseException], bool]) -> RecordFilter:
        """Starts the task's input ``number``, and returns its filter. ``on_failure`` must call :meth:`handle`."""
        self._filter = RecordFilter(
            self._listed,
            on_failure,
            runs_only_listed=self._runs_only_listed,
            base=number << self._offset_bits,
            current=self.position,
        )
        return self._filter

    def handle(self, error: BaseException, page: RecordPage, offsets: tuple[int, int] | None = None) -> bool:
        """Reports an exception if a record is being processed. Returns whether to go on with the next record.

        Args:
            page: shows whether a record is being processed.
            offsets: those of the record and of the one before it, if the filter has been asked about later ones.
        """
        if self._filter is None or page.read() is None:
            return False
        position = self._filter.current
        previous = self._filter.previous
        if offsets is not None:
            position = self._filter.base + offsets[0]
            previous = self._filter.base + min(offsets)  # a greater offset belongs to an earlier input
        continues = self._on_failure(error, position, previous)
        self._is_discarded |= continues
        return continues

    def check_clean(self) -> None:
        """Raises ``PassDiscarded`` unless the output so far is right, so that no function commits its side effects."""
        if self._is_discarded:
            raise PassDiscarded

    def omitted(self) -> Iterator[tuple[int, str]]:
        """Yields the offset of each listed record of the current input, and its reason if that was kept."""
        assert self._filter is not None
        base = self._filter.base
        start = bisect.bisect_left(self._listed, base)
        for index in range(start, bisect.bisect_left(self._listed, base + (1 << self._offset_bits))):
            yield self._listed[index] - base, self._reasons.get(self._listed[index], "")

    def close(self) -> None:
        """Drops the filter, whose callback would keep the task's buffers until a garbage collection."""
        self._filter = None

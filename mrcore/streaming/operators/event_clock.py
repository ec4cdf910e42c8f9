"""What all operators with windows have in common: how far event time has come in the partition that they read."""

from __future__ import annotations

from typing import Protocol

from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.operators.passed_rows import PassedText


class Clock(Protocol):
    """The clock of a partition: a :class:`mrcore.windowing.watermarks.PartitionClock`, or one in native code."""

    state: tuple[int, ...]

    @property
    def watermark(self) -> int:
        """The time up to which no row is expected any more."""


class _Usual:
    """What most operators say of themselves; see :class:`mrcore.streaming.operators.base.Operator`."""

    keeps_keys, key_columns, record_kind = False, -1, "states"
    passed: PassedText | None = None
    is_passing = False
    source = ""


class ByEventTime(_Usual):
    """A part of an :class:`mrcore.streaming.operators.base.Operator`: its clock, which is turned to one partition at a
    time.

    Args:
        clock: of the rows that come next.
    """

    def __init__(self, clock: Clock) -> None:
        self.clock = clock

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other one."""
        return self.clock.state

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self.clock.state = times

    @property
    def watermark(self) -> int:
        return self.clock.watermark


class Timeless(_Usual):
    """The same part of an operator whose rows need no time, so that nothing closes before the stream ends."""

    def __init__(self) -> None:
        self.times: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)

    @property
    def watermark(self) -> int:
        """See :class:`mrcore.streaming.operators.base.Operator`, as for the other ones."""
        return TIME_MIN

    @property
    def due(self) -> int:
        return TIME_MAX

    def counters(self) -> dict[str, int]:
        return {}

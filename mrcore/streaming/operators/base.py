"""What a worker does with the rows of its partitions: the interface of stream operators, and their base classes."""

from __future__ import annotations

from typing import Any, Protocol

from mrcore.windowing.times import TIME_MAX, TIME_MIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.kernels.streaming.windows import Clock
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.streaming.operators.passed_rows import PassedText
    from mrcore.windowing.watermarks import PartitionClock


class Operator(Protocol):
    """Puts rows into windows of event time, and makes rows of their groups.

    Unless it has Python functions, several workers may have parts of the same windows. At the end of an epoch, each one
    closes its parts, and what belongs to a key goes to the worker that makes the rows of this key.

    The defaults are those of an operator that ignores its rows and has no state.
    """

    keeps_keys: bool = False
    """Whether the worker that makes the rows of a key also keeps what it has of it. Otherwise state may be anywhere.

    A worker with several parts (:class:`mrcore.storage.epochs.epoch_records.Layout`) then has an operator for each.
    """

    key_columns: int = -1
    """How many columns of a record's key decide which worker makes its rows; -1: all bytes of the key."""

    record_kind: str = "states"
    """Of the records, as :mod:`mrcore.storage.intermediate.runfile` names kinds."""
    passed: PassedText | None = None
    """Takes rows that no window takes; None: there are none. Each epoch has files with them, whatever it closes."""

    is_passing: bool = False
    """Whether there are no other rows."""
    times: tuple[int, ...] = (TIME_MIN, TIME_MIN, TIME_MIN)
    """The :attr:`mrcore.windowing.watermarks.PartitionClock.state` of the partition whose rows :meth:`take` gets. The
    worker sets it for each read."""
    source: str = ""
    """The name of this partition, which is the same when it is found again; the worker sets it, too."""

    @property
    def watermark(self) -> int:
        """Of the same partition: no row up to this time is expected any more."""
        return TIME_MIN

    @property
    def due(self) -> int:
        """The least watermark at which rows may come out; ``TIME_MAX``: there are no open windows."""
        return TIME_MAX

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of rows, or lines of text.

        Args:
            partition, first: numbers of the partition and of the first record, by which values are in order.
        """
        return  # without it, type checkers take this default for an abstract method

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the last call, such as ``rows_late``."""
        return {}

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        """Closes the windows that end up to a watermark. Returns what :meth:`rows` makes rows of.

        These are one or several *strands*. Without Python functions, a strand has blocks of records that are sorted by
        key (``csrc/shuffle/mr_record.h``). Each need only be valid until the next one is taken. All of them are taken,
        one strand after the other.

        Args:
            is_early: open windows that have changed give rows, too.
        """
        return ()

    def rows(self, closed: Sequence[Sequence[Iterable[Any]]]) -> Iterator[tuple[int, Buffer]]:
        """Yields the text of the rows that are due, and how many rows are new in it.

        Args:
            closed: of each strand, what :meth:`close` has returned in the workers that have something of the same keys.
        """
        return iter(())

    def write(self, path: bytes) -> Iterable[StateRun | None]:
        """Writes the state of all open windows into a new run file, in slices, so that no row waits for all of it.

        Whoever calls this takes the first item at once, and then has the state of that moment.

        Returns:
            All runs that have the state: of the new file, if there is one, and of older ones that still count.
            :meth:`restore` gets them in this order. None ends a slice: rows may come and windows close before the next
            one is asked for. All slices must be taken before the next call.
        """
        return ()

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        """Takes back what :meth:`write` wrote, when windows up to a watermark had closed."""
        return


class Timeless(Operator):
    """An operator whose rows need no time, so that nothing closes before the stream ends."""


class ByEventTime(Operator):
    """An operator with a clock, which is turned to one partition at a time.

    Args:
        clock: of the rows that come next.
    """

    def __init__(self, clock: Clock | PartitionClock) -> None:
        self.clock = clock

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`Operator`, as for the watermark."""
        return self.clock.state

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self.clock.state = times

    @property
    def watermark(self) -> int:
        return self.clock.watermark


class Wrapper:
    """An operator around another one, to which it delegates everything that a subclass does not define."""

    def __init__(self, operator: Operator) -> None:
        self._operator = operator

    def __getattr__(self, name: str) -> Any:
        return getattr(self._operator, name)

    @property
    def times(self) -> tuple[int, ...]:
        """See :class:`Operator`. The worker assigns to it and to ``source``, which ``__getattr__`` does not pass on."""
        return self._operator.times

    @times.setter
    def times(self, times: tuple[int, ...]) -> None:
        self._operator.times = times

    @property
    def source(self) -> str:
        return self._operator.source

    @source.setter
    def source(self, source: str) -> None:
        self._operator.source = source

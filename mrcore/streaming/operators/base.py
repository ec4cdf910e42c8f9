"""What a worker does with the rows of its partitions: native code, or Python functions where that cannot do it."""

from __future__ import annotations

from typing import Any, Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.storage.epoch_records import StateRun
    from mrcore.streaming.operators.passed_rows import PassedText


class Operator(Protocol):
    """Puts rows into windows of event time, and makes rows of their groups.

    Unless it has Python functions, several workers may have parts of the same windows. At the end of an epoch, each one
    closes its parts, and what belongs to a key goes to the worker that makes the rows of this key.
    """

    keeps_keys: bool
    """Whether the worker that makes the rows of a key also keeps what it has of it. Otherwise state may be anywhere.

    A worker with several parts (:class:`mrcore.storage.epoch_records.Layout`) then has an operator for each.
    """

    key_columns: int
    """How many columns of a record's key decide which worker makes its rows; -1: all bytes of the key."""

    record_kind: str
    """Of the records, as :mod:`mrcore.storage.runfile` names kinds."""
    passed: PassedText | None
    """Takes rows that no window takes; None: there are none. Each epoch has files with them, whatever it closes."""

    is_passing: bool
    """Whether there are no other rows."""
    times: tuple[int, ...]
    """The :attr:`mrcore.windowing.watermarks.PartitionClock.state` of the partition whose rows :meth:`take` gets. The
    worker sets it for each read."""
    source: str
    """The name of this partition, which is the same when it is found again; the worker sets it, too."""

    @property
    def watermark(self) -> int:
        """Of the same partition: no row up to this time is expected any more."""

    @property
    def due(self) -> int:
        """The least watermark at which rows may come out; ``TIME_MAX``: there are no open windows."""

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of rows, or lines of text.

        Args:
            partition, first: numbers of the partition and of the first record, by which values are in order.
        """

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the last call, such as ``rows_late``."""

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        """Closes the windows that end up to a watermark. Returns what :meth:`rows` makes rows of.

        These are one or several *strands*. Without Python functions, a strand has blocks of records that are sorted by
        key (``csrc/mr_record.h``). Each need only be valid until the next one is taken. All of them are taken, one
        strand after the other.

        Args:
            is_early: open windows that have changed give rows, too.
        """

    def rows(self, closed: Sequence[Sequence[Iterable[Any]]]) -> Iterator[tuple[int, Buffer]]:
        """Yields the text of the rows that are due, and how many rows are new in it.

        Args:
            closed: of each strand, what :meth:`close` has returned in the workers that have something of the same keys.
        """

    def write(self, path: bytes) -> Iterable[StateRun | None]:
        """Writes the state of all open windows into a new run file, in slices, so that no row waits for all of it.

        Whoever calls this takes the first item at once, and then has the state of that moment.

        Returns:
            All runs that have the state: of the new file, if there is one, and of older ones that still count.
            :meth:`restore` gets them in this order. None ends a slice: rows may come and windows close before the next
            one is asked for. All slices must be taken before the next call.
        """

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        """Takes back what :meth:`write` wrote, when windows up to a watermark had closed."""

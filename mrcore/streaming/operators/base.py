"""The interface of a stream's stateful operators."""

from __future__ import annotations

from typing import Any

from mrcore.kernels.shuffle.merge import divide
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.kernels.streaming.windows import Clock
    from mrcore.kernels.values.columns import Columns
    from mrcore.storage.epochs.epoch_records import StateRun
    from mrcore.windowing.watermarks import PartitionClock

    Lines = tuple[int, Buffer]
    """Text for a sink, and how many rows are new in it."""

    Take = Callable[[Any, int, int], None]
    """Takes a batch of rows, lines or text, with the numbers of its partition and of its first record."""

    SortKeys = Callable[[Any], list[bytes]]
    """Returns the sort key of each row of a batch."""

    TakeKeys = Callable[[list[bytes]], None]
    """Takes the sort keys of the next rows."""

ROW_BITS = 40  # of the number of a row in its partition, as of mrcore.kernels.streaming.windows.Numbers


class StatefulOperator:
    """Takes rows at any time, and makes rows at the end of an epoch.

    Several workers may have rows of the same key. At the end of an epoch each one closes its part, and the records of a
    key go to the worker that makes its rows.

    The defaults are those of an operator that ignores its rows and has no state.
    """

    keeps_keys: bool = False
    """Whether the worker that makes the rows of a key also keeps what it has of it. Otherwise state may be anywhere.

    A worker with several parts (:class:`mrcore.storage.epochs.epoch_records.Layout`) then has an operator for each.
    """

    is_in_first_part: bool = False
    """Whether part 0 has all keys. The other workers get its runs through :meth:`restore_types`."""

    key_columns: int = -1
    """How many columns of a record's key decide which worker makes its rows; -1: all bytes of the key."""

    record_kind: str = "states"
    """Of the records, as :mod:`mrcore.storage.intermediate.runfile` names kinds."""

    block_bytes: int = BLOCK_SIZE
    compresses: bool = True
    """How its runs are written again for another number of workers."""

    source: str = ""
    """The name of the partition that is being read, for messages. It is set if the operator reads a source itself."""

    @property
    def clock(self) -> Clock | PartitionClock | None:
        """Gives the rows their times, if the operator runs that step itself."""
        return None

    @property
    def due(self) -> int:
        """The least watermark at which rows may come out; ``TIME_MAX``: none will."""
        return TIME_MAX

    @property
    def size(self) -> int | None:
        """About how many bytes of state it has; None: only its checkpoints tell."""
        return None

    @property
    def is_full(self) -> bool:
        """Whether more rows in this epoch would be spilled, only to be read again at its end."""
        return False

    def take(self, batch: Any, partition: int, first: int) -> None:
        """Takes a batch of rows, or lines of text.

        Args:
            partition, first: numbers of the partition and of the first record, by which values are in order.
        """

    def counters(self) -> dict[str, int]:
        """Returns what was counted since the last call, such as ``rows_late``."""
        return {}

    def close(self, watermark: int, *, is_early: bool) -> Sequence[Iterable[Any]]:
        """Closes what ends up to a watermark. Returns what :meth:`rows` makes rows of.

        These are one or several *strands*. Without Python functions, a strand has blocks of records that are sorted by
        key (``csrc/shuffle/mr_record.h``). Each need only be valid until the next one is taken. All of them are taken,
        one strand after the other.

        Args:
            is_early: open windows that have changed give rows, too.
        """
        return ()

    def divide(self, block: Buffer, parts: int, segment_partition: int | None = None) -> tuple[bytes, list[int]]:
        """Divides records by their keys; see :func:`mrcore.kernels.shuffle.merge.divide`.

        Args:
            segment_partition: that of the run of a checkpoint which has them; None: they come from :meth:`close`.
        """
        return divide(block, parts, self.key_columns, kind=self.record_kind)

    def rows(self, closed: Sequence[Sequence[Iterable[Any]]]) -> Iterator[Columns] | Iterator[Lines]:
        """Yields the rows that are due, each batch valid until the next one. Some operators make a sink's lines.

        Args:
            closed: of each strand, what :meth:`close` has returned in the workers that have something of the same keys.
        """
        return iter(())

    def sort_keys(self) -> SortKeys:
        """Returns a function that must then get each batch of :meth:`rows`. The keys ascend within an epoch.

        Only operators that several workers share need it. Those of aggregates follow from the program.
        """
        raise NotImplementedError

    def write(self, path: bytes) -> Iterable[StateRun | None]:
        """Writes the state into a new run file, in slices, so that no row waits for all of it.

        Whoever calls this takes the first slice at once, and then has the state of that moment.

        Returns:
            All runs that have the state: of the new file, if there is one, and of older ones that still count.
            :meth:`restore` gets them in this order. None ends a slice: rows may come and windows close before the next
            one is asked for. All slices must be taken before the next call.
        """
        return ()

    def restore(self, path: bytes, segment: int, watermark: int) -> None:
        """Takes back what :meth:`write` wrote, when everything up to a watermark had closed."""

    def restore_types(self, path: bytes) -> None:
        """Takes from a run of another worker only the types that later rows must have."""

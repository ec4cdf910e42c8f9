"""What a :class:`mrcore.StreamSource` hands to a stream: its partitions, its reader, and their messages."""

from __future__ import annotations

import enum
from typing import Any, Final, NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


class SourcePartition(NamedTuple):
    """A partition of a :class:`mrcore.StreamSource`, as it is now.

    Attributes:
        name: the same in every run.
        first: the offset of the oldest message that it still has; ``end`` if it has none.
        end: the offset that the next message will get.
        start: where a new stream begins; None: at ``first``. A partition that appears later is read from ``first``.
        log_id: changes if the log is deleted and created again, so that its offsets mean other messages.
    """

    name: str
    first: int
    end: int
    start: int | None = None
    log_id: str = ""


class Messages(NamedTuple):
    """Consecutive messages of one partition, from a :class:`mrcore.SourceReader`.

    Attributes:
        values: their bytes. None is a tombstone, which is skipped and counted.
        offsets: one for each, increasing; there may be gaps.
        next_offset: where reading goes on. Without any values, this only passes over a gap.
        metadata: for each of the source's ``metadata_columns``, a value for each message.
        is_last: whether the partition is known to have nothing behind them now.
    """

    values: Sequence[bytes | None]
    offsets: Sequence[int]
    next_offset: int
    metadata: Mapping[str, Sequence[Any]] = {}
    is_last: bool = False

    def part(self, start: int, stop: int) -> Messages:
        """Returns the messages in a range of indexes."""
        is_rest = stop >= len(self.values)
        next_offset = self.next_offset if is_rest else self.offsets[stop]
        metadata = {name: column[start:stop] for name, column in self.metadata.items()}
        return Messages(
            self.values[start:stop], self.offsets[start:stop], next_offset, metadata, is_rest and self.is_last
        )


class ReadStatus(enum.Enum):
    """Why a read has returned no messages; see :meth:`SourceReader.read`."""

    PENDING = "pending"
    AT_END = "at end"
    OUT_OF_RANGE = "out of range"


class SourceReader:
    """Reads the partitions of a :class:`mrcore.StreamSource` that one worker has. All calls come from one thread."""

    PENDING: Final = ReadStatus.PENDING
    AT_END: Final = ReadStatus.AT_END
    OUT_OF_RANGE: Final = ReadStatus.OUT_OF_RANGE

    def assign(self, partition: str, offset: int) -> None:
        """Makes the next read of a partition begin at an offset. The partition may have been assigned before."""
        raise NotImplementedError

    def read(self, partition: str) -> Messages | ReadStatus:
        """Returns the next messages of a partition, about a megabyte at most. It should not wait for any.

        Returns:
            Messages, or why there are none. ``PENDING``: there may be some, but they have not arrived. ``AT_END``:
            the server has confirmed that there are none; only this lets a partition become idle. ``OUT_OF_RANGE``: the
            offset is not between the partition's ``first`` and ``end``.

        Raises:
            Unavailable: the call is to be repeated, as after ``PENDING``.
        """
        raise NotImplementedError

    def confirmation_age(self, partition: str) -> float:
        """Returns how many seconds ago the server confirmed the last ``AT_END``; 0 if each read asks the server."""
        return 0.0

    def close(self) -> None:
        """Closes the reader's connections."""

"""The types that a :class:`mrcore.StreamSource` returns to a stream: partitions, readers and messages.

A source reader distinguishes *pending* (no messages have arrived yet) from *at end* (the server confirms that there are
none), because Kafka's first polls return nothing even when data is waiting. Without this distinction, draining a stream
would end it before that data is read, and an outage would make partitions look idle.
"""

from __future__ import annotations

import enum
from typing import Any, Final, NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


class SourcePartition(NamedTuple):
    """The current state of a partition of a :class:`mrcore.StreamSource`.

    Attributes:
        name: the name of the partition, which must be the same in every run.
        first: the offset of the oldest retained message, or ``end`` if the partition is empty.
        end: the offset that the next message will get.
        start: the offset at which a new stream starts; None means ``first``. A partition that appears later is read
            from ``first``.
        log_id: an ID that changes if the log is deleted and recreated, so that its offsets refer to different messages.
    """

    name: str
    first: int
    end: int
    start: int | None = None
    log_id: str = ""


class Messages(NamedTuple):
    """Consecutive messages of one partition, from a :class:`mrcore.SourceReader`.

    Attributes:
        values: the bytes of each message. None is a tombstone, which is skipped and counted.
        offsets: the offset of each message, increasing; there may be gaps.
        next_offset: the offset at which reading continues. To skip a gap in the offsets, return no values and set this
            to the end of the gap.
        metadata: for each of the source's ``metadata_columns``, a value for each message.
        is_last: whether the partition is known to have no later messages at the moment.
    """

    values: Sequence[bytes | None]
    offsets: Sequence[int]
    next_offset: int
    metadata: Mapping[str, Sequence[Any]] = {}
    is_last: bool = False

    def part(self, start: int, stop: int) -> Messages:
        """Returns the messages in a range of indexes."""
        reaches_end = stop >= len(self.values)
        next_offset = self.next_offset if reaches_end else self.offsets[stop]
        metadata = {name: column[start:stop] for name, column in self.metadata.items()}
        return Messages(
            self.values[start:stop], self.offsets[start:stop], next_offset, metadata, reaches_end and self.is_last
        )


class ReadStatus(enum.Enum):
    """Why a read has returned no messages; see :meth:`SourceReader.read`."""

    PENDING = "pending"
    AT_END = "at end"
    OUT_OF_RANGE = "out of range"


class SourceReader:
    """Reads one worker's partitions of a :class:`mrcore.StreamSource`. All calls come from one thread."""

    PENDING: Final = ReadStatus.PENDING
    AT_END: Final = ReadStatus.AT_END
    OUT_OF_RANGE: Final = ReadStatus.OUT_OF_RANGE

    def assign(self, partition: str, offset: int) -> None:
        """Makes the next read of a partition begin at an offset. The partition may have been assigned before."""
        raise NotImplementedError

    def read(self, partition: str) -> Messages | ReadStatus:
        """Returns the next messages of a partition, about a megabyte at most. It should not block.

        Returns:
            The messages, or a constant that says why there are none. ``PENDING`` means that messages may exist, but
            have not arrived. ``AT_END`` means that the server has confirmed that there are none; only then can the
            partition count as idle. ``OUT_OF_RANGE`` means that the offset is not between the partition's ``first`` and
            ``end``.

        Raises:
            Unavailable: the server cannot be reached at the moment. mrcore retries the read, as it does after
                ``PENDING``.
        """
        raise NotImplementedError

    def confirmation_age(self, partition: str) -> float:
        """Returns how many seconds ago the server confirmed the last ``AT_END``; 0 if each read asks the server."""
        return 0.0

    def close(self) -> None:
        """Closes the reader's connections."""

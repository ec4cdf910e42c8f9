"""The public interface of stream sources.

A source is a set of partitions, each a replayable log of messages with increasing offsets. Exactly-once processing
needs nothing else from it, because the stream's journal records the offsets of each epoch.
"""

from __future__ import annotations

from typing import ClassVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.connectors.partitions import EnumeratorContext, OpenerContext, PartitionEnumerator, PartitionOpener
    from mrcore.connectors.source_reader import SourcePartition, SourceReader


class StreamSource:
    """The base class of sources. :func:`mrcore.read_source` creates a dataset from a source.

    A subclass sets ``name``, and implements :meth:`partitions` and :meth:`open_reader`. It must be picklable, since
    each worker process gets a copy. ``mr.testing.SourceContract`` tests it.

    Attributes:
        name: identifies the input in the stream's state and in error messages, so it must not hold a password.
        metadata_columns: the names and types of the columns that ``metadata=True`` adds; see :class:`mrcore.Messages`.
        is_local: whether only this machine can read the source. If so, a standby on another machine cannot take over
            the stream.

    Example:
        This source has one partition, whose messages are the items of a list.

        >>> class ListReader(mr.SourceReader):
        ...     def __init__(self, values):
        ...         self.values = values
        ...
        ...     def assign(self, partition, offset):
        ...         self.offset = offset
        ...
        ...     def read(self, partition):
        ...         offsets = range(self.offset, len(self.values))
        ...         if not offsets:
        ...             return self.AT_END
        ...         self.offset = offsets.stop
        ...         return mr.Messages(self.values[offsets.start:], offsets, next_offset=offsets.stop)
        ...
        >>> class ListSource(mr.StreamSource):
        ...     name = "list"
        ...     values = [b'{"id": 1}', b'{"id": 2}']
        ...
        ...     def partitions(self):
        ...         return [mr.SourcePartition("only", first=0, end=len(self.values))]
        ...
        ...     def open_reader(self, memory):
        ...         return ListReader(self.values)
        ...
        >>> mr.read_source(ListSource(), schema="id int").collect()
        [{'id': 1}, {'id': 2}]
    """

    name: str = ""
    metadata_columns: Mapping[str, str] = {}
    is_local: bool = False
    reader_name: ClassVar[str] = "read_source"

    def partitions(self) -> Sequence[SourcePartition]:
        """Returns all partitions. A stream calls this when it starts, and then each second in a background thread.

        Raises:
            Unavailable: the server cannot be reached at the moment. Raise this to have mrcore retry the call.
        """
        raise NotImplementedError

    def open_reader(self, memory: int) -> SourceReader:
        """Returns a new reader with no partitions assigned.

        Args:
            memory: the reader's memory budget in bytes, including prefetched messages.
        """
        raise NotImplementedError

    def stable_ends(self) -> Mapping[str, int]:
        """Returns, by partition, the offset before which no transaction is open. A batch job reads up to there."""
        return {}

    def checkpointed(self, offsets: Mapping[str, int]) -> None:
        """Called after a checkpoint with an offset for each partition. The stream no longer needs earlier messages.

        It is not called for every checkpoint.
        """

    def close(self) -> None:
        """Closes the connections of :meth:`partitions` and :meth:`checkpointed`. Later calls may reopen them."""

    @property
    def prefix(self) -> str:
        """The prefix of this source's partition names in the stream's state and status."""
        return f"source://{self.name}/"

    @property
    def inputs(self) -> Sequence[str]:
        """The URLs that the source reads. Each partition's name, with ``prefix``, equals or lies below one of them."""
        return (f"source://{self.name}",)

    def open_enumerator(self, place: EnumeratorContext) -> PartitionEnumerator:
        """Returns the enumerator that discovers the partitions.

        A source without offsets overrides this method and :meth:`open_partitions`.
        """
        from mrcore.connectors.messages.enumerator import MessageEnumerator

        return MessageEnumerator(self, place)

    def open_partitions(self, place: OpenerContext) -> PartitionOpener:
        """Returns the opener with which one worker reads the rows of its partitions."""
        from mrcore.connectors.messages.partition import MessagePartitions

        return MessagePartitions(self, place)

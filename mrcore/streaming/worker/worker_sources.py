"""A worker's side of a stream's sources: an opener for each, and the handles of the assigned partitions."""

from __future__ import annotations

import functools
from typing import Any, NamedTuple

from mrcore.connectors.partitions import OpenerContext
from mrcore.storage.epochs.epoch_records import split_partition_name
from mrcore.streaming.worker import bad_rows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from mrcore.connectors.partitions import PartitionReader
    from mrcore.connectors.sources import StreamSource
    from mrcore.engine.scan.message_rows import MessageFormat
    from mrcore.engine.skipped_rows import SkippedRow
    from mrcore.errors import MrcoreError
    from mrcore.streaming.epochs.events import Assign
    from mrcore.streaming.program import Program


class ReadSource(NamedTuple):
    """A source, with the format that decodes its messages into rows if it is a message source."""

    source: StreamSource
    message_format: MessageFormat | None = None


class WorkerSources:
    """A worker's :class:`mrcore.connectors.partitions.PartitionOpener` for each source.

    Args:
        sources: the sources by number.
        memory, is_remote, check: see :class:`mrcore.connectors.partitions.OpenerContext`.
        tell: sends a message to an enumerator. It gets the source's number, the message, and whether to wait for a
            reply.

    Attributes:
        handles: the handles of partitions that are about to be opened, by their names in the journal.
    """

    def __init__(
        self,
        program: Program,
        sources: Mapping[int, ReadSource],
        memory: int,
        tell: Callable[[int, Any, bool], bool],
        check: Callable[[], None],
        *,
        is_remote: bool,
    ) -> None:
        self.handles: dict[str, Any] = {}
        self.openers = {}
        for number, rows in [(source.number, source.rows) for source in program.sources]:
            source, message_format = sources[number]
            place = OpenerContext(
                rows, message_format, memory, len(sources), is_remote, functools.partial(tell, number), check, _skip
            )
            self.openers[number] = source.open_partitions(place)

    def open(self, assign: Assign) -> PartitionReader[Any]:
        """Returns the reader of a partition."""
        cut = assign.cut
        opener = self.openers[split_partition_name(cut.name)[0]]
        position = assign.reached or cut.position
        return opener.open(self.handles.pop(cut.name), position, cut.rows, is_first_cut=bool(assign.reached))

    def descriptors(self) -> list[int]:
        """Returns the fds that become readable on new rows, or an empty list if the caller must poll."""
        descriptors = [opener.fileno() for opener in self.openers.values()]
        return [] if min(descriptors) < 0 else descriptors

    def clear(self) -> None:
        """Consumes the pending notifications of all sources."""
        for opener in self.openers.values():
            opener.clear()

    def rest(self) -> None:
        """Lets each source do its housekeeping, at the end of an epoch or when there is no input."""
        for opener in self.openers.values():
            opener.on_pause()

    def close(self) -> None:
        for opener in self.openers.values():
            opener.close()


def _skip(row: SkippedRow, error: Callable[[], MrcoreError]) -> bool:
    """Skips an unparsable row if the current worker allows it, and returns whether it did."""
    return bad_rows.current().skip_unreadable(row, error)

"""All sources of a stream as one worker has them: an opener for each, and the handles of its partitions."""

from __future__ import annotations

import functools
from typing import Any, NamedTuple

from mrcore.connectors.partitions import WorkerPlace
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
    """A source, and how its messages hold rows, if it has messages."""

    source: StreamSource
    message_format: MessageFormat | None = None


class WorkerSources:
    """The openers of a worker; see :class:`mrcore.connectors.partitions.PartitionOpener`.

    Args:
        sources: by their numbers.
        memory, is_remote, check: as of :class:`mrcore.connectors.partitions.WorkerPlace`.
        tell: the same, with the number of the source as its first argument.

    Attributes:
        handles: of the partitions that are about to be opened, by their names in the journal.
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
            place = WorkerPlace(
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
        """Returns those that can be read when there may be new rows; none: ask often."""
        descriptors = [opener.fileno() for opener in self.openers.values()]
        return [] if min(descriptors) < 0 else descriptors

    def clear(self) -> None:
        for opener in self.openers.values():
            opener.clear()

    def rest(self) -> None:
        for opener in self.openers.values():
            opener.rest()

    def close(self) -> None:
        for opener in self.openers.values():
            opener.close()


def _skip(row: SkippedRow, error: Callable[[], MrcoreError]) -> bool:
    return bad_rows.current().skip_unreadable(row, error)

"""Positions in message partitions, and how a journal's positions are adapted after the source has changed."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from mrcore.storage.epochs.epoch_records import Epoch, Snapshot

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.connectors.source_reader import SourcePartition
    from mrcore.storage.epochs.epoch_records import PartitionCut, Record


class OffsetPosition(msgspec.Struct, frozen=True):
    """The offset of the next message, and the ID of its log. Unlike a file position, it is encoded as a map.

    Attributes:
        start: the offset at which the stream started reading this log, or resumed after a gap.
        requires_fields: whether the epoch that ends here refused messages with a missing field. Its replay must do the
            same, even if the program has changed. It is left out of the encoding unless it is true.
    """

    log_id: str
    offset: int
    start: int = 0
    requires_fields: bool | msgspec.UnsetType = msgspec.UNSET

    def encode(self) -> bytes:
        return msgspec.msgpack.encode(self)

    def is_in(self, partition: SourcePartition) -> bool:
        """Whether reading can resume here: the partition has the same log ID, and its range includes the offset."""
        return self.log_id == partition.log_id and partition.first <= self.offset <= partition.end


def offset_position(position: bytes) -> OffsetPosition | None:
    """Decodes a message position from the journal. Returns None if it is empty or is a file position."""
    try:
        return msgspec.msgpack.decode(position, type=OffsetPosition)
    except msgspec.MsgspecError:
        return None


def is_below(name: str, inputs: Iterable[str]) -> bool:
    """Whether the URL of a partition equals or lies below one of the input URLs."""
    return any(f"{name}/".startswith(f"{url}/") for url in inputs)


def with_inputs(records: Sequence[Record], inputs: Sequence[str]) -> list[Record]:
    """Returns the records of a source without the partitions of inputs that were removed."""
    return [
        replace(record, partitions=tuple([cut for cut in record.partitions if is_below(cut.name, inputs)]))
        for record in records
    ]


def lost_partitions(records: Sequence[Record], listed: Mapping[str, SourcePartition]) -> dict[int, PartitionCut]:
    """Returns, by partition number, the last journal entry of each partition whose epochs cannot be replayed.

    This happens if the partition's log was truncated or recreated. Expired messages are normally harmless, because a
    replay skips them. The exception is an epoch with failed rows that an older release journaled by row index rather
    than by offset: missing messages would shift the indexes, so that epoch needs all its messages.

    Args:
        listed: the partitions of one source, by their names in the journal.
    """
    last_cuts: dict[int, PartitionCut] = {}
    lost = []
    for record in records:
        for cut in [cut for cut in record.partitions if cut.name in listed]:
            previous = last_cuts.get(cut.number)
            last_cuts[cut.number] = cut
            if isinstance(record, Snapshot) or previous is None or _count(cut) == _count(previous):
                continue
            assert isinstance(record, Epoch)
            ends = [offset_position(entry.position) for entry in (previous, cut)]
            needs_all_rows = cut.skips is not None and cut.skips.failed and not cut.skips.failed_offsets
            log = listed[cut.name] if needs_all_rows else listed[cut.name]._replace(first=0)
            if not all(end is not None and end.is_in(log) for end in ends):
                lost.append(cut.number)
    return {number: last_cuts[number] for number in lost}


def _count(cut: PartitionCut) -> int:
    """Returns the number of rows read up to a journal entry, including rows that could not be parsed."""
    return cut.rows + (cut.skips.unreadable if cut.skips else 0)

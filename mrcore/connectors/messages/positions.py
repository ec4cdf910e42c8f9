"""The position in a partition of messages, and what a journal's positions mean after the source has changed."""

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
    """The offset of the next message, in the log with an ID. Unlike the position in a file, it is encoded as a map.

    Attributes:
        start: where the stream began to read this log, or went on behind a gap.
    """

    log_id: str
    offset: int
    start: int = 0

    def encode(self) -> bytes:
        return msgspec.msgpack.encode(self)

    def is_in(self, partition: SourcePartition) -> bool:
        """Whether reading can go on here."""
        return self.log_id == partition.log_id and partition.first <= self.offset <= partition.end


def offset_position(position: bytes) -> OffsetPosition | None:
    """Returns what the position of a cut says; None: it is empty, or that of a file."""
    try:
        return msgspec.msgpack.decode(position, type=OffsetPosition)
    except msgspec.MsgspecError:
        return None


def is_below(name: str, inputs: Iterable[str]) -> bool:
    """Whether the URL of a partition belongs to one of some inputs."""
    return any(f"{name}/".startswith(f"{url}/") for url in inputs)


def with_inputs(records: Sequence[Record], inputs: Sequence[str]) -> list[Record]:
    """Returns the records of a source without the partitions of inputs that were removed."""
    return [
        replace(record, partitions=tuple([cut for cut in record.partitions if is_below(cut.name, inputs)]))
        for record in records
    ]


def lost_partitions(records: Sequence[Record], listed: Mapping[str, SourcePartition]) -> dict[int, PartitionCut]:
    """Returns the last cut of each partition whose epochs cannot be replayed at all, by its number.

    Its log was truncated or created again. A replay passes over expired messages by itself, unless an earlier release
    has journaled failed rows by their numbers alone.

    Args:
        listed: the partitions of one source, by their names in the journal.
    """
    last: dict[int, PartitionCut] = {}
    lost = []
    for record in records:
        for cut in [cut for cut in record.partitions if cut.name in listed]:
            before = last.get(cut.number)
            last[cut.number] = cut
            if isinstance(record, Snapshot) or before is None or _count(cut) == _count(before):
                continue
            assert isinstance(record, Epoch)
            ends = [offset_position(one.position) for one in (before, cut)]
            needs_all_rows = cut.skips is not None and cut.skips.failed and not cut.skips.failed_offsets
            log = listed[cut.name] if needs_all_rows else listed[cut.name]._replace(first=0)
            if not all(end is not None and end.is_in(log) for end in ends):
                lost.append(cut.number)
    return {number: last[number] for number in lost}


def _count(cut: PartitionCut) -> int:
    return cut.rows + (cut.skips.unreadable if cut.skips else 0)

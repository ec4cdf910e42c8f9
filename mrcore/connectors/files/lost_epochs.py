"""Lets a stream recover from a crash although input files of the epochs in its journal are gone.

These epochs cannot be replayed. So the affected partitions resume at their positions from the last epoch. Published
output stays and nothing is repeated, but open windows lack the rows that these partitions read since the checkpoint.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from mrcore.connectors.files.changed_inputs import position_of
from mrcore.connectors.files.identity import Key, Position
from mrcore.connectors.files.lineage_finder import LineageFinder
from mrcore.connectors.files.remount import remounted
from mrcore.storage.epochs.epoch_records import Epoch, PartitionCut, Snapshot

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.epochs.epoch_records import Record


def lost_partitions(records: Sequence[Record], olddirs: Sequence[bytes]) -> dict[int, PartitionCut]:
    """Returns, by partition number, the last journal entry of each partition whose replay needs a missing file."""
    last_cuts: dict[int, PartitionCut] = {}
    positions: dict[tuple[int, Key], Position] = {}
    for cut in [cut for record in records if isinstance(record, Epoch) for cut in record.partitions]:
        last_cuts[cut.number] = cut
        if (position := position_of(cut)) is not None:
            positions |= {(cut.number, end.file.key): end for end in (*(position.passed or ()), position) if end.offset}
    return {number: last_cuts[number] for (number, _), position in positions.items() if _is_gone(position, olddirs)}


def without_lost(records: Sequence[Record], lost: dict[int, PartitionCut]) -> list[Record]:
    """Returns the journal's records, rewritten so that a replay reads nothing from the lost partitions."""
    new_records: list[Record] = []
    seen_partitions: dict[int, None] = {}
    for record in records:
        cuts = []
        for cut in record.partitions:
            if cut.number not in lost:
                cuts.append(cut)
            elif isinstance(record, Snapshot):
                cuts.append(replace(lost[cut.number], future=()))
            elif cut.number not in seen_partitions and lost[cut.number].state != "finished":
                cuts.append(_beginning_at(lost[cut.number]))
            seen_partitions[cut.number] = None
        new_records.append(replace(record, partitions=tuple(cuts)))
    return new_records


def _beginning_at(cut: PartitionCut) -> PartitionCut:
    """Returns a journal entry that starts a partition at the position of ``cut``, with no rows read."""
    encoded = cut.position
    if (position := position_of(cut)) is not None:  # otherwise it is a message offset, where reading starts anyway
        position = replace(position, began=None, passed=position.passed and ())
        encoded = msgspec.msgpack.encode(replace(position, began=position))
    return replace(cut, position=encoded, rows=0, lines=cut.lines and 0, future=(), skips=None)


def _is_gone(position: Position, olddirs: Sequence[bytes]) -> bool:
    """Whether neither the file of a position nor a copy of it can be found."""
    finder = LineageFinder(position.path, lambda status: True, olddirs)
    position = remounted(position)
    file = finder.find(position)
    if file is None and (copy := finder.find_copy(position)) is not None:
        file = copy[0]
    if file is not None:
        file.close()
    return file is None

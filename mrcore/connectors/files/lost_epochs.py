"""Lets a stream go on after a crash although files are gone that its journal's epochs were made of.

These epochs cannot be made again. So their partitions begin where the last epoch left them: what was published stays,
and nothing repeats, but open windows lack the rows that these partitions got since the snapshot.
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
    """Returns the last cut of each partition whose epochs have read a file that is gone, by its number."""
    last: dict[int, PartitionCut] = {}
    reached: dict[tuple[int, Key], Position] = {}
    for cut in [cut for record in records if isinstance(record, Epoch) for cut in record.partitions]:
        last[cut.number] = cut
        if (position := position_of(cut)) is not None:
            reached |= {(cut.number, one.file.key): one for one in (*(position.passed or ()), position) if one.offset}
    return {number: last[number] for (number, _), position in reached.items() if _is_gone(position, olddirs)}


def without_lost(records: Sequence[Record], lost: dict[int, PartitionCut]) -> list[Record]:
    """Returns records whose epochs read nothing of the lost partitions."""
    made: list[Record] = []
    begun: dict[int, None] = {}
    for record in records:
        cuts = []
        for cut in record.partitions:
            if cut.number not in lost:
                cuts.append(cut)
            elif isinstance(record, Snapshot):
                cuts.append(replace(lost[cut.number], future=()))
            elif cut.number not in begun and lost[cut.number].state != "finished":
                cuts.append(_beginning_at(lost[cut.number]))
            begun[cut.number] = None
        made.append(replace(record, partitions=tuple(cuts)))
    return made


def _beginning_at(cut: PartitionCut) -> PartitionCut:
    """Returns the first cut of a partition that begins where another cut is."""
    encoded = cut.position
    if (position := position_of(cut)) is not None:  # else it is an offset, at which reading begins anyway
        position = replace(position, began=None, passed=position.passed and ())
        encoded = msgspec.msgpack.encode(replace(position, began=position))
    return replace(cut, position=encoded, rows=0, lines=cut.lines and 0, future=(), skips=None)


def _is_gone(position: Position, olddirs: Sequence[bytes]) -> bool:
    finder = LineageFinder(position.path, lambda status: True, olddirs)
    position = remounted(position)
    file = finder.find(position)
    if file is None and (copy := finder.find_copy(position)) is not None:
        file = copy[0]
    if file is not None:
        file.close()
    return file is None

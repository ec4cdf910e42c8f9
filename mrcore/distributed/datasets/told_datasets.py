"""What drivers are told of datasets that are written."""

from __future__ import annotations

from collections.abc import Sequence

from mrcore.wire import dataset_messages as wire

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.datasets.part_upkeep import PartUpkeep
    from mrcore.scheduler.records import DatasetPart, DatasetWritten


class PartList(Sequence[wire.PartFacts]):
    """The parts of a written dataset as messages have them, each made when somebody needs it."""

    def __init__(self, parts: tuple[DatasetPart, ...]) -> None:
        self._parts = parts

    def __len__(self) -> int:
        return len(self._parts)

    def __getitem__(self, number):  # type: ignore[no-untyped-def]
        one = self._parts[number]
        return wire.PartFacts(one.name, one.size_bytes, one.check.to_bytes(8, "big"), one.packing)


def found(one: DatasetWritten, key: bytes, upkeep: PartUpkeep) -> wire.DatasetFound:
    """Returns the parts of a dataset with all that give them: those that are there now first."""
    facts = PartList(one.parts)
    numbers, places = dict[str, int](), list[tuple[int, ...]]()
    for part in range(len(one.parts)):
        holders = [worker for worker in upkeep.places.givers(one.id, part, facts) if upkeep.know(worker)]
        holders.sort(key=lambda worker: worker not in upkeep.present)
        places.append(tuple([numbers.setdefault(worker, len(numbers)) for worker in holders]))
    known = [holder for holder in map(upkeep.know, numbers) if holder is not None]
    return wire.DatasetFound(one.id, one.written_ms, key, tuple(facts), tuple(known), tuple(places))


def seen(one: DatasetWritten, upkeep: PartUpkeep) -> wire.SeenDataset:
    """Returns a dataset as a list of them has it."""
    facts = PartList(one.parts)
    least = min([upkeep.copies(one.id, part, facts) for part in range(len(one.parts))], default=one.replicas)
    size = sum(part.size_bytes for part in one.parts)
    return wire.SeenDataset(one.name, one.written_ms, len(one.parts), size, one.replicas, least)

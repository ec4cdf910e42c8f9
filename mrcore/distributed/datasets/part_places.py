"""Who has which part of which dataset."""

from __future__ import annotations

from collections import Counter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.wire.dataset_messages import HeldPart, PartFacts


class PartPlaces:
    """See the module. It goes by what workers say themselves, and one may have lost a part since.

    Attributes:
        counts: by worker, how many parts it has.
    """

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        # By dataset, part and worker, the oldest first: what the worker has; None: the part as it is in the journal.
        self._holders: dict[str, dict[int, dict[str, HeldPart | None]]] = {}

    def holders(self, dataset: str, part: int) -> tuple[str, ...]:
        """Returns the names of workers that have a part, as it should be or not."""
        return tuple(self._holders.get(dataset, {}).get(part, ()))

    def sound(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> tuple[str, ...]:
        """Returns those that have a part as it should be: ``parts`` says how all parts of the dataset are."""
        holders = self._holders.get(dataset, {}).get(part, {})
        return tuple([one for one, held in holders.items() if held is None or is_sound(held, parts)])

    def givers(self, dataset: str, part: int, parts: Sequence[PartFacts]) -> tuple[str, ...]:
        """Returns those that give bytes of a part: who has it as it should be, and then those with damaged copies.

        These have the only right bytes of some block if all copies are damaged. Whoever has something else would give
        that.
        """
        holders = self._holders.get(dataset, {}).get(part, {})
        sound = self.sound(dataset, part, parts)
        damaged = [one for one, held in holders.items() if held is not None and is_sound(held, parts, is_damaged=True)]
        return *sound, *damaged

    def datasets(self) -> tuple[str, ...]:
        """Returns the datasets of which somebody has parts."""
        return tuple(self._holders)

    def workers(self, dataset: str) -> tuple[str, ...]:
        """Returns all that have parts of a dataset."""
        return tuple(dict.fromkeys([one for workers in self._holders.get(dataset, {}).values() for one in workers]))

    def add(self, worker: str, dataset: str, part: int, held: HeldPart | None = None) -> None:
        """Notes that a worker has a part; None: as it is in the journal."""
        workers = self._holders.setdefault(dataset, {}).setdefault(part, {})
        self.counts[worker] += worker not in workers
        workers[worker] = held

    def drop(self, worker: str, dataset: str, part: int) -> None:
        """Notes that a worker does not have a part."""
        parts = self._holders.get(dataset, {})
        workers = parts.get(part, {})
        if worker in workers:
            del workers[worker]
            self.counts[worker] -= 1
        if not workers:
            parts.pop(part, None)
        if not parts:
            self._holders.pop(dataset, None)

    def forget(self, worker: str) -> None:
        """Notes that a worker has nothing, as far as is known."""
        for dataset, parts in list(self._holders.items()):
            for part in [part for part, workers in parts.items() if worker in workers]:
                self.drop(worker, dataset, part)
        del self.counts[worker]


def is_sound(held: HeldPart, parts: Sequence[PartFacts], *, is_damaged: bool = False) -> bool:
    """Whether a part on a disk is as it should be; or was, and is damaged now."""
    facts = parts[held.part]
    return (held.size_bytes, held.check, held.is_damaged) == (facts.size_bytes, facts.check, is_damaged)

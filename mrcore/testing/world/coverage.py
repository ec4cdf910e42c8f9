"""Coverage counters of simulations: injected faults, state transitions, and any other named event.

Each seed counts into its own :class:`Coverage`, and the counts of many seeds are merged and printed as a table. A
declared event that never happened appears with a count of zero, which reveals the gaps in coverage.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


class Coverage:
    """Event counters, by name.

    Args:
        names: the events to list even if they never happen.
    """

    __slots__ = ("_counts", "_seeds")

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._counts: dict[str, int] = dict.fromkeys(names, 0)
        self._seeds: dict[str, int] = {}  # for each event, the number of merged seeds in which it happened

    def add(self, name: str, count: int = 1) -> None:
        """Adds ``count`` to an event's counter."""
        self._counts[name] = self._counts.get(name, 0) + count

    def __getitem__(self, name: str) -> int:
        """Returns how often an event happened, or 0 for an unknown name."""
        return self._counts.get(name, 0)

    def __iter__(self) -> Iterator[str]:
        """Iterates over the event names in sorted order."""
        return iter(sorted(self._counts))

    def __len__(self) -> int:
        return len(self._counts)

    def seeds(self, name: str) -> int:
        """Returns the number of merged seeds in which an event happened; before any merge, 1 or 0."""
        return self._seeds.get(name, 0) if self._seeds else int(self[name] > 0)

    def merge(self, other: Coverage) -> None:
        """Adds the counts of one seed, or of several merged seeds. The order of merging does not matter."""
        for name, count in other._counts.items():
            self.add(name, count)
            self._seeds[name] = self._seeds.get(name, 0) + other.seeds(name)

    def below(self, count: int) -> list[str]:
        """Returns the names of the events that happened fewer than ``count`` times."""
        return [name for name in self if self._counts[name] < count]

    def table(self) -> str:
        """Returns a text table with a header, and each event's count, number of seeds and name, sorted by name."""
        rows = [("count", "seeds", "name"), *((f"{self[name]:,}", f"{self.seeds(name):,}", name) for name in self)]
        count_width, seeds_width = (max(len(row[column]) for row in rows) for column in (0, 1))
        return "".join(f"{row[0]:>{count_width}}  {row[1]:>{seeds_width}}  {row[2]}\n" for row in rows)

"""The directory entries of a simulated disk: the visible ones, the durable ones, and the unsynced changes.

A creation, rename or removal is visible immediately, and becomes durable when its directory is synced. If power fails
before that, each change independently survives or is lost, but atomically: a rename never leaves both names or neither.
"""

from __future__ import annotations

import posixpath
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import random

    from mrcore.testing.world.disk_blocks import Content


class _Change(NamedTuple):
    """The creation (``added``), removal (``removed``) or rename (both) of a file."""

    content: Content
    added: str
    removed: str

    def apply(self, entries: dict[str, Content]) -> None:
        if self.removed and entries.get(self.removed) is self.content:
            del entries[self.removed]
        if self.added:
            entries[self.added] = self.content

    def touches(self, directory: str) -> bool:
        return any(name and posixpath.dirname(name) == directory for name in (self.added, self.removed))


class Names:
    """Maps paths of the form ``directory/name`` to files. Directories exist without being created.

    Attributes:
        live: the visible entries, including unsynced changes. Callers must not modify them.
    """

    __slots__ = ("_changes", "_disk", "live")

    def __init__(self) -> None:
        self.live: dict[str, Content] = {}
        self._disk: dict[str, Content] = {}
        self._changes: list[_Change] = []

    def add(self, path: str, content: Content) -> None:
        """Adds a file at an unused path."""
        self._change(_Change(content, path, ""))

    def remove(self, path: str) -> None:
        """Removes the file at a path."""
        self._change(_Change(self.live[path], "", path))

    def rename(self, source: str, target: str) -> None:
        """Renames a file, replacing any existing target."""
        self._change(_Change(self.live[source], target, source))

    def sync(self, directory: str) -> None:
        """Makes a directory's changes durable, together with earlier changes of the same paths."""
        synced_paths: set[str] = set()
        unsynced: list[_Change] = []
        to_sync: list[_Change] = []
        for change in reversed(self._changes):
            if change.touches(directory) or change.added in synced_paths or change.removed in synced_paths:
                synced_paths |= {path for path in (change.added, change.removed) if path}
                to_sync.append(change)
            else:
                unsynced.append(change)
        for change in reversed(to_sync):
            change.apply(self._disk)
        self._changes = unsynced[::-1]

    def crash(self, rng: random.Random) -> list[str]:
        """Simulates a power failure, and returns ``lost_entry`` or ``kept_entry`` for each unsynced change."""
        survival_chance = rng.choice((0.0, 0.5, 1.0))
        kinds = []
        for change in self._changes:
            survives = rng.random() < survival_chance
            kinds.append("kept_entry" if survives else "lost_entry")
            if survives:
                # A file keeps only the name from its last surviving change, even if an earlier rename was lost.
                for path in [path for path, content in self._disk.items() if content is change.content]:
                    del self._disk[path]
                change.apply(self._disk)
        self._changes.clear()
        self.live = dict(self._disk)
        return kinds

    def inside(self, directory: str) -> list[str]:
        """Returns the names of the files in a directory, sorted."""
        return sorted(posixpath.basename(path) for path in self.live if posixpath.dirname(path) == directory)

    def _change(self, change: _Change) -> None:
        """Makes a change visible, and queues it for the next sync."""
        change.apply(self.live)
        self._changes.append(change)

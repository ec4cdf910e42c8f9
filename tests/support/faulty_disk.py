"""A disk that stops, or fails, at a given call, and knows all that a loss of power can leave.

It keeps what is durable apart from what is only written. A loss of power leaves any combination of the dirty blocks,
one of several sizes, and zeros, garbage or former content in the gaps. A killed process leaves all that it wrote, and a
failed sync leaves pages that are clean and not on the disk.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Iterator, Sequence

from mrcore.storage.journals.journal_generation import NAME

BLOCK = 32
FEW_BLOCKS = 5  # so many may be on the disk or not in every combination, and more of them in some


def _nothing() -> None:
    """What happens where nothing does."""


class Stop(BaseException):
    """The end of the process."""


class Content:
    """A file's bytes: those that are read, those that are durable, and what lay on its blocks before."""

    def __init__(self, durable: bytes = b"", remains: bytes = b"") -> None:
        self.live = bytearray(durable)
        self.durable = bytes(durable)
        self.remains = bytes(remains)
        self.dirty: set[int] = set()

    def outcomes(self) -> list[bytes]:
        """All that a loss of power can make of it."""
        found: dict[bytes, None] = {}
        for kept in self._survivors():
            reach = min(len(self.live), (kept[-1] + 1) * BLOCK) if kept else 0
            for size in {len(self.durable), len(self.live), max(reach, min(len(self.live), len(self.durable)))}:
                for gap in (bytes(size), b"\xa5" * size, self.remains.ljust(size, b"\0")):
                    found[self.mixed(kept, size, gap)] = None
        return list(found)

    def _survivors(self) -> Sequence[Sequence[int]]:
        """Sets of the dirty blocks that may have reached the disk."""
        dirty = sorted(self.dirty)
        if len(dirty) <= FEW_BLOCKS:
            return [kept for count in range(len(dirty) + 1) for kept in itertools.combinations(dirty, count)]
        rng = random.Random(len(dirty))
        drawn = [[block for block in dirty if rng.random() < share] for share in (0.5, 0.8, 0.9)]
        return [[], dirty, dirty[1:], dirty[:-1], dirty[: len(dirty) // 2], *drawn]

    def mixed(self, kept: Sequence[int], size: int, gap: bytes) -> bytes:
        """The file with these of its dirty blocks; ``gap`` stands where nothing was written."""
        data = bytearray(gap[:size])
        data[: len(self.durable)] = self.durable
        for block in kept:
            part = slice(block * BLOCK, min((block + 1) * BLOCK, len(self.live)))
            data[part] = self.live[part]
        return bytes(data[:size])


class FaultyFile:
    """A file of a FaultyDisk."""

    def __init__(self, disk: FaultyDisk, content: Content) -> None:
        self._disk = disk
        self.content = content

    def size(self) -> int:
        """Bytes in the file."""
        return len(self.content.live)

    def read(self, offset: int, size: int) -> bytes:
        """That many bytes from there."""
        return bytes(self.content.live[offset : offset + size])

    def write(self, offset: int, data: bytes | bytearray) -> None:
        """Writes all of it, or the first half if this call is the last."""
        assert offset <= self.size()
        self._disk.step(lambda: self._write(offset, data[: len(data) // 2]))
        self._write(offset, data)

    def _write(self, offset: int, data: bytes | bytearray) -> None:
        self.content.live[offset : offset + len(data)] = data
        if data:
            self.content.dirty |= set(range(offset // BLOCK, (offset + len(data) - 1) // BLOCK + 1))

    def truncate(self, size: int) -> None:
        """Cuts the file off; its blocks keep what they held."""
        self._disk.step()
        content = self.content
        content.remains = bytes(content.live) + content.remains[len(content.live) :]
        del content.live[size:]
        content.dirty = {block for block in content.dirty if block * BLOCK < size}

    def sync(self) -> None:
        """Makes durable what there is now, and not what others write until it returns."""
        content = self.content
        size = len(self.content.live)
        dirty = content.dirty
        content.dirty = set()
        durable = content.mixed(sorted(dirty), size, bytes(size))  # what is not dirty is not written
        try:
            self._disk.step()
        except Stop:
            content.dirty |= dirty
            raise
        content.durable = durable

    def close(self) -> None:
        """Does nothing."""


class FaultyDisk:
    """A disk that stops, or fails, at a given call.

    Names change in their order: a loss of power leaves those of some moment since the last sync.
    """

    path = b"disk"

    def __init__(self, files: dict[str, Content] | None = None) -> None:
        self.moments = [files or {}]
        self.calls = 0
        self.fault_at = -1
        self.locked = False
        self.fault: BaseException = Stop()
        self.meanwhile = _nothing  # what others do at each call

    @property
    def files(self) -> dict[str, Content]:
        """The files by their names."""
        return self.moments[-1]

    def step(self, halfway: Callable[[], None] = _nothing) -> None:
        """One call that may be the last; ``halfway`` is what it does all the same."""
        self.meanwhile()
        self.calls += 1
        if self.calls - 1 == self.fault_at:
            halfway()
            raise self.fault

    def breaking(self, at: int, fault: BaseException) -> FaultyDisk:
        """The disk itself, which raises the fault at a call from now on."""
        self.calls = 0
        self.fault_at = at
        self.fault = fault
        self.meanwhile = _nothing
        return self

    def sound(self) -> FaultyDisk:
        """The disk itself, without a fault from now on."""
        return self.breaking(-1, self.fault)

    def after_power_loss(self) -> Iterator[FaultyDisk]:
        """The disk as each loss of power leaves it."""
        for files in self.moments:
            current = files.get(NAME)
            for data in current.outcomes() if current else [b""]:
                left = {name: Content(content.durable) for name, content in files.items()}
                if current:
                    left[NAME] = Content(data, current.remains or bytes(current.live))
                yield FaultyDisk(left)

    def lock(self) -> None:
        """Holds the directory until ``close``."""
        if self.locked:
            raise BlockingIOError
        self.locked = True

    def names(self) -> list[str]:
        """The names of the files."""
        return [*self.files]

    def open(self, name: str) -> FaultyFile:
        """The file of that name, made if there is none."""
        if name not in self.files:
            self.step()
            self.moments.append(self.files | {name: Content()})
        return FaultyFile(self, self.files[name])

    def rename(self, source: str, target: str) -> None:
        """Gives a file another name."""
        self.step()
        files = dict(self.files)
        files[target] = files.pop(source)
        self.moments.append(files)

    def unlink(self, name: str) -> None:
        """Removes a file."""
        self.step()
        self.moments.append({other: content for other, content in self.files.items() if other != name})

    def sync_directory(self) -> None:
        """Makes the names durable."""
        self.step()
        self.moments = [self.files]

    def close(self) -> None:
        """Lets go of the directory."""
        self.locked = False

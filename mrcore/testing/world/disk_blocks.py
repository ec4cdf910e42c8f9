"""The content of a simulated file: its cached bytes, its durable bytes, and the unsynced changes between them.

A write or truncation is visible immediately, and reaches the disk at the next sync. If power fails before that, each
block and the file size independently revert to some version since the last sync. So a write of several blocks can be
torn, the last block of an appended file can be outdated, and a file that grew over unwritten blocks can contain zeros
or data from a deleted file. Each block is written atomically, so synced bytes survive.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import random
    from collections.abc import Sequence

BLOCK_BYTES = (512, 4096)
"""The sizes of an atomic write: the sector sizes of old and new disks. Each crash picks one at random."""


class CrashResult(NamedTuple):
    """The bytes on the disk after power failed, and the kinds of damage."""

    data: bytearray
    kinds: tuple[str, ...]


class _Change(NamedTuple):
    """A write of ``data`` at ``offset``; without data, a truncation to that size."""

    offset: int
    data: bytes | None

    def apply(self, block: bytearray, start: int) -> None:
        """Applies this change to the block that begins at file offset ``start``."""
        block_offset = self.offset - start
        if self.data is None:
            block_offset = max(0, block_offset)
            block[block_offset:] = bytes(len(block) - block_offset)
        else:
            part = self.data[max(0, -block_offset) : len(block) - block_offset]
            block_offset = max(0, block_offset)
            block[block_offset : block_offset + len(part)] = part


class Content:
    """The bytes of one file.

    Args:
        block_bytes: the possible sizes of an atomic write; each crash picks one.

    Attributes:
        live: the bytes that reads return, including unsynced changes. Callers must not modify them.
    """

    __slots__ = ("_block_bytes", "_changes", "_disk", "live")

    def __init__(self, block_bytes: Sequence[int] = BLOCK_BYTES) -> None:
        self._block_bytes = block_bytes
        self.live = bytearray()
        self._disk = bytearray()
        self._changes: list[_Change] = []

    @property
    def synced(self) -> bytes:
        """The durable bytes, without any unsynced changes."""
        return bytes(self._disk)

    def write(self, offset: int, data: bytes) -> None:
        """Writes data at an offset, filling any gap before it with zeros."""
        _put(self.live, offset, data)
        self._changes.append(_Change(offset, data))

    def truncate(self, size: int) -> None:
        """Truncates the file, or extends it with zeros."""
        _resize(self.live, size)
        self._changes.append(_Change(size, None))

    def sync(self) -> None:
        """Makes all changes durable."""
        for offset, data in self._changes:
            if data is None:
                _resize(self._disk, offset)
            else:
                _put(self._disk, offset, data)
        self._changes.clear()

    def fail_sync(self, rng: random.Random, stale: bytes = b"") -> tuple[str, ...]:
        """Simulates a failed sync, and returns the kinds of damage (see :meth:`settle`).

        Only some changes become durable. No later sync writes the rest, because the kernel marks the pages as clean.
        Reads then see either the changes or the disk's content, depending on whether the pages are evicted.
        """
        self._disk, kinds = self.settle(rng, stale)
        self._changes.clear()
        if rng.random() < 0.5:
            self.live = bytearray(self._disk)
        return kinds

    def crash(self, rng: random.Random, stale: bytes = b"") -> tuple[str, ...]:
        """Simulates a power failure, and returns the kinds of damage (see :meth:`settle`)."""
        self._disk, kinds = self.settle(rng, stale)
        self._changes.clear()
        self.live = bytearray(self._disk)
        return kinds

    def flip(self, bit: int) -> None:
        """Flips a bit in both the cached and the durable bytes."""
        for data in (self.live, self._disk):
            if bit // 8 < len(data):
                data[bit // 8] ^= 1 << bit % 8

    def settle(self, rng: random.Random, stale: bytes = b"") -> CrashResult:
        """Returns a random state that the file could have after a power failure now, and the kinds of damage.

        The first kind is lost_write (no changed block has its latest version), torn_write (some do) or kept_write (all
        do, although unsynced). zero_block or stale_block is added if the file grew over a block that was never written.

        Args:
            rng: chooses the changes that survive.
            stale: data from a deleted file, which unwritten blocks may expose.
        """
        if not self._changes:
            return CrashResult(bytearray(self._disk), ())
        block_size = rng.choice(self._block_bytes)
        # 0.0: all changes are lost; 1.0: all survive; None: random per block.
        survival = rng.choice((0.0, 1.0, None, None))
        filler = stale if rng.random() < 0.5 else b""
        filler_period = max(block_size, -(-len(filler) // block_size) * block_size)
        sizes = self._sizes()
        size = _surviving_version(sizes, rng, survival)
        data = bytearray(self._disk)
        _resize(data, size)
        kept_blocks = 0
        lost_blocks = 0
        holes = 0
        for index, changes in sorted(self._changed_blocks(block_size, max(sizes)).items()):
            start = index * block_size
            applied_count = _surviving_version(range(len(changes) + 1), rng, survival)
            if start >= size:
                lost_blocks += start < sizes[-1]
                continue
            kept_blocks += applied_count == len(changes)
            lost_blocks += applied_count < len(changes)
            block = self._disk[start : start + block_size].ljust(block_size, b"\0")
            for change in changes[:applied_count]:
                change.apply(block, start)
            if not applied_count and start >= len(self._disk):
                holes += 1
                filler_offset = start % filler_period
                block = bytearray(filler[filler_offset : filler_offset + block_size].ljust(block_size, b"\0"))
            data[start : start + block_size] = block[: size - start]
        if not kept_blocks:
            kind = "lost_write"
        elif lost_blocks:
            kind = "torn_write"
        else:
            kind = "kept_write"
        return CrashResult(data, (kind, "stale_block" if filler else "zero_block") if holes else (kind,))

    def _sizes(self) -> list[int]:
        """Returns the durable file size, followed by the size after each unsynced change."""
        sizes = [len(self._disk)]
        for offset, data in self._changes:
            sizes.append(offset if data is None else max(sizes[-1], offset + len(data)))
        return sizes

    def _changed_blocks(self, block_size: int, size_max: int) -> dict[int, list[_Change]]:
        """Returns the unsynced changes that affect each block, by block index."""
        blocks: dict[int, list[_Change]] = {}
        for change in self._changes:
            stop = size_max if change.data is None else change.offset + len(change.data)
            for index in range(change.offset // block_size, -(-stop // block_size)):
                blocks.setdefault(index, []).append(change)
        return blocks


def _surviving_version(versions: Sequence[int], rng: random.Random, survival: float | None) -> int:
    """Returns the oldest version if ``survival`` is 0, the newest if it is 1, and a random one if it is None."""
    if survival is None:
        return rng.choice(versions)
    return versions[-1] if survival else versions[0]


def _put(data: bytearray, offset: int, part: bytes) -> None:
    """Writes ``part`` into ``data`` at an offset, filling any gap with zeros."""
    if offset > len(data):
        _resize(data, offset)
    data[offset : offset + len(part)] = part


def _resize(data: bytearray, size: int) -> None:
    if size < len(data):
        del data[size:]
    else:
        data.extend(bytes(size - len(data)))

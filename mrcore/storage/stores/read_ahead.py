"""Fetches ranges of objects before they are read.

A request to a store takes tens of milliseconds, and blind read-ahead wastes bytes. So a reader announces what it will
read, as *groups* of ranges. The groups are read one after the other. The ranges of a group, such as the column chunks
of a row group, are read side by side, each from its start to its end. Ranges are fetched in blocks, as many at a time
as fit into a memory budget, the *window*. A block is dropped when the reader has moved past it.

An announcement is only a hint: other ranges are fetched on demand, and blocks that are never read are dropped.

Buffers are reused, because ``malloc`` either returns blocks of this size to the system, or keeps several for each
thread.
"""

from __future__ import annotations

import collections
import contextlib
import contextvars
import functools
import mmap

from mrcore.storage.stores.access import read_range
from mrcore.storage.stores.request_threads import THREADS_MAX, Request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.base.urls import StoredObject

    Range = tuple[StoredObject, int, int]

BLOCK_MIN = 64 << 10
BLOCK_MAX = 8 << 20
SAMPLES_BYTES = 16 << 20  # the read-ahead window for sampling
BLOCKS = 5  # the minimum number of blocks per window: one being read, and four in flight
REUSED_MIN = 256 << 10  # buffers of blocks of at least this size are reused
LOOKBACK_BYTES = 128 << 10  # how far a reader may seek backward without a new request
GAP_MAX = 1 << 10  # ranges of a group that are this close, or within a tenth of their size, share a request


class Block:
    """A part of an announced range that is fetched with one request."""

    __slots__ = ("buffer", "group", "is_passed", "object", "range", "request", "start", "stop")

    def __init__(self, stored_object: StoredObject, start: int, stop: int, group: int, range_index: int) -> None:
        self.object = stored_object
        self.start = start
        self.stop = stop
        self.group = group
        self.range = range_index
        self.request: Request[memoryview] | None = None
        self.buffer: mmap.mmap | None = None
        self.is_passed = False


class ReadAhead:
    """Prefetches groups of object ranges in blocks, within a memory budget. Not thread-safe.

    Args:
        window: the memory budget in bytes. Groups of several ranges may exceed it by half.

    Attributes:
        keeps: whether blocks that were read go into the process-wide cache, as samples do.
    """

    def __init__(self, groups: Iterable[Sequence[Range]], window: int, *, keeps: bool = False) -> None:
        self.window = window
        self.keeps = keeps
        self._waiting = collections.deque[Block]()
        self._blocks_by_url: dict[str, list[Block]] = {}
        for number, group in enumerate(groups):
            for block in _blocks_of(group, number, window):
                self._waiting.append(block)
                self._blocks_by_url.setdefault(block.object.url, []).append(block)
        self._requested: dict[Block, None] = {}
        self._unread: set[Block] = set()
        self._spare: list[mmap.mmap] = []  # buffers of dropped blocks, for reuse; malloc would unmap or hoard them
        self._bytes = 0
        self._group = 0
        self._fill()

    def find(self, stored_object: StoredObject, offset: int) -> tuple[int, memoryview] | None:
        """Returns the start and bytes of the prefetched block that contains ``offset``.

        Returns None if no prefetched range includes the offset, or if its block was already dropped.

        This waits for the block, drops the blocks that the reader has passed, and requests further ones. The bytes are
        valid until the next call, unless ``keeps`` is set.
        """
        target = self._first(self._requested, stored_object, offset) or self._first(
            self._blocks_by_url.get(stored_object.url, ()), stored_object, offset
        )
        if target is None:
            return None
        self._group = target.group
        for block in list(self._requested if target.request else self._blocks_by_url[stored_object.url]):
            is_behind = (block.group, block.range) == (
                target.group,
                target.range,
            ) and block.stop + LOOKBACK_BYTES <= offset
            if is_behind or block.group < target.group:
                self._drop(block)
        if target.request is None:
            for block in [block for block in self._requested if block.group < target.group]:
                self._drop(block)
        request = target.request or self._begin(target)
        self._unread.discard(target)
        self._fill()
        self._spare.clear()
        return target.start, request.result()

    def _first(self, blocks: Iterable[Block], stored_object: StoredObject, offset: int) -> Block | None:
        """Returns the first block that contains an offset of the object and that the reader has not passed."""
        for block in blocks:
            is_due = block.start <= offset < block.stop and not block.is_passed and block.group >= self._group
            if is_due and block.object == stored_object:
                return block
        return None

    def _fill(self) -> None:
        """Requests waiting blocks, in order, until the memory budget is full or ``THREADS_MAX`` blocks are unread."""
        while self._waiting and len(self._unread) < THREADS_MAX:
            block = self._waiting[0]
            if block.request is None and not block.is_passed and block.group >= self._group:
                if self._requested and self._bytes + block.stop - block.start > self.window:
                    return
                self._begin(block)
            self._waiting.popleft()

    def _begin(self, block: Block) -> Request[memoryview]:
        """Starts and returns the request for a block, reusing a spare buffer if possible."""
        stored_object = block.object
        start = block.start
        stop = block.stop
        if stop - start >= REUSED_MIN and not self.keeps:
            size = -(-(stop - start) // BLOCK_MIN) * BLOCK_MIN
            self._spare = [spare for spare in self._spare if len(spare) == size]
            block.buffer = self._spare.pop() if self._spare else _new_buffer(size)
        block.request = Request(functools.partial(read_range, stored_object, start, stop, block.buffer))
        self._requested[block] = None
        self._unread.add(block)
        self._bytes += stop - start
        return block.request

    def _drop(self, block: Block) -> None:
        """Discards a block and cancels its request. Its buffer is reused only if the request has finished."""
        block.is_passed = True
        if block.request is not None:
            block.request.cancel()
            if block.buffer is not None and block.request.wait(0):
                self._spare.append(block.buffer)
            block.request = None
            block.buffer = None
            del self._requested[block]
            self._unread.discard(block)
            self._bytes -= block.stop - block.start

    def close(self) -> None:
        """Drops all blocks. Running requests finish in the background."""
        self._waiting.clear()
        self._blocks_by_url.clear()
        for block in list(self._requested):
            self._drop(block)
        self._spare.clear()


def _new_buffer(size: int) -> mmap.mmap:
    try:
        buffer = mmap.mmap(-1, size, mmap.MAP_PRIVATE)
    except OSError:
        raise MemoryError from None
    with contextlib.suppress(OSError):
        buffer.madvise(mmap.MADV_HUGEPAGE)
    return buffer


def _blocks_of(group: Sequence[Range], group_number: int, window: int) -> list[Block]:
    """Splits byte ranges that are read side by side into blocks, each of which takes one request.

    Returns the blocks in the order in which they are needed, assuming that all ranges advance at the same rate.
    ``window`` is the memory budget in bytes.
    """
    block_size = max(BLOCK_MIN, min(BLOCK_MAX, window // (BLOCKS * len(group) or 1)))
    # Merge nearby ranges that fit into one block.
    merged: list[Range] = []
    for stored_object, start, stop in sorted(
        [(stored_object, max(0, start), min(stop, stored_object.size)) for stored_object, start, stop in group]
    ):
        if merged and merged[-1][0] == stored_object:
            first, last = merged[-1][1:]
            if stop - first <= block_size and start - last <= max(GAP_MAX, (stop - first) // 10):
                merged[-1] = stored_object, first, max(last, stop)
                continue
        if start < stop:
            merged.append((stored_object, start, stop))
    # Split each range into blocks, and order all blocks by their relative position in their range.
    blocks = []
    for index, (stored_object, start, stop) in enumerate(merged):
        step = -(-(stop - start) // -(-(stop - start) // block_size))  # equal sizes avoid a tiny last block
        range_blocks = [
            Block(stored_object, offset, min(stop, offset + step), group_number, index)
            for offset in range(start, stop, step)
        ]
        blocks += [(position / len(range_blocks), block) for position, block in enumerate(range_blocks)]
    return [block for _, block in sorted(blocks, key=lambda pair: pair[0])]


announced: contextvars.ContextVar[tuple[ReadAhead, ...]] = contextvars.ContextVar("announced", default=())
"""The active prefetchers of this thread, innermost first."""


@contextlib.contextmanager
def prefetching(groups: Iterable[Sequence[Range]], window: int, *, keeps: bool = False) -> Iterator[None]:
    """Prefetches ranges for the object readers that this thread uses in the body; see :class:`ReadAhead`."""
    read_ahead = ReadAhead(groups, window, keeps=keeps)
    announced.set((read_ahead, *announced.get()))
    try:
        yield
    finally:
        # Generators end in any order.
        announced.set(tuple([active for active in announced.get() if active is not read_ahead]))
        read_ahead.close()

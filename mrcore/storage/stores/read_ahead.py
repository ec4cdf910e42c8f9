"""Fetches ranges of objects before they are read.

A request to a store takes tens of milliseconds, and blind read-ahead wastes bytes. So whoever knows what it will read
announces that, as *groups* of ranges. The groups are read one after the other; the ranges of a group, such as the
column chunks of a row group, are read at the same time, each from its start to its end. Ranges are fetched in blocks,
as many at a time as fit into a window of memory. A block is dropped when the reader has moved past it.

An announcement is only a hint: what it lacks is fetched when it is read, and what is never read is dropped.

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
SAMPLES_BYTES = 16 << 20  # the window of a sampler
BLOCKS = 5  # in a window at least: the one that is read, and four in flight
REUSED_MIN = 256 << 10  # bytes of a block whose buffer serves the next one
BEHIND = 128 << 10  # so far a reader may go back without another request
GAP_MAX = 1 << 10  # ranges of a group that are this close, or within a tenth of their size, share a request


class Block:
    """A part of an announced range."""

    __slots__ = ("buffer", "group", "is_passed", "object", "range", "request", "start", "stop")

    def __init__(self, one: StoredObject, start: int, stop: int, group: int, number: int) -> None:
        self.object = one
        self.start = start
        self.stop = stop
        self.group = group
        self.range = number
        self.request: Request[memoryview] | None = None
        self.buffer: mmap.mmap | None = None
        self.is_passed = False


class ReadAhead:
    """The blocks of one announcement, for one thread.

    Args:
        window: bytes that its blocks may hold. Groups of several ranges may exceed it by half.

    Attributes:
        keeps: whether the blocks that were read go into the cache of the process, because they are samples.
    """

    def __init__(self, groups: Iterable[Sequence[Range]], window: int, *, keeps: bool = False) -> None:
        self.window = window
        self.keeps = keeps
        self._waiting = collections.deque[Block]()
        self._of_url: dict[str, list[Block]] = {}
        for number, group in enumerate(groups):
            for block in _blocks_of(group, number, window):
                self._waiting.append(block)
                self._of_url.setdefault(block.object.url, []).append(block)
        self._held: dict[Block, None] = {}
        self._unread: set[Block] = set()
        self._spare: list[mmap.mmap] = []  # of dropped blocks; malloc would return them to the system, or hoard them
        self._bytes = 0
        self._group = 0
        self._fill()

    def find(self, one: StoredObject, offset: int) -> tuple[int, memoryview] | None:
        """Returns the start and the bytes of the block with an offset; None if no block has it, or not any more.

        The bytes are valid until the next call, unless the blocks are kept.
        """
        found = self._first(self._held, one, offset) or self._first(self._of_url.get(one.url, ()), one, offset)
        if found is None:
            return None
        self._group = found.group
        for block in list(self._held if found.request else self._of_url[one.url]):
            is_behind = (block.group, block.range) == (found.group, found.range) and block.stop + BEHIND <= offset
            if is_behind or block.group < found.group:
                self._drop(block)
        if found.request is None:
            for block in [block for block in self._held if block.group < found.group]:
                self._drop(block)
        request = found.request or self._begin(found)
        self._unread.discard(found)
        self._fill()
        self._spare.clear()
        return found.start, request.result()

    def _first(self, blocks: Iterable[Block], one: StoredObject, offset: int) -> Block | None:
        for block in blocks:
            is_due = block.start <= offset < block.stop and not block.is_passed and block.group >= self._group
            if is_due and block.object == one:
                return block
        return None

    def _fill(self) -> None:
        while self._waiting and len(self._unread) < THREADS_MAX:
            block = self._waiting[0]
            if block.request is None and not block.is_passed and block.group >= self._group:
                if self._held and self._bytes + block.stop - block.start > self.window:
                    return
                self._begin(block)
            self._waiting.popleft()

    def _begin(self, block: Block) -> Request[memoryview]:
        one = block.object
        start = block.start
        stop = block.stop
        if stop - start >= REUSED_MIN and not self.keeps:
            size = -(-(stop - start) // BLOCK_MIN) * BLOCK_MIN
            self._spare = [spare for spare in self._spare if len(spare) == size]
            block.buffer = self._spare.pop() if self._spare else _new_buffer(size)
        block.request = Request(functools.partial(read_range, one, start, stop, block.buffer))
        self._held[block] = None
        self._unread.add(block)
        self._bytes += stop - start
        return block.request

    def _drop(self, block: Block) -> None:
        block.is_passed = True
        if block.request is not None:
            block.request.cancel()
            if block.buffer is not None and block.request.wait(0):
                self._spare.append(block.buffer)
            block.request = None
            block.buffer = None
            del self._held[block]
            self._unread.discard(block)
            self._bytes -= block.stop - block.start

    def close(self) -> None:
        """Drops all blocks. Requests that have begun end by themselves."""
        self._waiting.clear()
        self._of_url.clear()
        for block in list(self._held):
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


def _blocks_of(group: Sequence[Range], number: int, window: int) -> list[Block]:
    """Returns the blocks of a group in the order in which they are needed: all ranges advance at the same rate."""
    size = max(BLOCK_MIN, min(BLOCK_MAX, window // (BLOCKS * len(group) or 1)))
    merged: list[Range] = []
    for one, start, stop in sorted([(one, max(0, start), min(stop, one.size)) for one, start, stop in group]):
        if merged and merged[-1][0] == one:
            first, last = merged[-1][1:]
            if stop - first <= size and start - last <= max(GAP_MAX, (stop - first) // 10):
                merged[-1] = one, first, max(last, stop)
                continue
        if start < stop:
            merged.append((one, start, stop))
    blocks = []
    for index, (one, start, stop) in enumerate(merged):
        step = -(-(stop - start) // -(-(stop - start) // size))  # equal blocks, so that the last one is no sliver
        made = [Block(one, at, min(stop, at + step), number, index) for at in range(start, stop, step)]
        blocks += [(place / len(made), block) for place, block in enumerate(made)]
    return [block for _, block in sorted(blocks, key=lambda pair: pair[0])]


announced: contextvars.ContextVar[tuple[ReadAhead, ...]] = contextvars.ContextVar("announced", default=())
"""The announcements of this thread, the innermost first."""


@contextlib.contextmanager
def expecting(groups: Iterable[Sequence[Range]], window: int, *, keeps: bool = False) -> Iterator[None]:
    """Announces ranges to the readers that this thread opens in the body; see :class:`ReadAhead`."""
    ahead = ReadAhead(groups, window, keeps=keeps)
    announced.set((ahead, *announced.get()))
    try:
        yield
    finally:
        announced.set(tuple([one for one in announced.get() if one is not ahead]))  # generators end in any order
        ahead.close()

"""Sorts the lines of a small input in memory, with the kernels of the distribution shuffle."""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple
from mrcore.kernels.shuffle.bucket_sort import BucketSorter, lines_of
from mrcore.kernels.shuffle.distribute import Distributor
from mrcore.kernels.shuffle.line_key import LineKeys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.formats.text.line_order import LineOrder

POOL_BYTES = 1 << 20
SORT_BYTES = 8 << 20  # of records and their entries that are sorted at once; several such runs are merged
CHUNK_BYTES = 256 << 10


class _OneBucket(NamedTuple):
    """As :class:`mrcore.engine.spec.Buckets`, whose module a small sort need not load."""

    hashed: int = 1
    splitters: tuple[bytes, ...] = ()
    positions: tuple[()] = ()
    cuts: tuple[()] = ()
    run_bytes: int = POOL_BYTES
    hash_ranges: int = 0


def sort_in_memory(order: LineOrder, texts: Iterable[bytes], sort_bytes: int = SORT_BYTES) -> Iterator[bytes]:
    """Yields the sorted lines of all texts, in blocks. Each text ends a line, or is a whole number of records."""
    keys = LineKeys(order)
    blocks = list[bytes]()
    buckets = Distributor(2 * POOL_BYTES, _OneBucket(), lines=keys)
    for text in texts:
        at = 0
        while at < len(text):
            at = buckets.feed(text, at, len(text), True)
            if buckets.full:
                blocks += map(bytes, buckets.blocks(0))
                buckets.clear()
            elif at < len(text):
                raise ValueError(f"an incomplete record, or a line beyond any limit, at byte {at}")
    blocks += map(bytes, buckets.blocks(0))
    largest = max(map(len, blocks), default=0)
    sorter = BucketSorter([_drain(blocks)], sort_bytes, largest, lines=keys, unique=order.unique)
    runs: list[list[bytes]] = []
    while sorter.load():
        if not runs and not sorter.is_partial:
            yield from map(bytes, sorter.chunks("lines", CHUNK_BYTES))
            return
        runs.append(list(map(bytes, sorter.chunks("records", CHUNK_BYTES))))
    if runs:
        from mrcore.kernels.shuffle.merge import Merge

        for chunk in Merge(runs, "records", room=CHUNK_BYTES, kind="values", keeps_first=order.unique):
            yield bytes(lines_of(keys, chunk))


def _drain(blocks: list[bytes]) -> Iterator[bytes]:
    """Yields the blocks and removes them from the list, so that each is freed after use."""
    blocks.reverse()
    while blocks:
        yield blocks.pop()

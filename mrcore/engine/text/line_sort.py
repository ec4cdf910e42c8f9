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

# The size of the distributor's buffer, which is drained into blocks whenever it is full.
POOL_BYTES = 1 << 20
# The bytes of records and sort entries that are sorted at once; more input is sorted as runs and merged.
SORT_BYTES = 8 << 20
CHUNK_BYTES = 256 << 10


class _OneBucket(NamedTuple):
    """A single bucket, with the fields of :class:`mrcore.engine.spec.Buckets`, to avoid importing that module."""

    hashed: int = 1
    splitters: tuple[bytes, ...] = ()
    positions: tuple[()] = ()
    cuts: tuple[()] = ()
    run_bytes: int = POOL_BYTES
    hash_ranges: int = 0


def sort_in_memory(order: LineOrder, texts: Iterable[bytes], sort_bytes: int = SORT_BYTES) -> Iterator[bytes]:
    """Yields the sorted lines of all texts, in blocks. Each text must hold complete lines or fixed-size records."""
    keys = LineKeys(order)
    blocks = list[bytes]()
    distributor = Distributor(2 * POOL_BYTES, _OneBucket(), lines=keys)
    # Encode the lines as blocks of keyed records.
    for text in texts:
        offset = 0
        while offset < len(text):
            offset = distributor.feed(text, offset, len(text), True)
            if distributor.full:
                blocks += map(bytes, distributor.blocks(0))
                distributor.clear()
            elif offset < len(text):
                raise ValueError(
                    f"cannot sort the input at byte {offset}: it has an incomplete record, or a line that is too long"
                )
    blocks += map(bytes, distributor.blocks(0))
    block_max = max(map(len, blocks), default=0)
    sorter = BucketSorter([_drain(blocks)], sort_bytes, block_max, lines=keys, unique=order.unique)
    # If all records fit into one load, emit them directly. Otherwise each load becomes a sorted run.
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

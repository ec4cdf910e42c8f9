"""Makes blocks of a view from rows that came in another way: in files of several workers, or alone.

This takes about a microsecond for each row, so it is only done where blocks do not come as they should be.
"""

from __future__ import annotations

import heapq
import itertools
from bisect import bisect_left, bisect_right

from mrcore.streaming.view.view_blocks import ROWS_ENOUGH, ROWS_LEAST, Block

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.streaming.view.view_on_disk import BlockStore
    from mrcore.streaming.view.view_rows import RowText

PIECES = 8
"""How many texts of about ``ROWS_ENOUGH`` rows become blocks at once."""


def merge_files(files: Sequence[list[Block]], text: RowText) -> list[Block] | None:
    """Returns the rows of files, each of which is in the order of its keys, in blocks in the order of all keys.

    Returns:
        None: several files have the same key.
    """
    if len(files) < 2:
        return [block for blocks in files for block in blocks]
    rows = heapq.merge(*[_rows_of(blocks) for blocks in files])
    made = list[Block]()
    while some := b"".join([row for _, row in itertools.islice(rows, PIECES * ROWS_ENOUGH)]):
        found = text.blocks(some, has_head=False)
        if found is None or (made and found[0].first <= made[-1].last):
            return None
        made += found
    return made


def _rows_of(blocks: Iterable[Block]) -> Iterator[tuple[bytes, bytes]]:
    return itertools.chain.from_iterable(block.rows() for block in blocks)


def pack(blocks: Iterable[Block], keys: Sequence[bytes], rows: Mapping[bytes, bytes], store: BlockStore) -> list[Block]:
    """Puts single rows into blocks, and small blocks together. What is new goes to disk at once.

    Args:
        blocks: those that there are. None has the key of a single row.
        keys: of the single rows, in their order.
        rows: the single rows.

    Returns:
        All blocks; empty: the rows can be in none.
    """
    made = list[Block]()
    near = list[Block | bytes]()
    for piece in _pieces(blocks, keys, rows):
        is_large = not isinstance(piece, bytes) and len(piece) >= ROWS_LEAST
        if (is_large or len(near) == PIECES) and not _put_together(near, made, store):
            return []
        if isinstance(piece, bytes) or not is_large:
            near.append(piece)
        else:
            made.append(store.put(piece))
    return made if _put_together(near, made, store) else []


def _pieces(blocks: Iterable[Block], keys: Sequence[bytes], rows: Mapping[bytes, bytes]) -> Iterator[Block | bytes]:
    """Yields blocks, and the text of single rows, together with that of the block in whose range they are."""
    at = 0
    for block in (*blocks, None):
        until = len(keys) if block is None else bisect_left(keys, block.first, at)
        for first in range(at, until, ROWS_ENOUGH):
            yield b"".join([rows[key] for key in keys[first : min(until, first + ROWS_ENOUGH)]])
        at = until if block is None else bisect_right(keys, block.last, until)
        if at > until and block is not None:
            yield b"".join([row for _, row in sorted([*block.rows(), *[(key, rows[key]) for key in keys[until:at]]])])
        elif block is not None:
            yield block


def _put_together(near: list[Block | bytes], made: list[Block], store: BlockStore) -> bool:
    """Appends what is in ``near``, and empties it. Returns whether that can be in blocks."""
    if len(near) == 1 and not isinstance(near[0], bytes):
        made.append(store.put(near[0]))
    elif near:
        found = store.read(b"".join([one if isinstance(one, bytes) else one.text for one in near]))
        if found is None:
            return False
        made += map(store.put, found)
    near.clear()
    return True

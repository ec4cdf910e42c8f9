"""Builds a view's blocks from the files of several workers, or from single rows.

This costs about a microsecond per row, so it is done only if rows do not already arrive as sorted blocks.
"""

from __future__ import annotations

import heapq
import itertools
from bisect import bisect_left, bisect_right

from mrcore.streaming.view.view_blocks import BLOCK_ROWS_MIN, BLOCK_ROWS_TARGET, Block

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.streaming.view.view_on_disk import BlockStore
    from mrcore.streaming.view.view_rows import RowText

PIECES = 8
"""The number of texts, of about ``BLOCK_ROWS_TARGET`` rows each, that are parsed into blocks at once."""


def merge_files(files: Sequence[list[Block]], text: RowText) -> list[Block] | None:
    """Merges the sorted blocks of several files into one sorted list; None if a key occurs in several files."""
    if len(files) < 2:
        return [block for blocks in files for block in blocks]
    rows = heapq.merge(*[_rows_of(blocks) for blocks in files])
    merged = list[Block]()
    while chunk := b"".join([row for _, row in itertools.islice(rows, PIECES * BLOCK_ROWS_TARGET)]):
        chunk_blocks = text.blocks(chunk, has_head=False)
        if chunk_blocks is None or (merged and chunk_blocks[0].first <= merged[-1].last):
            return None
        merged += chunk_blocks
    return merged


def _rows_of(blocks: Iterable[Block]) -> Iterator[tuple[bytes, bytes]]:
    return itertools.chain.from_iterable(block.rows() for block in blocks)


def pack(blocks: Iterable[Block], keys: Sequence[bytes], rows: Mapping[bytes, bytes], store: BlockStore) -> list[Block]:
    """Packs single rows into blocks, and combines small blocks. New blocks are spilled at once.

    Args:
        blocks: the existing blocks. None of them contains the key of a single row.
        keys: the sorted keys of the single rows.
        rows: the single rows by key.

    Returns:
        All blocks, or an empty list if these rows cannot be stored in blocks.
    """
    packed = list[Block]()
    pending = list[Block | bytes]()
    for piece in _pieces(blocks, keys, rows):
        is_large = not isinstance(piece, bytes) and len(piece) >= BLOCK_ROWS_MIN
        if (is_large or len(pending) == PIECES) and not _flush_pending(pending, packed, store):
            return []
        if isinstance(piece, bytes) or not is_large:
            pending.append(piece)
        else:
            packed.append(store.put(piece))
    return packed if _flush_pending(pending, packed, store) else []


def _pieces(blocks: Iterable[Block], keys: Sequence[bytes], rows: Mapping[bytes, bytes]) -> Iterator[Block | bytes]:
    """Yields blocks and the text of single rows, in key order.

    A block whose key range contains single rows is yielded as text, merged with those rows.
    """
    index = 0
    for block in (*blocks, None):
        until = len(keys) if block is None else bisect_left(keys, block.first, index)
        for first in range(index, until, BLOCK_ROWS_TARGET):
            yield b"".join([rows[key] for key in keys[first : min(until, first + BLOCK_ROWS_TARGET)]])
        index = until if block is None else bisect_right(keys, block.last, until)
        if index > until and block is not None:
            yield b"".join(
                [row for _, row in sorted([*block.rows(), *[(key, rows[key]) for key in keys[until:index]]])]
            )
        elif block is not None:
            yield block


def _flush_pending(pending: list[Block | bytes], packed: list[Block], store: BlockStore) -> bool:
    """Spills the blocks and row text in ``pending``, and moves the resulting blocks to ``packed``.

    Returns False if the rows cannot be stored in blocks.
    """
    if len(pending) == 1 and not isinstance(pending[0], bytes):
        packed.append(store.put(pending[0]))
    elif pending:
        blocks = store.read(b"".join([piece if isinstance(piece, bytes) else piece.text for piece in pending]))
        if blocks is None:
            return False
        packed += map(store.put, blocks)
    pending.clear()
    return True

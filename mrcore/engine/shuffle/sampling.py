"""Chooses the splitters of range partitions from a few samples of the input.

The splitters decide how even the partitions are. They never change the output, because the partitions, one after the
other, always hold all keys in order.
"""

from __future__ import annotations

import os

from mrcore.engine.spec import KeyExtraction
from mrcore.engine.text.keys import KeyFeed, table_keys
from mrcore.formats.decompression import open_head
from mrcore.formats.inputs import LOOK_BYTES, Input
from mrcore.kernels.tokenize import spans
from mrcore.storage.mapped import sample
from mrcore.storage.remote_files import expect_samples

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

PLACES = 24
PLACE_BYTES = 8 << 10
PLACE_MEMORY = 64 << 20  # bytes that the n-grams of one place may take


class KeyCollector:
    """Collects keys in a set; a sink of :class:`mrcore.engine.text.keys.KeyFeed`."""

    window, memory, key_share = PLACE_BYTES, PLACE_MEMORY, 1

    def __init__(self, keys: KeyExtraction) -> None:
        self.seen: set[bytes] = set()
        self._tokenizer, self._lower = table_keys(keys)

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        text = bytes(memoryview(data)[start:stop])
        if self._lower:
            text = text.lower()
        self.seen.update(text[a:b] for a, b in spans(text, self._tokenizer))
        return stop


def _head_of(source: Input, place: int, stop: int, places: Iterator[int]) -> tuple[bytes, int | None]:
    """Returns the first bytes of a compressed text, as many as all places up to ``stop`` have, and the next place."""
    size, following = 0, place  # type: int, int | None
    while following is not None and following < stop:
        size, following = size + PLACE_BYTES, next(places, None)
    with open_head(source, size) as text:
        return os.pread(text.fd, size, 0), following


def sampled_ranges(inputs: Sequence[Input], count: int, size: int, behind: int = 0) -> Iterator[tuple[bytes, int, int]]:
    """Yields what a sampler reads at ``count`` evenly spaced places, for :func:`expect_samples`.

    Args:
        size, behind: bytes after and before each place. Of a compressed file, all places are at its beginning.
    """
    step, before = max(1, -(-sum(source.bytes for source in inputs) // max(1, count))), 0
    for source in inputs if count else ():
        offsets, before = range(-before % step, source.bytes, step), before + source.bytes
        if offsets and (source.packing or source.bytes < LOOK_BYTES):
            yield source.path, 0, max(LOOK_BYTES, len(offsets) * size)
        else:
            yield from [(source.path, at - behind, at + size) for at in offsets]


def plan_splitters(inputs: list[Input], partitions: int, keys: KeyExtraction) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` ascending keys that divide the distinct keys about evenly.

    Reads 24 places of 8 KiB, spread evenly over the bytes of the inputs whose size is known.
    """
    total = sum(source.bytes for source in inputs)
    if partitions < 2 or not total:
        return ()
    with expect_samples(sampled_ranges(inputs, PLACES, PLACE_BYTES)):
        return splitters_of(_sampled_keys(inputs, total, keys), partitions)


def _sampled_keys(inputs: list[Input], total: int, keys: KeyExtraction) -> set[bytes]:
    sink = KeyCollector(keys)
    feed = KeyFeed(keys, sink)
    places = iter(range(0, total, -(-total // PLACES)))
    place: int | None = next(places)
    before = 0
    for source in inputs:
        while place is not None and place < before + source.bytes:
            if source.packing:  # only its beginning can be read: as much of it as there are places
                data, place = _head_of(source, place, before + source.bytes, places)
                feed.feed(data, 0, len(data), True)
                continue
            data = sample(source.path, place - before, PLACE_BYTES)
            feed.feed(data, 0, len(data), True)  # the first and last keys may be cut: they still serve as splitters
            place = next(places, None)
        before += source.bytes
        if place is None:
            break
    return sink.seen


def splitters_of(keys: Iterable[bytes], partitions: int) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` of the keys, which divide them evenly, in order."""
    ordered = sorted(keys)
    cuts = {ordered[len(ordered) * p // partitions] for p in range(1, partitions)} if ordered else set()
    return tuple(sorted(cuts))

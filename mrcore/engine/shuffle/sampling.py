"""Samples the input of a job at evenly spaced places, and chooses the splitters of range partitions from the keys.

The splitters decide how even the partitions are. They never change the output, because the partitions, one after the
other, always hold all keys in order. :mod:`mrcore.engine.shuffle.bucket_sampling` makes the buckets of words and lines
from the same places, and :mod:`mrcore.engine.rows.row_sampling` reads rows there.

A resumed job samples again, and must find the splitters of its first run. So whatever changes the sample of a plain
file must raise ``TEXT_REVISION`` in :mod:`mrcore.runtime.identity`.
"""

from __future__ import annotations

import contextlib

from msgspec.structs import replace

from mrcore.base.tuples import NamedTuple
from mrcore.engine.text.combiner import TokenTooLong
from mrcore.engine.text.keys import KeyFeed, table_keys
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.formats.codecs.compressed import HEAD_BYTES, large_window, packing_of
from mrcore.formats.codecs.decompression import open_text
from mrcore.formats.discovery.inputs import LOOK_BYTES
from mrcore.kernels.text.tokenize import spans
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import expect_samples, read_at

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.engine.spec import KeyExtraction
    from mrcore.formats.discovery.inputs import Input

PLACES = 24
PLACE_BYTES = 8 << 10
PLACE_MEMORY = 64 << 20  # bytes that the n-grams of one place may take


def plan_splitters(inputs: Sequence[Input], partitions: int, keys: KeyExtraction) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` ascending keys that divide the distinct keys of a text about evenly."""
    if partitions < 2:
        return ()
    return splitters_of(sample_keys(inputs, keys, PLACES, PLACE_BYTES), partitions)


def splitters_of(keys: Iterable[bytes], partitions: int) -> tuple[bytes, ...]:
    """Returns at most ``partitions - 1`` of the keys, which divide them evenly, in order."""
    ordered = sorted(keys)
    cuts = {ordered[len(ordered) * p // partitions] for p in range(1, partitions)} if ordered else set()
    return tuple(sorted(cuts))


# ---- keys ----


def sample_keys(inputs: Sequence[Input], keys: KeyExtraction, count: int, size: int) -> set[bytes]:
    """Returns the distinct keys in ``size`` bytes at each of ``count`` places."""
    return keys_in((place.read(size) for place in open_places(inputs, count, size, keys.recoding or "")), keys)


def keys_in(texts: Iterable[bytes], keys: KeyExtraction) -> set[bytes]:
    """Returns the distinct keys in pieces of text. Those that are cut off at an end still serve as splitters."""
    if keys.decoding:  # a piece may begin and end inside a character
        keys = replace(keys, decoding=keys.decoding.replace(":strict", ":replace"))
    collector = KeyCollector(keys)
    feed = KeyFeed(keys, collector)
    for text in texts:
        with contextlib.suppress(TokenTooLong):  # a task reports it, with its place
            feed.feed(text, 0, len(text), True)
    return collector.seen


class KeyCollector:
    """Collects keys in a set; a sink of :class:`mrcore.engine.text.keys.KeyFeed`."""

    window = PLACE_BYTES
    memory = PLACE_MEMORY
    key_share = 1

    def __init__(self, keys: KeyExtraction) -> None:
        self.seen: set[bytes] = set()
        self._tokenizer, self._lower = table_keys(keys)

    def feed(self, data: Buffer, start: int, stop: int, final: bool) -> int:
        text = bytes(memoryview(data)[start:stop])
        if self._lower:
            text = text.lower()
        self.seen.update(text[a:b] for a, b in spans(text, self._tokenizer))
        return stop


# ---- places ----


class Place(NamedTuple):
    """A position in the text of an input."""

    document: int  # index of the input
    offset: int
    size: int  # of the file, as far as the job reads it: one that grows has more
    text: int | bytes  # a descriptor of the file, or the first bytes of a compressed one

    def read(self, most: int) -> bytes:
        """Returns up to so many bytes from here on."""
        if isinstance(self.text, bytes):
            return self.text[self.offset : self.offset + most]
        return read_at(self.text, min(most, self.size - self.offset), self.offset)


def sampled_offsets(inputs: Sequence[Input], count: int) -> Iterator[tuple[int, Input, range]]:
    """Spreads up to ``count`` places evenly over the bytes of all inputs whose size is known.

    Yields:
        The index of each input that gets some of them, the input, and their offsets in it.
    """
    if not count:
        return
    step = max(1, -(-sum(source.bytes for source in inputs) // count))
    bytes_before = 0
    for document, source in enumerate(inputs):
        if offsets := range(-bytes_before % step, source.bytes, step):
            yield document, source, offsets
        bytes_before += source.bytes


def sampled_ranges(inputs: Sequence[Input], count: int, size: int, behind: int = 0) -> Iterator[tuple[bytes, int, int]]:
    """Yields what a sampler reads at ``count`` places, for :func:`expect_samples`.

    Args:
        size, behind: bytes after and before each place. Of a compressed file, all places are at its beginning.
    """
    for _, source, offsets in sampled_offsets(inputs, count):
        if source.packing or source.bytes < LOOK_BYTES:
            yield source.path, 0, max(LOOK_BYTES, len(offsets) * size)
        else:
            yield from [(source.path, at - behind, at + size) for at in offsets]


def open_places(inputs: Sequence[Input], count: int, size: int, encoding: str = "") -> Iterator[Place]:
    """Yields up to ``count`` places, each valid until the next one.

    A compressed file can only be read from its beginning, so its places are moved there, ``size`` bytes apart.
    """
    with expect_samples(sampled_ranges(inputs, count, size)):
        for document, source, offsets in sampled_offsets(inputs, count):
            if source.is_stream:
                continue
            with open_input(source.path) as fd, reading(source.path):
                head = _decompressed_head(source, fd, (len(offsets) + 1) * size, encoding)
                for at in offsets if head is None else range(0, len(head), size)[: len(offsets)]:
                    yield Place(document, at, source.bytes, fd if head is None else head)


def _decompressed_head(source: Input, fd: int, size: int, encoding: str) -> bytes | None:
    """Returns the first bytes of a compressed or recoded text; None for a plain file. Tasks report what is damaged."""
    try:
        if not source.packing and not source.raw and source.bytes < LOOK_BYTES:  # the planner has not looked at it
            source = source._replace(packing=packing_of(source.path, read_at(fd, HEAD_BYTES, 0)))
        if not source.packing:
            return None
        if large_window(source.packing):  # only a task checks that there is memory for it
            return b""
        head = memoryview(bytearray(size))
        filled = 0
        with open_text(source, encoding) as read:
            while filled < size and (count := read(head[filled:])):
                filled += count
    except StoreUnavailableError:
        raise
    except InputError:
        return b""
    return bytes(head[:filled])

"""Chooses the buckets of a distribution shuffle from a sample of the input.

The splitters follow from the input and the number of parts alone. So the boundaries of ordered part files do not depend
on workers or memory, and a resumed job finds the splitters of its first run. Whatever changes the sample must raise
``TEXT_REVISION`` in :mod:`mrcore.runtime.identity`.
"""

from __future__ import annotations

import itertools
import os
from bisect import bisect_left

from mrcore.base.config import KIB, MIB
from mrcore.base.tuples import NamedTuple
from mrcore.engine.shuffle.sampling import open_places, sample_keys
from mrcore.engine.spec import Buckets

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.shuffle.sampling import Place
    from mrcore.engine.spec import KeyExtraction
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.text.line_order import LineOrder

BUCKET_BYTES = 256 * KIB  # of input for each bucket, which is then sorted inside the L2 cache
# beyond so many, buckets of lines are so much larger: they need fewer entries
FEW_BUCKETS = 256
LINE_FACTOR = 4
BUCKETS_MAX = 4096  # a map task appends to all of them at once
OVERSAMPLING = 4  # sampled keys for each bucket
# each place is a seek
PLACES_MIN = 24
PLACES_MAX = 512
PLACE_EVERY = 2 * MIB
PLACES_OF_OBJECTS = 32  # each is a request
TOKEN_BYTES = 12  # about, with its separator
LINE_WINDOW = 2 * KIB  # read at a place first; quadrupled while it has no start of a line
WINDOWS_BYTES = 32 * MIB  # limits all windows together
KEY_MAX = 4 * KIB
SPLITTERS_BYTES = 512 * KIB  # of all splitters, which the spec of each map task holds
RUN_BYTES = 16 * MIB
RUNS_AIM = 256


class Layout(NamedTuple):
    """The partitions of a shuffle: ``parts`` by hash or by key range, each divided among ``tasks`` by key range."""

    parts: int
    by_hash: bool
    tasks: int


Sampled = tuple[bytes, int, int]  # key, document, offset


def buckets_of_words(inputs: Sequence[Input], keys: KeyExtraction, layout: Layout) -> Buckets:
    """Returns buckets with about equally many distinct keys."""
    total, wanted, places = _sizes(inputs, layout)
    if (layout.by_hash or layout.parts == 1) and any(source.copy for source in inputs):  # no part depends on the sample
        places = min(places, PLACES_OF_OBJECTS)
    size = max(256, OVERSAMPLING * TOKEN_BYTES * wanted // max(1, places))
    sample = [(key[:KEY_MAX], 0, 0) for key in sorted(sample_keys(inputs, keys, places, size))]
    return _buckets(sample, range(1, len(sample) + 1), min(wanted, len(sample) // OVERSAMPLING), layout, total)


def buckets_of_lines(inputs: Sequence[Input], order: LineOrder, layout: Layout, encoding: str = "") -> Buckets:
    """Returns buckets with about equally many bytes. Equal keys may span buckets, unless only one of them is kept."""
    from mrcore.kernels.shuffle.line_key import LineKeys

    total, wanted, places = _sizes(inputs, layout, LINE_FACTOR)
    key_of = LineKeys(order).full_key
    each = -(-OVERSAMPLING * wanted // max(1, places))
    weighted: list[tuple[Sampled, float]] = []
    for place in open_places(inputs, places, max(LINE_WINDOW, 128 * each), encoding):
        lines = _lines_at(place, order, each, WINDOWS_BYTES // places)
        size = sum([len(line) + 1 for _, line in lines])  # each place stands for the same number of bytes
        for offset, line in lines:
            position = (0, 0) if order.unique else (place.document, offset)
            weighted.append(((key_of(line)[:KEY_MAX], *position), (len(line) + 1) / size))
    weighted.sort()
    ranks = list(itertools.accumulate([weight for _, weight in weighted]))
    return _buckets([key for key, _ in weighted], ranks, min(wanted, len(weighted)), layout, total)


def buckets_of_hashes(text_bytes: int, task_count: int) -> Buckets:
    """Returns buckets for keys that are only counted. They need no sample, and are even for any input."""
    ranges = max(task_count, min(BUCKETS_MAX, text_bytes // BUCKET_BYTES))
    cuts = tuple([ranges * task // task_count for task in range(1, task_count)])
    return Buckets(1, (), (), cuts, max(RUN_BYTES, text_bytes // RUNS_AIM), ranges)


def _sizes(inputs: Sequence[Input], layout: Layout, factor: int = 1) -> tuple[int, int, int]:
    """Returns the bytes of the input, how many key ranges they call for, and at how many places to sample them."""
    total = sum(source.bytes for source in inputs)
    wanted = min(BUCKETS_MAX, total // BUCKET_BYTES, max(FEW_BUCKETS, total // BUCKET_BYTES // factor))
    wanted = wanted // layout.parts if layout.by_hash else max(wanted, layout.parts)
    places = min(PLACES_MAX, max(PLACES_MIN, total // PLACE_EVERY, 0 if layout.by_hash else 8 * layout.parts))
    return total, wanted, places if wanted > 1 and total else 0


def _lines_at(place: Place, order: LineOrder, most: int, window_max: int) -> list[tuple[int, bytes]]:
    """Returns offset and text of up to ``most`` lines from a place on. Only the first may be cut."""
    if size := order.record_size:
        skip = -place.offset % size
        text = place.read(skip + size * max(1, min(most, window_max // size))) if size <= window_max else b""
        return [(place.offset + at, text[at : at + size]) for at in range(skip, len(text) - size + 1, size)]
    terminator = bytes([order.terminator])
    window = max(LINE_WINDOW, 128 * most)
    while True:
        text = place.read(window)
        start = text.find(terminator) + 1 if place.offset else 0
        is_found = (start > 0 or not place.offset) and (terminator in text[start:] or len(text) - start >= KEY_MAX)
        if is_found or len(text) < window or 4 * window > window_max:
            break
        window *= 4
    if (place.offset and not start) or start == len(text):
        return []
    lines = text[start:].split(terminator, most)
    lines = lines[:-1] or lines
    offsets = itertools.accumulate([len(line) + 1 for line in lines[:-1]], initial=place.offset + start)
    return list(zip(offsets, lines, strict=True))


def _buckets(sample: Sequence[Sampled], ranks: Sequence[float], wanted: int, layout: Layout, total: int) -> Buckets:
    """Returns buckets whose splitters are quantiles of a sorted sample.

    Args:
        ranks: the weight of each key and those before it.
        wanted: about how many key ranges.
    """
    parts = 1 if layout.by_hash else layout.parts
    each = max(1, wanted // parts)  # ranges of a part
    while True:
        count = parts * each
        places = [bisect_left(ranks, ranks[-1] * at / count) for at in range(1, count)] if sample else []
        splitters = [_splitter(sample, min(at + 1, len(sample) - 1)) for at in places] or [(b"", 0, 0)] * (count - 1)
        if each == 1 or sum([len(key) for key, _, _ in splitters]) <= SPLITTERS_BYTES:
            break
        each //= 2
    tasks = min(layout.tasks, each)
    positions = tuple([(document, offset) for _, document, offset in splitters])
    return Buckets(
        layout.parts if layout.by_hash else 1,
        tuple([key for key, _, _ in splitters]),
        positions if any(map(any, positions)) else (),
        tuple([at // tasks * each + at % tasks * each // tasks for at in range(1, parts * tasks)]),
        max(RUN_BYTES, total // RUNS_AIM),
    )


def _splitter(sample: Sequence[Sampled], at: int) -> Sampled:
    """Returns a short splitter that is greater than the key before ``sample[at]``, and not greater than that."""
    key = sample[at][0]
    before = sample[at - 1][0] if at else b""
    if key == before:
        return sample[at]
    if len(key) <= 2 * TOKEN_BYTES or key[:8] != before[:8]:
        return key[: 2 * TOKEN_BYTES], 0, 0
    return key[: len(os.path.commonprefix([before, key])) + 1], 0, 0  # noqa: RUF071 - these are not paths

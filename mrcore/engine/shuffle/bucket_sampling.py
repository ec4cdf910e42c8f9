"""Chooses the buckets of a distribution shuffle from a sample of the input.

As in sample sort, keys are sampled at evenly spaced offsets and sorted, and their quantiles become the splitters.

The splitters depend only on the input and the number of parts. The boundaries of ordered part files are therefore
independent of workers and memory, and a resumed job computes the same splitters as its first run. Any change to the
sample must increment ``TEXT_REVISION`` in :mod:`mrcore.runtime.identity`. Where the splitters decide no such boundary
(``Layout.is_free``), they are chosen to balance the work of the reduce tasks instead of their keys.

An object in a store is sampled at the same offsets as a local file, so that the output is the same, even though each
offset costs a request.
"""

from __future__ import annotations

import itertools
import os
from bisect import bisect_left

from mrcore.base.config import KIB, MIB
from mrcore.base.tuples import NamedTuple
from mrcore.engine.shuffle.sampling import keys_in, open_places, sample_keys
from mrcore.engine.spec import Buckets

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.engine.shuffle.sampling import SamplePosition
    from mrcore.engine.spec import KeyExtraction
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.text.line_order import LineOrder

BUCKET_BYTES = 256 * KIB  # the target input bytes per bucket, so that a bucket is sorted within the L2 cache
# Above FEW_BUCKETS buckets, buckets of lines are up to LINE_FACTOR times larger, because they need fewer sort entries.
FEW_BUCKETS = 256
LINE_FACTOR = 4
BUCKETS_MAX = 4096  # limited because a map task appends to all buckets at once
OVERSAMPLING = 4  # sampled keys for each bucket
# The number of sampled offsets: one per PLACE_EVERY bytes of input, within these bounds. Each costs a seek.
PLACES_MIN = 24
PLACES_MAX = 512
PLACE_EVERY = 2 * MIB
PLACE_PRIMES = (53, 139, 263, 521)
PLACES_OF_OBJECTS = 32  # the maximum in an object store, where each sampled offset costs a request
TOKEN_BYTES = 12  # the approximate size of a token, including its separator
RECORD_WEIGHT = 32  # sorting a record costs about as much as this many more bytes of its key
LONG_KEY_FACTOR = 6
# The first bytes in UTF-8 of Greek, Cyrillic, Hebrew, Arabic, and the scripts of South and East Asia.
SCRIPT_LEADS = b"\xce\xcf\xd0\xd1\xd7\xd8\xd9\xe0\xe1\xe3\xe4\xe5\xe6\xe7\xe8\xe9\xea\xeb\xec\xed"
LINE_WINDOW = 2 * KIB  # the bytes first read at a sampled offset; quadrupled until they contain a line
WINDOWS_BYTES = 32 * MIB  # the limit on the total size of these windows
# Sampled keys are truncated to this size.
KEY_MAX = 4 * KIB
SPLITTERS_BYTES = 512 * KIB  # the limit on the total size of the splitters, which are sent in every map task's spec
# The target size of a map task's run is RUN_BYTES, or more if the job would have over RUNS_AIM runs.
RUN_BYTES = 16 * MIB
RUNS_AIM = 256


class Layout(NamedTuple):
    """The partitioning of a shuffle: ``parts`` hash or range partitions, each split by key range among ``tasks``.

    Attributes:
        is_free: the splitters decide no boundary of a part file, and need not be those of mrcore 0.12.0.
    """

    parts: int
    by_hash: bool
    tasks: int
    is_free: bool = False


Sampled = tuple[bytes, int, int]  # key, document, offset


def buckets_of_words(inputs: Sequence[Input], keys: KeyExtraction, layout: Layout) -> Buckets:
    """Returns range buckets that each hold about the same number of distinct keys, or of their bytes."""
    input_bytes, range_count, place_count = _plan_sample(inputs, layout)
    # Sample less from an object store, but only where the splitters do not decide the boundaries of part files.
    if (layout.by_hash or layout.parts == 1) and any(source.copy for source in inputs):
        place_count = min(place_count, PLACES_OF_OBJECTS)
    bytes_per_place = max(256, OVERSAMPLING * TOKEN_BYTES * range_count // max(1, place_count))
    if layout.is_free:
        is_from_starts = any(source.packing for source in inputs)
        if keys.tokenizer == "lines":  # a window must hold several, and its first is cut, so that it sorts elsewhere
            places = open_places(inputs, place_count, KIB, keys.recoding or "")
            sample = keys_in((place.read(KIB).split(b"\n", 1)[-1] for place in places), keys)
        else:
            sample = sample_keys(inputs, keys, place_count, bytes_per_place)
        return buckets_of_sample(sample, keys, layout, input_bytes, is_from_starts=is_from_starts)
    sample = sample_keys(inputs, keys, place_count, bytes_per_place)
    sampled = [(key[:KEY_MAX], 0, 0) for key in sorted(sample)]
    return _buckets(
        sampled, range(1, len(sample) + 1), min(range_count, len(sample) // OVERSAMPLING), layout, input_bytes
    )


def buckets_of_sample(
    sample: Iterable[bytes], extraction: KeyExtraction, layout: Layout, input_bytes: int, *, is_from_starts: bool
) -> Buckets:
    """Returns range buckets that each hold about the same bytes of the sampled distinct keys.

    Args:
        is_from_starts: the keys come only from the starts of files or row groups. Other languages may follow, so the
            scripts that the sample lacks get buckets too.
    """
    # Most short words of a sample recur and are combined, whereas long ones, as in Chinese text, remain distinct.
    factor_max = 1 if extraction.tokenizer == "lines" else LONG_KEY_FACTOR
    weights = {
        key[:KEY_MAX]: RECORD_WEIGHT + len(key) * min(factor_max, 1 + len(key) // RECORD_WEIGHT) for key in sample
    }
    range_count = min(count_ranges(input_bytes, layout), len(weights) // 2)
    if is_from_starts and range_count > 1:
        seen = {key[:1] for key in weights}
        unseen = [
            bytes([lead, byte]) for lead in SCRIPT_LEADS if bytes([lead]) not in seen for byte in range(128, 192, 4)
        ]
        weight = sum(weights.values()) // (2 * 16 * len(SCRIPT_LEADS))
        weights |= dict.fromkeys(unseen, weight)
        range_count += range_count // 2
    keys = sorted(weights)
    ranks = list(itertools.accumulate(map(weights.__getitem__, keys)))
    return _buckets([(key, 0, 0) for key in keys], ranks, range_count, layout, input_bytes)


def buckets_of_lines(inputs: Sequence[Input], order: LineOrder, layout: Layout, encoding: str = "") -> Buckets:
    """Returns range buckets that each hold about the same number of bytes of lines.

    Lines with equal keys may be split across buckets by their input position, unless the sort is unique.
    """
    from mrcore.kernels.shuffle.line_key import LineKeys

    input_bytes, range_count, place_count = _plan_sample(inputs, layout, LINE_FACTOR)
    key_of = LineKeys(order).full_key
    lines_per_place = -(-OVERSAMPLING * range_count // max(1, place_count))
    weighted: list[tuple[Sampled, float]] = []
    for place in open_places(inputs, place_count, max(LINE_WINDOW, 128 * lines_per_place), encoding):
        lines = _lines_at(place, order, lines_per_place, WINDOWS_BYTES // place_count)
        # Weights sum to 1 per offset, because each represents an equal share of the input.
        sampled_bytes = sum([len(line) + 1 for _, line in lines])
        for offset, line in lines:
            position = (0, 0) if order.unique else (place.document, offset)
            weighted.append(((key_of(line)[:KEY_MAX], *position), (len(line) + 1) / sampled_bytes))
    weighted.sort()
    ranks = list(itertools.accumulate([weight for _, weight in weighted]))
    return _buckets([key for key, _ in weighted], ranks, min(range_count, len(weighted)), layout, input_bytes)


def buckets_of_hashes(text_bytes: int, task_count: int) -> Buckets:
    """Returns hash buckets, for keys that are only counted. They need no sample, and are balanced for any input."""
    ranges = max(task_count, min(BUCKETS_MAX, text_bytes // BUCKET_BYTES))
    cuts = tuple([ranges * task // task_count for task in range(1, task_count)])
    return Buckets(1, (), (), cuts, max(RUN_BYTES, text_bytes // RUNS_AIM), ranges)


def _plan_sample(inputs: Sequence[Input], layout: Layout, factor: int = 1) -> tuple[int, int, int]:
    """Returns the input size in bytes, the number of key ranges, and the number of offsets to sample (possibly 0).

    Args:
        factor: how much larger buckets may be once there are more than ``FEW_BUCKETS``.
    """
    input_bytes = sum(source.bytes for source in inputs)
    range_count = count_ranges(input_bytes, layout, factor)
    place_count = min(
        PLACES_MAX, max(PLACES_MIN, input_bytes // PLACE_EVERY, 0 if layout.by_hash else 8 * layout.parts)
    )
    if layout.is_free and not any(source.copy for source in inputs):
        # With a prime number of offsets, files of similar size and structure are not all sampled at the same places.
        place_count = next((prime for prime in PLACE_PRIMES if prime >= 2 * place_count), PLACE_PRIMES[-1])
    return input_bytes, range_count, place_count if range_count > 1 and input_bytes else 0


def count_ranges(input_bytes: int, layout: Layout, factor: int = 1) -> int:
    """Returns the desired number of key ranges; see :func:`_plan_sample`."""
    range_count = min(BUCKETS_MAX, input_bytes // BUCKET_BYTES, max(FEW_BUCKETS, input_bytes // BUCKET_BYTES // factor))
    return range_count // layout.parts if layout.by_hash else max(range_count, layout.parts)


def _lines_at(place: SamplePosition, order: LineOrder, lines_max: int, window_max: int) -> list[tuple[int, bytes]]:
    """Returns the offset and text of up to ``lines_max`` lines that start after a sampled position.

    Only the first line may be truncated. The read window stops growing at ``window_max`` bytes.
    """
    if size := order.record_size:
        # Fixed-size records start at multiples of their size.
        skip = -place.offset % size
        text = place.read(skip + size * max(1, min(lines_max, window_max // size))) if size <= window_max else b""
        return [(place.offset + index, text[index : index + size]) for index in range(skip, len(text) - size + 1, size)]
    terminator = bytes([order.terminator])
    window = max(LINE_WINDOW, 128 * lines_max)
    # Widen the window until it holds a complete line, or enough of one for a key.
    while True:
        text = place.read(window)
        start = text.find(terminator) + 1 if place.offset else 0
        has_line = (start > 0 or not place.offset) and (terminator in text[start:] or len(text) - start >= KEY_MAX)
        if has_line or len(text) < window or 4 * window > window_max:
            break
        window *= 4
    if (place.offset and not start) or start == len(text):
        return []
    lines = text[start:].split(terminator, lines_max)
    # Drop the incomplete remainder, unless it is the only line.
    lines = lines[:-1] or lines
    offsets = itertools.accumulate([len(line) + 1 for line in lines[:-1]], initial=place.offset + start)
    return list(zip(offsets, lines, strict=True))


def _buckets(
    sample: Sequence[Sampled], ranks: Sequence[float], range_count: int, layout: Layout, input_bytes: int
) -> Buckets:
    """Returns buckets whose splitters are quantiles of a sorted sample.

    Args:
        ranks: the cumulative weight of the sample up to and including each key.
        range_count: the approximate number of key ranges.
    """
    parts = 1 if layout.by_hash else layout.parts
    ranges_per_part = max(1, range_count // parts)
    # Halve the number of ranges until the splitters fit into SPLITTERS_BYTES.
    while True:
        count = parts * ranges_per_part
        splitters: list[Sampled] = []
        if sample:
            for quantile in range(1, count):
                index = bisect_left(ranks, ranks[-1] * quantile / count)
                splitters.append(_splitter(sample, min(index + 1, len(sample) - 1)))
        else:
            splitters = [(b"", 0, 0)] * (count - 1)
        if ranges_per_part == 1 or sum([len(key) for key, _, _ in splitters]) <= SPLITTERS_BYTES:
            break
        ranges_per_part //= 2
    tasks = min(layout.tasks, ranges_per_part)
    positions = tuple([(document, offset) for _, document, offset in splitters])
    # Divide each part's ranges evenly among its reduce tasks. A cut is the first range of a task.
    cuts: list[int] = []
    for task in range(1, parts * tasks):
        part, task_in_part = divmod(task, tasks)
        cuts.append(part * ranges_per_part + task_in_part * ranges_per_part // tasks)
    return Buckets(
        layout.parts if layout.by_hash else 1,
        tuple([key for key, _, _ in splitters]),
        positions if any(map(any, positions)) else (),
        tuple(cuts),
        max(RUN_BYTES, input_bytes // RUNS_AIM),
    )


def _splitter(sample: Sequence[Sampled], index: int) -> Sampled:
    """Returns a short splitter that is greater than ``sample[index - 1]`` and at most ``sample[index]``.

    If their keys are equal, the splitter keeps the input position as a tie-breaker.
    """
    key = sample[index][0]
    previous_key = sample[index - 1][0] if index else b""
    if key == previous_key:
        return sample[index]
    if len(key) <= 2 * TOKEN_BYTES or key[:8] != previous_key[:8]:
        return key[: 2 * TOKEN_BYTES], 0, 0
    return key[: len(os.path.commonprefix([previous_key, key])) + 1], 0, 0  # noqa: RUF071 - these are not paths

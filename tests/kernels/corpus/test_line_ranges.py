"""The ranges of a batch select its kept lines from the input."""

import array
import random

import pytest

from mrcore.kernels.corpus.documents import BATCH, Documents
from mrcore.kernels.corpus.line_ranges import compact, kept_ranges

BASE = 5 << 32


@pytest.mark.parametrize("count", [0, 1, 2, 3, 100, BATCH])
@pytest.mark.parametrize("kept_share", [0, 0.5, 1])
def test_the_compacted_ranges_are_the_kept_lines(count, kept_share):
    chance = random.Random(count)
    lines = [b'{"text":"%d"}\n' % chance.randrange(1000) for _ in range(count)]
    text = b"".join([line + chance.choice([b"", b"", b" \r\n"]) for line in lines])
    batch = Documents(lambda size: memoryview(bytearray(size)), [b"id"], True, False, 0)
    batch.raw.reserve(len(text) + 1)
    batch.raw.view[: len(text)] = text
    batch.split(0, len(text), len(text), BASE)
    batch.reasons[:] = [None if chance.random() < kept_share else b"removed" for _ in lines]
    kept = [line for line, reason in zip(lines, batch.reasons, strict=True) if reason is None]
    offset, records, size, ranges = kept_ranges(batch)
    window = memoryview(bytearray(text[offset - BASE :]))
    assert compact(window, memoryview(ranges).cast("I")) == size
    assert (records, window[:size]) == (len(kept), b"".join(kept))


@pytest.mark.parametrize("bounds", [[0, 9], [3, 2], [2, 2], [0, 5, 4, 8], [8, 2**32 - 1]])
def test_invalid_ranges_are_refused(bounds):
    assert compact(memoryview(bytearray(8)), memoryview(array.array("I", bounds))) == -1

"""gzip output, against zlib."""

from __future__ import annotations

import gzip
import json
import random
import zlib

import pytest

from mrcore.formats.codecs.compression import block_bytes, compressed


def text_of(kind: str) -> bytes:
    dice = random.Random(1)
    if kind == "noise":
        return dice.randbytes(150_000)
    if kind == "counters":
        return b"".join(b"%d,name%d,%d\n" % (row, row, row % 7) for row in range(100_000, 108_000))
    letters = "αεινοστρκπμλ" if kind == "escapes" else "etaoinshrdlu"
    words = ["".join(dice.choices(letters, k=dice.randint(2, 9))) for _ in range(12 if kind == "few words" else 2000)]
    weights = [1 / rank for rank in range(1, len(words) + 1)]
    return json.dumps(" ".join(dice.choices(words, weights, k=20_000))).encode()


@pytest.mark.parametrize("kind", ["words", "few words", "escapes", "counters", "noise"])
def test_gzip_is_at_most_5_percent_larger_than_with_level_4_of_zlib(kind):
    text = text_of(kind)
    size = block_bytes("gzip")
    packed = b"".join(compressed([text], "gzip"))
    assert gzip.decompress(packed) == text
    assert packed == b"".join(compressed([text[:1001], text[1001:]], "gzip"))
    assert len(packed) <= 1.05 * sum(len(zlib.compress(text[at : at + size], 4)) for at in range(0, len(text), size))


def test_gzip_ends_with_the_block_that_bgzf_prescribes():
    assert b"".join(compressed([], "gzip")).hex() == "1f8b08040000000000ff0600424302001b0003000000000000000000"

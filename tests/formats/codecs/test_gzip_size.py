"""Repetitive records, on which libdeflate's fast levels lose the most against zlib."""

import json
import random
import zlib

import pytest

from mrcore.formats.codecs.compression import _bgzf_member


@pytest.mark.parametrize("values", [[True, False], [0, 1], ["ok", "failed", None]])
@pytest.mark.parametrize("key_count", [4, 9, 30])
def test_json_with_few_distinct_values_grows_by_at_most_five_percent(values, key_count):
    draw = random.Random(1)
    rows = [{f"key{number}": draw.choice(values) for number in range(key_count)} for _ in range(1500)]
    text = "\n".join(map(json.dumps, rows)).encode()[:0xFF00]
    assert len(_bgzf_member(text)) <= 1.05 * len(zlib.compress(text, 4, wbits=31))

"""An index finds an example wherever it stands in a text, and a damaged one is never followed outside its bytes."""

import random

import pytest
from corpus_reference import allocate, decoded, shuffled

from mrcore.errors import CorruptionError
from mrcore.kernels.base import cpu
from mrcore.kernels.corpus.contamination import Index, add_examples, write_index

EXAMPLES = [" ".join([f"w{length}x{at}" for at in range(length)]) for length in (8, 13, 20)]


def index_of(examples):
    data = bytearray()
    write_index(shuffled(lambda to: add_examples(decoded(examples), to, 0, 1, 13)), allocate, 0, 1 << 30, data.extend)
    return data


def found(data, texts):
    verdicts = shuffled(lambda to: Index(data, allocate).search(decoded(texts), to, 0))
    return [int.from_bytes(value[:8]) for _, value in verdicts]


@pytest.mark.parametrize("level", cpu.available())
def test_examples_are_found_across_the_ends_of_pieces(level):
    gaps = [("a " * 3000)[:size] + " " for size in (0, *range(3990, 4140))]
    with cpu.forced(level):
        data = index_of([" " * 4070 + example + " " * 5000 for example in EXAMPLES])
        assert found(data, [gap + example for gap in gaps for example in EXAMPLES]) == [0, 1, 2] * len(gaps)
        assert found(data, [gap + example[1:] for gap in gaps for example in EXAMPLES[:2]]) == []


def test_a_damaged_index_is_refused_or_read_safely():
    chance = random.Random(1)
    refused = 0
    for _ in range(300):
        data = index_of(EXAMPLES)
        data[chance.randrange(len(data))] = chance.randrange(256)
        try:
            assert len(found(data, EXAMPLES)) <= 3
        except CorruptionError:
            refused += 1
    assert refused > 30

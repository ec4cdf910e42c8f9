"""MinHash against its theory, on every CPU path. tests/fuzz/test_corpus_steps.py has the later steps of dedup."""

import random
import statistics

import pytest
from corpus_reference import PIECES, bands, signatures, words

from mrcore.kernels.base import cpu


@pytest.mark.parametrize("level", cpu.available())
def test_a_signature_depends_on_the_words_alone(level):
    chance = random.Random(2)
    texts = ["a " + "".join(chance.choices(PIECES, k=size)) for size in (*range(40), 900, 3000)]
    texts += ["." * gap + "long" * 3000 + " end" for gap in (0, 1, 4090, 9000)] + ["a " * 9000]
    with cpu.forced("scalar"):
        wanted = signatures([" ".join(words(text)) for text in texts])
    with cpu.forced(level):
        assert signatures(texts) == wanted
    assert len(set(wanted)) == len({tuple(words(text)) for text in texts})


@pytest.mark.parametrize("similarity", [0.5, 0.7, 0.8])
def test_bands_follow_their_curve(similarity):
    own = round(100 * (1 - similarity))
    pairs = []
    for seed in range(50):
        runs = [[f"w{first + at}" for at in range(204)] for first in range(5000 * seed, 5000 * seed + 5000, 250)]
        pairs += zip(
            *[signatures([" ".join(run[part]) for run in runs], seed) for part in (slice(own, None), slice(-own))],
            strict=True,
        )
    shares = [sum(map(int.__eq__, *pair)) / 112 for pair in pairs]
    assert statistics.fmean(shares) == pytest.approx(similarity, abs=0.005)
    assert statistics.variance(shares) == pytest.approx(similarity * (1 - similarity) / 112, rel=0.15)
    found = statistics.fmean([bool({*bands(one)} & {*bands(other)}) for one, other in pairs])
    chance = 1 - (1 - similarity**8) ** 14
    assert found == pytest.approx(chance, abs=3 * (chance * (1 - chance) / len(pairs)) ** 0.5)


def test_texts_of_one_shingle_share_no_band():
    assert len({band for one in signatures([f"w{number}" for number in range(3000)]) for band in bands(one)}) == 42_000

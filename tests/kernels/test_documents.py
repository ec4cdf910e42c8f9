"""The parser of documents against Python's, and MinHash against its theory, on every CPU path."""

import json
import random
import re
import statistics

import pytest
from corpus_reference import bands, batch_of, signatures, words

from mrcore.kernels import cpu

PIECES = ["a", "Zz9", " ", "\n", '"', "\\", "é", "Я", "я", "中", "か", "ก", "—", "\U0001f600", "\0", "K", "x" * 61]


@pytest.fixture(params=cpu.available())
def level(request):
    with cpu.forced(request.param):
        yield


def parsed(line, name=b"text"):
    batch = batch_of(line + b"\n", (b"id", name))
    return None if batch.parse(1) or not batch.count else bytes(batch.texts.view[: batch.offsets[1]]).decode()


def test_damaged_lines_are_judged_as_by_python(level):
    chance, verdicts = random.Random(1), set()
    for _ in range(3000):
        text = "".join(chance.choices(PIECES, k=chance.randrange(30)))
        line = bytearray(json.dumps({"": [1.5, {"": None}], "text": text}, ensure_ascii=chance.random() < 0.5).encode())
        at = chance.randrange(len(line))
        line[at : at + chance.randrange(3)] = chance.choices(
            b'{}[],:" 1' + b"\\\t\x80\xed\xf4d" * (at > 33), k=chance.randrange(2)
        )
        try:
            wanted = re.sub("[\ud800-\udfff]", "\ufffd", json.loads(line.decode())["text"])
        except (ValueError, KeyError, TypeError):
            wanted = None
        assert parsed(line) == wanted, line
        verdicts.add(wanted is None)
    assert verdicts == {True, False}


def test_long_texts_are_checked_for_utf8(level):
    for lead in 0x80, 0xC1, 0xC2, 0xE0, 0xED, 0xEF, 0xF0, 0xF4, 0xF5:
        for some in [bytes([lead, second]) + b"\x80" * more for second in b"a\x8f\x90\x9f\xa0" for more in range(3)]:
            for text in some + b"x" * 99, b"x" * 50 + some + b"x" * 50, b"x" * 99 + some:
                assert (parsed(b'{"text":"%b"}' % text) is None) == ("\ufffd" in text.decode(errors="replace"))


@pytest.mark.parametrize(("line", "name", "text"), [
    (rb'{"t\u0065xt": "a", "m": {"text": "b"}, "l": [{"text": "c"}]}', b"text", "a"),
    (rb'{"text": "a", "m": {"text": "b"}, "mm": {"text": 1}}', b"m.text", "b"),
    (rb'{"m.text": "\ud800 \udc00\ud83d\ude00"}', b"m.text", "\ufffd \ufffd\U0001f600"),
    (rb'{"text": "a", "text": "b"}', b"text", None),
    (b'{"text": "a", "deep": ' + b"[" * 100_000, b"text", None),
], ids=range(5))  # fmt: skip
def test_fields(line, name, text):
    assert parsed(line, name) == text


def test_a_signature_depends_on_the_words_alone(level):
    chance = random.Random(2)
    texts = ["a " + "".join(chance.choices(PIECES, k=size)) for size in (*range(40), 900, 3000)]
    texts += ["." * gap + "long" * 3000 + " end" for gap in (0, 1, 4090, 9000)] + ["a " * 9000]
    with cpu.forced("scalar"):
        wanted = signatures([" ".join(words(text)) for text in texts])
    assert signatures(texts) == wanted
    assert len(set(wanted)) == len({tuple(words(text)) for text in texts})


@pytest.mark.parametrize("similarity", [0.5, 0.7, 0.8])
def test_bands_follow_their_curve(similarity):
    own, pairs = round(100 * (1 - similarity)), []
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

"""The quality kernel against plain Python, on every CPU path."""

import random
import unicodedata
from array import array
from functools import cache
from math import inf, nextafter

import pytest
import quality_reference as reference
from quality_reference import dirty_memory, pack, unpack

from mrcore.kernels.base import cpu
from mrcore.kernels.corpus.quality import STATISTICS, QualityJudge

ALL = [(name, 0, inf) for name in STATISTICS]
C4 = {"max_word_length": 30, "punctuation": 1, "min_words": 3, "javascript": 1, "policy": 1}
KEEP = dict.fromkeys(C4, 0)
LINE_RULES = [KEEP, C4, *({**KEEP, name: C4[name]} for name in C4)]
STOP_WORDS = ["the", "of", "я", "\0", "y" * 130]


@pytest.fixture(autouse=True, params=cpu.available())
def path(request):
    with cpu.forced(request.param):
        yield


def kernel(rules=ALL, line_rules=KEEP, punctuation=False, scratch=dirty_memory):
    return QualityJudge(rules, line_rules, [word.encode() for word in STOP_WORDS], punctuation, scratch)


def rows(table):
    values = iter(table)
    return [{name: next(values) for name in STATISTICS} for _ in range(len(table) // len(STATISTICS))]


@cache
def expected(text, punctuation, /, **line_rules):
    split = reference.split_punctuation if punctuation else str.split
    statistics, left = reference.line_statistics(text, split, **line_rules)
    return reference.gopher_statistics(text, split, STOP_WORDS) | statistics, left


def check(texts, line_rules, punctuation):
    _, _, table, new = kernel(ALL, line_rules, punctuation).judge(*pack(texts), True)
    left = unpack(*new) if new else texts
    assert (new is None) == (left == texts)
    for text, *found in zip(texts, rows(table), left, strict=True):
        assert tuple(found) == expected(text, punctuation, **line_rules), ascii(text)


@pytest.mark.parametrize("punctuation", [False, True])
def test_statistics_and_rewritten_texts_match_the_reference(punctuation):
    rng = random.Random(punctuation)
    for line_rules in LINE_RULES:
        check([reference.random_text(rng) for _ in range(60)], line_rules, punctuation)


@pytest.mark.parametrize("punctuation", [False, True])
def test_statistics_are_correct_at_any_lane_offset_and_text_boundary(punctuation):
    text = "it\u2019s a.b\u3000—— 𐐀.... \r\n\u2003• x…\u2028--7 lorem ipsum"
    check(["a" * shift + text for shift in range(130)], KEEP, punctuation)
    check([part for cut in range(len(text)) for part in (text[:cut], text[cut:])], KEEP, punctuation)
    check([unit * count for unit in ("a", ".", "#", "\n", "a\n") for count in (1, 63, 64, 65)], C4, punctuation)
    check([], C4, punctuation)


def test_white_space_and_letters_are_those_of_python():
    characters = [one for one in map(chr, range(0x11000)) if unicodedata.category(one)[0] in "LPZ" or one < "\xff"]
    rules = [("words", 0, inf), ("alphabetic_words", 0, inf)]
    table = kernel(rules).judge(*pack(f"1{one}1" for one in characters), True)[2]
    assert list(table) == [value for one in characters for value in (1 + one.isspace(), one.isalpha())]


def test_shortcuts_never_change_a_verdict():
    rng = random.Random(3)
    for _ in range(600):
        text = reference.random_text(rng)
        setting = (rng.choice(LINE_RULES), rng.random() < 0.5)
        _, _, table, new = kernel(ALL, *setting).judge(*pack([text]), True)
        exact = [pair for pair in zip(STATISTICS, table, strict=True) if rng.random() < 0.6]
        rules = [(name, rng.choice([0, 0, value]), rng.choice([value, 2 * value, inf])) for name, value in exact]
        failed, _, _, quick = kernel(rules, *setting).judge(*pack([text]), False)
        assert (failed[0], quick and unpack(*quick)) == (-1, new and unpack(*new))
        for at, (name, value) in enumerate(exact):
            tight = rng.choice([(name, 0, nextafter(value, -inf)), (name, nextafter(value, inf), inf)])
            chain = [*rules[:at], tight, (STATISTICS[-1], inf, inf)]
            failed, values, _, quick = kernel(chain, *setting).judge(*pack([text]), rng.random() < 0.1)
            assert (failed[0], values[0], quick) == (at, value, None)


def test_a_million_equal_words_get_more_memory_in_the_middle_of_a_batch():
    sizes = []
    texts = ["Menu\nThis one stays.", "word " * 1_000_000, "So does this.\nEnd"]
    judge = kernel(ALL, C4, scratch=lambda size: sizes.append(size) or dirty_memory(size))
    _, _, table, new = judge.judge(*pack(texts), True)
    assert unpack(*new) == ["This one stays.", "", "So does this.\n"]
    assert rows(table)[1]["top_2gram"] == 9 * 999_999 / 5_000_000
    assert rows(table)[1]["repeated_10grams"] == 4 * 999_990 / 5_000_000
    assert len(sizes) == 2 and sizes[1] < 40_000_000


def test_wrong_arguments_are_refused():
    for offsets in [], [-1, 2], [0, 5], [3, 2], [0, 999, 4], [0, -(2**63), 4]:
        with pytest.raises(ValueError, match=r"padding|ascend"):
            kernel().judge(bytes(132), memoryview(array("q", offsets)), False)
    for scratch in (lambda size: dirty_memory(size - 1)), (lambda size: dirty_memory(size + 1)[1:]):
        with pytest.raises(ValueError, match="scratch"):
            kernel(scratch=scratch).judge(*pack(["a"]), False)
    with pytest.raises(ValueError, match="out of order"):
        kernel(ALL[::-1])

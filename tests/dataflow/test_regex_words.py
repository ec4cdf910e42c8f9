"""Words by an expression are what re.findall finds in a line, in every verb, by native code and by functions."""

import collections
import itertools
import re

import pytest
from each import thinned

import mrcore as mr

TEXT = b"<b>x</b> <i>y</i>\nkey=1 key=2 key=\n<b>\xff</b>\n\n<i>last</i>"
PATTERNS = ["<(\\w+)>", "key=(\\d)?", "<\\w+>", "key=(\\d)", "(?:<(?:b|i)>)", "(?=(<b>))", "(?i)KEY", "x*"]


def found(pattern, lower=False):
    """The words of each line, the plain way."""
    lines = (TEXT.lower() if lower else TEXT).split(b"\n")
    return [[word for word in re.findall(pattern.encode(), line) if word] for line in lines]


@pytest.fixture
def words(tmp_path):
    """A function that gives the words of the text by a pattern."""
    path = tmp_path / "in"
    path.write_bytes(TEXT)
    return lambda pattern, lower=False: mr.read_text(path).words(tokenizer=f"regex:{pattern}", lower=lower)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("pattern", "lower"), thinned(PATTERNS, [False, True], rest="slow"))
def test_counts_distinct_index_and_functions_see_what_findall_finds(words, pattern, lower):
    lines = found(pattern, lower)
    counted = collections.Counter(word for line in lines for word in line)
    here = mr.Inline()
    assert words(pattern, lower).count().collect(here) == sorted(counted.items())
    assert words(pattern, lower).top(1).collect(here) == sorted(counted.items(), key=lambda p: (-p[1], p[0]))[:1]
    assert words(pattern, lower).distinct().size(here) == len(counted)
    assert words(pattern, lower).distinct(approx=True).size(here) == len(counted)
    assert [word for word, _ in words(pattern, lower).index().collect(here)] == sorted(counted)
    assert words(pattern, lower).collect(here) == [word for line in lines for word in line]


@pytest.mark.parametrize("pattern", PATTERNS)
def test_ngrams_are_of_what_findall_finds_in_a_line(words, pattern):
    pairs = collections.Counter(b" ".join(two) for line in found(pattern) for two in itertools.pairwise(line))
    assert words(pattern).ngrams(2).count().collect(mr.Inline()) == sorted(pairs.items())


def test_several_groups_are_refused_before_anything_is_read(tmp_path):
    with pytest.raises(mr.UsageError, match=r"2 groups.*\(\?:\.\.\.\)"):
        mr.read_text(tmp_path / "nowhere").words(tokenizer="regex:(a)(b)")


@pytest.mark.parametrize("tokenizer", ["lines", "nope", b"ascii", None, "regex:("])
def test_an_invalid_tokenizer_is_refused_at_the_call(tmp_path, tokenizer):
    with pytest.raises(mr.UsageError):
        mr.read_text(tmp_path).words(tokenizer=tokenizer)


@pytest.mark.parametrize("n", [0, 65, "2", 1.0, None, True])
def test_invalid_ngram_sizes_are_refused_at_the_call(tmp_path, n):
    with pytest.raises(mr.UsageError, match="n-grams out of range"):
        mr.read_text(tmp_path).ngrams(n)

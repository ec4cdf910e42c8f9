"""The matcher against Python's ``re``, for the patterns that it accepts in that dialect."""

from __future__ import annotations

import random
import re

import pytest
from regex_cases import random_pattern, random_texts, use_library

from mrcore.engine.regex.search import Search, matcher_of
from mrcore.engine.regex.syntax import python_pattern
from mrcore.kernels.base import cpu


def spans_by_re(pattern: re.Pattern[str], text: str, groups: list[int]) -> list[list[slice | None]]:
    found = pattern.search(text)
    if found is None:
        return []
    spans = [found.span(group) for group in groups]
    return [[slice(*[len(text[:at].encode()) for at in span]) if span[0] >= 0 else None for span in spans]]


@pytest.mark.parametrize("library", ["RE2", "re", "backtracking"])
@pytest.mark.parametrize("count", [300, pytest.param(10_000, marks=pytest.mark.soak)])
def test_accepted_patterns_mean_what_they_do_in_re(monkeypatch: pytest.MonkeyPatch, library: str, count: int) -> None:
    use_library(monkeypatch, library)
    rng = random.Random(count)
    accepted = 0
    matches = 0
    for _ in range(count):
        text = random_pattern(rng, is_python=True)
        if python_pattern(text) is None:
            continue
        pattern = re.compile(text)
        groups = [group for group in range(pattern.groups + 1) if rng.random() < 0.8]
        matcher = matcher_of(text, groups, is_python=True)
        accepted = accepted + 1
        for value in random_texts(rng, 20):
            expected = spans_by_re(pattern, value, groups)
            assert matcher.spans(value.encode()) == expected, (text, value, groups)
            matches += len(expected)
    assert accepted > count // 2 and matches > 3 * count


@pytest.mark.parametrize("level", cpu.available())
def test_texts_spanning_several_vectors_match_as_in_re(level: str) -> None:
    rng = random.Random(6)
    patterns = [r"(\w+) (\d+)", r'"([^"]*)"', r"\b(b\S*)$", r"^(\S+) (.*?)1 ", r"(é+|K)\s", r"a b(\w*)", "([\0~\x7f]+)"]
    texts = ["".join(random_texts(rng, rng.randrange(30))) + rng.choice("\0~\x7f") for _ in range(150)]
    texts += [text.encode("ascii", "ignore").decode() * 2 for text in texts] + ["a" * size + " 1" for size in range(70)]
    with cpu.forced(level):
        for pattern in patterns:
            matcher = matcher_of(pattern, [0, 1], -1, is_python=True)
            for text in texts:
                data = text.encode()
                expected = [[found[0], found[1]] for found in re.finditer(pattern, text)]
                assert [[data[span].decode() for span in spans] for spans in matcher.spans(data)] == expected


@pytest.mark.parametrize(
    "pattern",
    [
        r"a{,2}b",
        r"a{",
        r"a{}",
        r"a{1,2",
        r"a{ 1}",
        r"a{,}b",
        "(?x) a \\  b # comment\n +",
        r"(?x)[ #]a",
        r"[]]",
        r"[^]]+",
        r"[\]a]+",
        r"\N{DIGIT ONE}",
        r"(?i)(?s)A.",
        r"(?P<é>a)}",
        r"\-\é",
        r"[\b]",
        r"a$\n",
        r"\U0001F600",
        r"(?a)\bb",
    ],
)
def test_rare_regex_syntax_matches_as_in_re(pattern: str) -> None:
    matcher = matcher_of(pattern, [0], is_python=True)
    for text in ("aaab", "a{ 1}a{}a{1,2", "a bb #a", "]]1\b", "a\n", "a}-é\U0001f600", "éb"):
        assert matcher.spans(text.encode()) == spans_by_re(re.compile(pattern), text, [0])


@pytest.mark.parametrize(
    "pattern",
    [
        r"(?=a)",
        r"(?<!a)b",
        r"(a)\1",
        r"(?P<a>a)(?P=a)",
        r"(a)?(?(1)b|c)",
        r"(?>a)",
        r"a++",
        r"a{1,2}+",
        r"(a*)*",
        r"(a|)+",
        r"\B",
        r"(?a:\W)",
        r"(?#c)a",
        r"\012",
        "(" * 60 + ")" * 60,
        "(?x)a#\\\nb",
    ],
)
def test_other_patterns_are_left_to_re(pattern: str) -> None:
    assert re.compile(pattern) and python_pattern(pattern) is None


def test_backtracking_is_never_exponential() -> None:
    assert matcher_of("(a|aa)+b$", [1]).spans(b"a" * 200 + b"bb") == []
    assert matcher_of("a*a*a*a*a*a*a*a*a*a*a*a*b$", [0]).spans(b"a" * 200 + b"bb") == [[slice(201, 202)]]


def test_a_shape_is_matched_once(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []
    by_re = Search.by_re
    monkeypatch.setattr(Search, "by_re", lambda self, data, start: asked.append(data) or by_re(self, data, start))
    matcher = matcher_of(r"(\d+) ms", [1])
    for number in range(1, 2000, 7):
        assert matcher.spans(f"é took {number} ms.".encode()) == [[slice(8, 8 + len(str(number)))]]
    assert len(asked) == 1


def test_matching_is_correct_when_the_shape_cache_overflows() -> None:
    rng = random.Random(1)
    text = " ".join([f"{rng.getrandbits(60):060b}" for _ in range(25_000)])
    expected = [[slice(*found.span())] for found in re.finditer("0{12}1", text)]
    assert matcher_of("0{12}[1]", [0], -1).spans(text.encode()) == expected
    assert matcher_of("(?:0{12}[1])|[2]", [0], 70).spans(text.encode()) == expected[:70]


@pytest.mark.parametrize("library", ["RE2", "re", "backtracking"])
@pytest.mark.parametrize("edge", ["", r"\b"])
def test_a_pattern_may_have_more_classes_than_ascii_has_symbols(
    monkeypatch: pytest.MonkeyPatch, library: str, edge: str
) -> None:
    use_library(monkeypatch, library)
    words = [chr(0x400 + at // 2) * 2 if at % 2 else chr(0x5000 + at) for at in range(260)]
    pattern = f"{edge}(?:{'|'.join(words)}){edge}"
    text = "".join([word + " x"[at % 3 == 0] for at, word in enumerate(words)])
    data = text.encode()
    assert [data[span].decode() for (span,) in matcher_of(pattern, [0], -1).spans(data)] == re.findall(pattern, text)


def test_a_pattern_beyond_the_limits_of_re2_still_matches() -> None:
    assert matcher_of("(?:ab){1500}", [0]).spans(b"b" + b"ab" * 1600) == [[slice(1, 3001)]]


def test_a_pattern_beyond_the_limits_of_re2_finds_all_matches() -> None:
    for groups in ([0], [0, 1]):
        assert len(matcher_of("(ab){1500}", groups, -1).spans(b"ab" * 3100)) == 2


def test_bytes_that_are_no_characters_stay_inside_the_text() -> None:
    rng = random.Random(2)
    matcher = matcher_of(r"\b\W+|é.", [0], -1)
    for _ in range(300):
        data = bytes(rng.choices(b"a \x80\xa9\xc3\xe4\xf0\xf4\xff", k=rng.randrange(8)))
        assert all(0 <= span.start < span.stop <= len(data) for (span,) in matcher.spans(data))

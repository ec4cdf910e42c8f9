"""The native tokenizers against ``re`` and ``str.lower`` alone, with random patterns and texts, on every CPU path."""

import random
import re

import pytest
from regex_cases import CHARACTERS, random_pattern

from mrcore.engine.regex import tokens
from mrcore.engine.regex.tokens import TokenFinder
from mrcore.kernels.base import cpu
from mrcore.kernels.expr.pattern_tokens import MEMBER, RunFinder
from mrcore.kernels.text.unicode import FOLD_DOTTED_I, UnicodeExpander, fold, is_token

# Sigmas, letters whose lower case has another length, case-ignorable ones, and some that share a slot of the cache.
ODD_CHARACTERS = (
    "\u03a3\u03a3\u03c2\u0391\u0130\u0131\u023a\u1e9e\u2126\u01c5\u24b6'\u2019\u02b0\u0345\0\r\U00010400\u0400AZ@["
)
INVALID = [b"\x80", b"\xff", b"\xc3", b"\xc1\xa1", b"\xe0\x83\xa9", b"\xe4\xb8", b"\xed\xb2\x80", b"\xf4\x90\x80\x80"]
PIECES = [*(character.encode() for character in CHARACTERS + ODD_CHARACTERS), *INVALID]
CLASSES = [r"\w", r"\w", r"\S", r"\W", r"\d", ".", "[a-z']", "[a-z]", "[A-Z]", r"[^\W\d_]"]
CLASSES += ["[^,]", "[\\w\u2019]", r"[\x80-\xff]", "[a\u03c3]"]


def expected_tokens(compiled, text, lower, mark_lines):
    lines = []
    for line in text.split(b"\n"):
        if isinstance(compiled.pattern, bytes):
            words = compiled.findall(line.lower() if lower else line)
        else:
            decoded = line.decode(errors="surrogateescape")
            if lower == FOLD_DOTTED_I:
                decoded = decoded.replace("\u0130", "i")
            matches = compiled.findall(decoded.lower() if lower else decoded)
            words = [match.encode(errors="surrogateescape") for match in matches]
        lines.append(b"".join(word + b"\n" for word in words if word))
    return (b"\n" if mark_lines else b"").join(lines)


def random_text(rng, repeats):
    lines = []
    for _ in range(rng.randrange(12)):
        pieces = rng.sample(PIECES, rng.choice((2, 4, 8, 30)))
        lines.append(b"".join(rng.choice(pieces) * rng.choice(repeats) for _ in range(rng.randrange(9))))
    return b"\n".join(lines)


def random_run(rng):
    """A pattern of one class. Some of them only look like runs."""
    members = rng.choice(CLASSES)
    counts = ["+", "+", "+", "*", "", "?", "{2,}", "{3,5}", "{61,}", "+?"]
    run = rng.choice(["", "", members]) + members + rng.choice(counts)
    forms = ["{}", "{}", "({})", r"\b{}\b", r"\b({})\b", r"(?:\b{}\b)", r"\b{}", "{}()", "{}$"]
    return rng.choice(["", "", "", "(?i)", "(?a)", "(?s)"]) + rng.choice(forms).format(run)


def random_cases(seed, count):
    """Yields a compiled pattern, ``lower``, ``mark_lines`` and some texts."""
    rng = random.Random(seed)
    for _ in range(count):
        is_run = rng.random() < 0.4
        pattern = random_run(rng) if is_run else random_pattern(rng, is_python=True)
        matches_str = rng.random() < 0.6 or r"\u" in pattern
        compiled = re.compile(pattern if matches_str else pattern.encode())
        if compiled.groups <= 1:
            texts = [random_text(rng, (1, 1, 1, 2, 5, 33, 70) if is_run else (1, 1, 1, 2)) for _ in range(5)]
            if not is_run:  # on long lines, ``re`` would take exponential time for some of these patterns
                size = 6 if re.search(r"\)[*+{]", pattern) else 24
                texts = [b"\n".join(line[:size] for line in text.split(b"\n")) for text in texts]
            yield compiled, rng.randrange(3 if matches_str else 2), rng.random() < 0.5, texts


def check(compiled, lower, mark_lines, texts):
    finder = TokenFinder(compiled, lower, mark_lines)
    for text in texts:
        expected = expected_tokens(compiled, text, lower, mark_lines)
        for path in cpu.available():
            with cpu.forced(path):
                assert finder.find(text) == expected, (compiled, lower, mark_lines, text, path)


@pytest.mark.parametrize("count", [250, pytest.param(2000, marks=pytest.mark.slow)])
def test_random_patterns_give_the_tokens_of_re(count):
    for case in random_cases(count, count):
        check(*case)


@pytest.mark.parametrize("pattern", [r"\w+", r"\b\w\w+\b", r"\S+"])
def test_unusual_characters_are_tokenized_correctly_at_lane_boundaries(pattern):
    texts = [b"A" * size + piece + tail for size in (0, *range(56, 66)) for piece in PIECES for tail in (b"", b"b c")]
    check(re.compile(pattern), FOLD_DOTTED_I, True, texts)


@pytest.mark.parametrize(
    "pattern", ["|a", "a*?", "(a??)b?", r"\b|\w", "(?:(a)b|a)+", "(?i)\U00010400|x", "\xe9+", "\xe9", "ab"]
)
def test_literals_empty_matches_and_quirks_give_the_tokens_of_re(pattern):
    for compiled in re.compile(pattern), re.compile(pattern.encode()):
        check(compiled, False, False, ["aab aba \xe9\xe9 \U00010400\U00010428".encode()])


def test_a_line_on_which_the_backtracker_gives_up_goes_to_re():
    check(re.compile("(?:ab|c)+"), True, True, [b"AB c\nc " + b"Ab" * 2000 + b"\nc"])


@pytest.mark.parametrize("pattern", [r"\w+", "[a-z']+", r"(?u)\b\w\w+\b", r"\b([a-z]{3,15})\b", r"[^\W\d_]{2,}", ".*"])
def test_usual_patterns_take_the_vector_kernel(pattern, monkeypatch):
    monkeypatch.delattr(tokens, "MatchFinder")
    monkeypatch.delattr(tokens, "find_with_re")
    check(re.compile(pattern), True, False, [b" ".join(PIECES)])


@pytest.mark.parametrize("pattern", [r"\w+(?:'\w+)?", r"#(\w+)", r"\w+|[^\w\s]", "\\b[\\w\u2019]+\\b", rb"[A-Z][a-z]+"])
def test_other_patterns_take_the_backtracker(pattern, monkeypatch):
    monkeypatch.delattr(tokens, "find_with_re")
    check(re.compile(pattern), False, False, [b"It's #one", "it\u2019s \u2019two\u2019".encode()])


def test_an_interrupt_while_a_character_is_classified_passes_through():
    def classify(character):
        if not character.isascii():
            raise KeyboardInterrupt
        return MEMBER

    with pytest.raises(KeyboardInterrupt):
        RunFinder(classify, False, False, True).find("caf\xe9".encode())


@pytest.mark.slow
@pytest.mark.exhaustive
def test_every_character_is_lowered_as_this_python_does():
    characters = [chr(point) for point in range(0x20000) if not 0xD800 <= point <= 0xDFFF]
    assert all(2 * len(character.lower().encode()) <= 3 * len(character.encode()) for character in characters)
    text = "".join(f"{character}\u03a3 a{character}\u03a3 a\u03a3{character} " for character in characters)
    check(re.compile(".+"), True, False, [text.encode()])


@pytest.mark.parametrize("path", cpu.available())
@pytest.mark.parametrize("lower", [False, True, FOLD_DOTTED_I])
def test_random_texts_give_the_unicode_tokens(path, lower):
    def spaced(character):
        if not is_token(ord(character)):
            return character if character == "\n" else " "
        if character == "\u0130" and lower == FOLD_DOTTED_I:
            return "i"
        return chr(fold(ord(character))) if lower else character

    rng = random.Random(lower)
    for mark_lines in [False, True] * 30:
        text = random_text(rng, (1, 1, 1, 2, 5, 33))
        words = "".join(map(spaced, text.decode(errors="replace"))).encode()
        out = bytearray(2 * len(text) + rng.randrange(100))
        with cpu.forced(path):
            consumed, written = UnicodeExpander(lower, mark_lines).expand(text, 0, len(text), True, out)
        assert (consumed, out[:written]) == (len(text), expected_tokens(re.compile(rb"\S+"), words, False, mark_lines))

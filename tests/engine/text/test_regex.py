"""Tokens by an expression: what re finds in each line, however the text arrives and however small the room is."""

import os
import re

import pytest
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.engine.text.regex import RegexExpander, compile_tokens
from mrcore.errors import UsageError

PATTERNS = ["[a-z]+", "a*", r"\w+", "", ".", "^a|b$", r"\ba", "(?<=a)b", "(?=b)", "(a)(?:b)?", "(a)?b",
            "(?:(b)|a)+", "(?P<x>a|b)B?", "(?=(a))", "()a", "(a*)", "(?i)A", r"\s",
            r"[^\n]+", "é", r"\xe9", r"(?m)^.", r"\A.|.\Z", "a|ab", "(?s).*", r"\0"]  # fmt: skip
TEXT = b"ab aB b\nb a\n\n\xc3\xa9 \xe9 \xff\0a\r\nabab\nlast ab"


def tokens_of(text, pattern, lower=False):
    """What is found, line by line, the plain way."""
    find = re.compile(os.fsencode(pattern)).findall
    return [[token for token in find(line) if token] for line in (text.lower() if lower else text).split(b"\n")]


def expand(expander, pieces, room):
    """Everything that is written, for text in pieces and a buffer of so many bytes."""
    out = bytearray(room)
    written = b""
    text = b""
    for index, piece in enumerate(pieces):
        text += piece
        at = 0
        final = index == len(pieces) - 1
        while True:
            at, size = expander.expand(text, at, len(text), final, out)
            written += out[:size]
            if not size and not expander.want:
                break
            if expander.want:
                assert expander.want > len(out)
                out = bytearray(expander.want)
        text = text[at:]
        if final:
            assert text == b""
        else:
            assert b"\n" not in text, "every whole line was taken"
    return written


def written_for(lines, mark):
    """What the expander writes for the tokens of each line."""
    return (b"\n" if mark else b"").join(b"".join(token + b"\n" for token in tokens) for tokens in lines)


@each("mark", [False, True])
@each("lower", [False, True])
@each("pattern", PATTERNS)
def test_the_expander_writes_the_matches_of_re_for_each_line(pattern, lower, mark):
    expected = written_for(tokens_of(TEXT, pattern, lower), mark)
    for room in (1, 2, 64, 4096):
        assert expand(RegexExpander(pattern, lower, mark), [TEXT], room) == expected


@each("pattern", PATTERNS)
@each("cut", range(len(TEXT)))
def test_the_answer_does_not_depend_on_where_the_text_is_cut(pattern, cut):
    expected = written_for(tokens_of(TEXT, pattern), True)
    assert expand(RegexExpander(pattern, False, True), [TEXT[:cut], TEXT[cut:]], 16) == expected


@given(
    text=st.lists(st.sampled_from([b"a", b"b", b"\n", b" ", b"\xc3\xa9", b"A", b"\r", b"\0"])).map(b"".join),
    pattern=st.sampled_from(PATTERNS),
    lower=st.booleans(),
    mark=st.booleans(),
    room=st.integers(1, 9),
    cut=st.integers(0, 30),
)
def test_arbitrary_text_in_any_pieces_gives_the_matches_of_re(text, pattern, lower, mark, room, cut):
    expected = written_for(tokens_of(text, pattern, lower), mark)
    assert expand(RegexExpander(pattern, lower, mark), [text[:cut], text[cut:]], room) == expected


def test_lines_longer_than_a_chunk_are_tokenized():
    text = b"x " * 100_000 + b"\n" + b"y " * 3 + b"\n" + b"z" * 200_000
    expected = written_for(tokens_of(text, "[a-z]+"), False)
    assert expand(RegexExpander("[a-z]+", False, False), [text], 4096) == expected
    assert expand(RegexExpander("[a-z]+", False, False), [text[:99_999], text[99_999:]], 4096) == expected


def test_empty_text_has_no_tokens():
    assert expand(RegexExpander(".", False, True), [b""], 10) == b""


@each(
    "pattern", ["(", "[", "a{2,1}", "*", r"\x", "(?u)a", "(?P<a>)(?P<a>)", "(?<=a*)b", "a{1,99999999999}", "(" * 3000]
)
def test_an_invalid_pattern_is_refused_and_quoted(pattern):
    with pytest.raises(UsageError, match="not a regular expression") as error:
        compile_tokens(pattern)
    assert str(error.value).count("\n") == 0
    assert "see Python's re module" in str(error.value)


@each("pattern", ["(a)(b)", "((a)b)", "(?P<x>a)|(?P<y>b)", "(a)?(?=(b))"])
def test_several_groups_are_refused_with_the_way_to_write_them(pattern):
    with pytest.raises(UsageError, match=r"2 groups.*use \(\?:\.\.\.\)"):
        compile_tokens(pattern)

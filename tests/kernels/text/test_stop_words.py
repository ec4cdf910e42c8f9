"""The expander that drops stop words, against a model, for any windows and any room."""

import random
import re

import pytest

from mrcore.kernels.text.stop_words import StopExpander

PATTERNS = {"whitespace": rb"\S+", "ascii": rb"\w+"}
WORDS = [
    b"a",
    b"A",
    b"the",
    b"The",
    b"a\0",
    b"eight888",
    b"eight8889",
    b"eight888x",
    b"x" * 16,
    b"x" * 17,
    b"\xc3\x89",
    b"y" * 5000,
    b"y" * 4999 + b"z",
    b"a-b",
]


def expanded(expander, text, window, room):
    made = b""
    at = 0
    stop = 0
    out = bytearray(room)
    while at < len(text):
        stop = min(len(text), stop + window)
        while True:
            at, written = expander.expand(text, at, stop, stop == len(text), out)
            made += out[:written]
            if not written and not expander.want:
                break
            if not written:
                assert expander.want > len(out)
                out = bytearray(expander.want)
    return made


@pytest.mark.parametrize("tokenizer", PATTERNS)
@pytest.mark.parametrize("lower", [False, True])
@pytest.mark.parametrize("marks", [False, True])
def test_tokens_that_are_no_stop_words_come_out_by_line(tokenizer, lower, marks):
    rng = random.Random(1)
    for _ in range(40):
        stop = set(rng.sample(WORDS, rng.randrange(8)))
        size = rng.randrange(60)
        text = b"".join(rng.choice(WORDS) + rng.choice([b" ", b"\n", b" \n\n", b"\t"]) for _ in range(size))
        text = text[: rng.choice([len(text), len(text) - 1, 4096, 8192])]
        window = rng.choice([97, 900, 1 << 20])
        room = rng.choice([0, 40, 1 << 16])
        made = expanded(StopExpander(tokenizer, stop, lower, marks), text, window, room)
        lines = (text.lower() if lower else text).split(b"\n")
        kept = [[word for word in re.findall(PATTERNS[tokenizer], line) if word not in stop] for line in lines]
        wanted = [line for line in kept if line]
        if marks:
            assert [line.split() for line in made.split(b"\n\n") if line.strip()] == wanted
        else:
            assert made == b"".join(word + b"\n" for line in wanted for word in line)


@pytest.mark.parametrize("room", [0, 21, 1000])
def test_the_lines_tokenizer_keeps_empty_lines(room):
    assert expanded(StopExpander("lines", [b"a", b""]), b"a\n\nb c\n\n\na\nd", 3, room) == b"\nb c\n\n\nd\n"


def test_a_long_list_with_duplicates_drops_exactly_its_words():
    words = [b"common prefix %d" % number for number in range(20_000)]
    made = expanded(StopExpander("lines", words[::2] * 2), b"\n".join(words), 1 << 20, 1 << 16)
    assert made.splitlines() == words[1::2]


def test_wrong_arguments_are_refused():
    with pytest.raises(ValueError, match="not in"):
        StopExpander("unicode", [])
    with pytest.raises(IndexError):
        StopExpander("ascii", []).expand(b"a", 0, 2, True, bytearray(40))

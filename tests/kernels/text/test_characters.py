"""Lines are wrapped for RE2 as a plain reference wraps them, and unwrapped again."""

import array
import itertools
import random

import pytest

from mrcore.kernels.text.characters import class_bits, unwrap, wrap

PIECES = [*map(str.encode, "aM7_ -é€ж汉😀\U00010428"), b"\xff", b"\xc3", b"\xe2\x82", b"\xed\xa0\x80", b"\xc0\x80"]


def wrapped(character):
    if "\udc80" <= character <= "\udcff":
        return "\n\n\n"
    if character.isalnum():
        return character if character.isascii() else f"_{character}_"
    return "_\n_" if character == "_" else f"\n{character}\n"


def joined(lines):
    offsets = array.array("q", itertools.accumulate(map(len, lines), initial=0))
    return memoryview(b"".join(lines)), memoryview(offsets)


def test_random_lines_agree_with_the_reference():
    draw = random.Random(1)
    lines = [b"".join(draw.choices(PIECES, k=draw.randrange(6))) for _ in range(2000)]
    texts = [line.decode(errors="surrogateescape") for line in lines]
    with_underscore = bytearray(class_bits(b"alnum"))
    with_underscore[ord("_") // 8] |= 1 << ord("_") % 8
    result = wrap(*joined(lines), bytes(with_underscore))
    assert result == joined(["".join(map(wrapped, text)).encode() for text in texts])
    assert unwrap(*result) == joined([text.encode(errors="replace").replace(b"?", b"_") for text in texts])


def test_a_mark_becomes_a_line_feed():
    assert unwrap(*joined([b"M\nM\n_\xc3\xa9_\nM\n"])) == joined(["M\né\n".encode()])


@pytest.mark.parametrize("offsets", [[], [-1, 1], [0, 3], [0, 2, 1]])
def test_offsets_that_do_not_fit_are_refused(offsets):
    with pytest.raises(ValueError, match="offsets"):
        unwrap(memoryview(b"ab"), memoryview(array.array("q", offsets)))

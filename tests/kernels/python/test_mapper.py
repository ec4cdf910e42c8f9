"""The mapper machine: which programs it accepts, and its operations against CPython's."""

import itertools
import math
import random
import sys

import pytest
from translated_mappers import compared

from mrcore.kernels.python.mapper import Machine

END = ("END", 0, 0, 0, 0)


@pytest.mark.parametrize(
    ("instructions", "values"),
    [
        ([], [None]),
        ([END], []),
        ([END], [None] * 4097),
        ([("MOVE", 0, 0, 0, 0)], [None]),
        ([("CALL", 0, 0, 0, 0), END], [None]),
        *[([("MOVE", *operands), END], [None]) for operands in sorted(set(itertools.permutations((1, 0, 0, 0))))],
        ([("MOVE", 0, -1, 0, 0), END], [None]),
        ([("MOVE", 0, 1 << 16, 0, 0), END], [None]),
        ([("JUMP", 0, 0, 0, 0), END], [None]),
        ([("NEXT", 2, 0, 0, 0), END], [None]),
        *[([END], [value]) for value in (2**63, math.nan, "\ud800", {1: 1}, frozenset([()]), (frozenset(),))],
    ],
)
def test_an_invalid_program_is_refused(instructions, values):
    Machine([END], [None], 0)
    with pytest.raises((ValueError, OverflowError)):
        Machine(instructions, values, 0)


@pytest.mark.exhaustive
def test_each_character_has_the_case_and_the_white_space_of_this_python():
    def measured(line):
        return line[1:2], (line.lower(), len(line.split()), line[1:-1].strip())

    letters = [chr(point) for point in range(sys.maxunicode + 1) if point != 10 and not 0xD800 <= point < 0xE000]
    special = {letter for letter in letters if letter.isspace() or letter.lower() != letter}
    plain = "".join(letter for letter in letters if letter not in special)
    lines = [*sorted(special), *(plain[at : at + 100] for at in range(0, len(plain), 100))]
    outcome, fallbacks = compared([("map", measured)], "".join(f"a{line}z\n" for line in lines).encode(), "utf-8")
    assert (outcome.pairs, fallbacks) == (len(lines), 0)


def test_a_long_text_with_unusual_cases_is_lowered_as_a_whole():
    draw = random.Random(1)
    pieces = ["\u03a3", "\u0391\u03a3", "\u0130", "\u212a", "\u023a", " ", " ", "'", ".", "\u0301", "A", "x" * 60]
    lines = ["".join(draw.choices(pieces, k=draw.randrange(80))) for _ in range(300)]
    assert compared([("map", lambda line: (0, line.lower()))], "\n".join(lines).encode(), "utf-8")[1] == 0


@pytest.mark.parametrize("descending", [(), (True,)])
def test_none_is_a_key_in_place_of_any_type(descending):
    def keys(line):
        key = (line, (1, 0.5)) if line != "inner" else (None, (None, 0.5))
        yield (line, None) if line == "tuple" else None if line == "whole" else key, 1

    text = b"a\ninner\ntuple\nwhole\nb"
    outcome, fallbacks = compared([("flat_map", keys)], text, "utf-8", descending=descending)
    assert fallbacks == len(outcome.errors) == len(descending)


@pytest.mark.parametrize("encoding", [None, "utf-8"])
@pytest.mark.parametrize("separator", [" ", "\x1c", "\xa0", "\u3000", "::"])
def test_separators_are_found_at_each_offset_of_a_lane(separator, encoding):
    wanted = separator if encoding else separator.encode()

    def fields(line):
        for word in line.split():
            yield line, word
        for field in line.split(wanted, 2):
            yield line, (field, wanted in field, field.strip(wanted))

    lines = ["x" * size + separator * count + end for size in range(140) for count in range(4) for end in ("", ":y")]
    outcome, fallbacks = compared([("flat_map", fields)], "\n".join(lines).encode(), encoding)
    assert (outcome.records, fallbacks) == (len(lines), 0)


@pytest.mark.parametrize(
    "calculate",
    [
        lambda pair: (0, pair[0] + pair[1]),
        lambda pair: (0, pair[0] - pair[1]),
        lambda pair: (0, pair[0] * pair[1]),
        lambda pair: (0, pair[0] / pair[1]),
        lambda pair: (0, pair[0] // pair[1]),
        lambda pair: (0, pair[0] % pair[1]),
        lambda pair: (0, pair[0] ** (pair[1] % 70 - 3)),
        lambda pair: (0, (pair[0] == pair[1], pair[0] < pair[1], pair[0] >= pair[1])),
        lambda pair: (0, (-pair[0], int(pair[0]), pair[0] in {0, 3.0, 0.1, 9007199254740993})),
    ],
)
def test_arithmetic_has_the_results_and_errors_of_cpython(calculate):
    def parsed(line):
        left, right = line.split()
        if b"." not in line:
            return int(left), int(right)
        if b"." not in left:
            return int(left), float(right)
        return float(left), float(right)

    draw = random.Random(1)
    edges = [0, 1, 2, 3, 66, 3037000500, 2**53, 2**53 + 1, 2**63 - 1, 2**63, 0.0, 0.1, 1.0, 1.5e308, "5.0e-324", "inf"]
    signed = [f"{sign}{edge}" for edge in edges for sign in ("", "-")]
    lines = [f"{left} {right}" for left in signed for right in signed]
    lines += [f"{draw.uniform(-1, 1) * 2 ** draw.randrange(54)} {draw.randint(-99, 99) / 10}" for _ in range(3000)]
    draw.shuffle(lines)
    outcome, fallbacks = compared([("map", parsed), ("map", calculate)], "\n".join(lines).encode())
    assert outcome.records - fallbacks > 400

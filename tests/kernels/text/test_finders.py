"""Each finder against a plain search, on every CPU path and at sizes around the vector width."""

import random

import pytest

from mrcore.kernels.base import cpu
from mrcore.kernels.text.finders import Dfa, DfaFinder, LiteralFinder, SequenceFinder, TrieFinder
from mrcore.kernels.text.line_search import LineSearch

ALL = (1 << 256) - 1
LF = 1 << 10
SIZES = [1, 2, 7, 8, 9, 15, 16, 17, 30, 31, 32, 33, 34, 35, 36, 63, 64, 65, 66, 67, 68, 200, 700]
each_path = pytest.mark.parametrize("path", cpu.available())


def set_of(members):
    return sum(1 << byte for byte in set(members))


def reference(sequences, text):
    """Returns the number of lines with a match, and the leftmost longest matches that are not empty."""
    count = 0
    out = b""
    for line in text.removesuffix(b"\n").split(b"\n"):
        padded = b"\n" + line + b"\n"
        lengths = [
            [
                len(sets) - 2
                for sets in sequences
                if start + len(sets) <= len(padded)
                and all(members >> byte & 1 for members, byte in zip(sets, padded[start:], strict=False))
            ]
            for start in range(len(line) + 1)
        ]
        count += any(lengths)
        start = 0
        while start < len(line):
            length = max(lengths[start], default=0)
            out += line[start : start + length] + b"\n" if length else b""
            start += length or 1
    return count, out


def found(finder, text):
    search = LineSearch(1000, is_bare=True)
    assert search.find(finder, text, 0, len(text), 1000) == len(text)
    return search.count, search.write_matches(finder, text)


def random_text(rng, size):
    return bytes(rng.choices(rng.choice([b"ab", b"aaab\n", b"aaaabbbA \xe9\0\n", b"a" * 60 + b"b\n"]), k=size))


@each_path
def test_the_literal_finder_agrees_with_the_reference(path):
    rng = random.Random(1)
    with cpu.forced(path):
        for size in SIZES * 3:
            literal = bytes(rng.choices(b"aaab", k=rng.choice([1, 2, 3, 5, 32, 33])))
            text = random_text(rng, size)
            assert found(LiteralFinder(literal), text) == reference([(ALL, *[1 << b for b in literal], ALL)], text)


@each_path
def test_the_sequence_finder_agrees_with_the_reference_for_any_probes(path):
    rng = random.Random(2)
    inside = [*map(set_of, [b"a", b"a", b"b", b"ab", b"aA", b"\xe9 ", b"\0"]), ALL & ~LF, ALL & ~LF & ~set_of(b"b")]
    around = [ALL, ALL, LF, ALL & ~set_of(b"ab"), set_of(b"a")]
    with cpu.forced(path):
        for size in SIZES * 5:
            lengths = rng.choices(rng.choice([[0, 1, 2], [2, 3, 5], [9, 12]]), k=rng.choice([1, 1, 2, 9, 64]))
            sequences = [(rng.choice(around), *rng.choices(inside, k=n), rng.choice(around)) for n in lengths]
            text = random_text(rng, min(size, 4000 // len(lengths)))
            finder = SequenceFinder(sequences)
            finder.tune(rng.choice([b"", text, b"z" * 9000]))
            assert found(finder, text) == reference(sequences, text)


@each_path
@pytest.mark.parametrize("length", [127, 128, 129])
def test_a_sequence_of_the_maximum_length_is_matched_exactly(path, length):
    with cpu.forced(path):
        finder = SequenceFinder([(LF, *[set_of(b"a")] * 128, LF)])
    assert found(finder, (b"a" * length + b"\n") * 3)[0] == (3 if length == 128 else 0)


def test_a_trie_of_overlapping_literals_agrees_with_the_reference():
    rng = random.Random(3)
    around = [ALL, ALL, LF, ALL & ~set_of(b"ab")]
    for size in SIZES * 6:
        lengths = rng.choices(rng.choice([[0, 1, 2], [2, 3, 5], [4, 7], [8, 9, 12]]), k=rng.choice([0, 1, 3, 20]))
        literals = [bytes(rng.choices(b"aaaaabbA ", k=length)) for length in lengths]
        before, after = rng.choices(around, k=2)
        ignores_case = rng.random() < 0.5
        sets = {byte: set_of(bytes([byte]) + bytes([byte]).swapcase() * ignores_case) for byte in b"abA "}
        text = random_text(rng, min(size, 200))
        finder = TrieFinder(b"".join(literal + b"\n" for literal in literals), before, after, ignores_case)
        assert found(finder, text) == reference([(before, *map(sets.get, one), after) for one in literals], text)


def test_the_dfa_finder_matches_runs_of_a_letter_with_handwritten_tables():
    classes = [LF, set_of(b"a"), ALL & ~LF & ~set_of(b"a")]
    dead = [(0, False)] * 3
    anywhere = Dfa(classes, [1] * 3, [dead, [(0, False), (2, False), (1, False)], [(0, True), (2, True), (1, True)]])
    anchored = Dfa(classes, [1] * 3, [dead, [(0, False), (2, False), (0, False)], [(0, True), (2, True), (0, True)]])
    assert found(DfaFinder(anywhere, anywhere, anchored), b"aaba\n\nb\nbaaa") == (2, b"aa\na\naaa\n")
    with pytest.raises(ValueError, match="only selects lines"):
        found(DfaFinder(anywhere), b"a")


@pytest.mark.parametrize(
    "make",
    [
        lambda: LiteralFinder(b""),
        lambda: LiteralFinder(b"a\nb"),
        lambda: SequenceFinder([]),
        lambda: SequenceFinder([(ALL, ALL)] * 65),
        lambda: SequenceFinder([(ALL, ALL, ALL)]),
        lambda: SequenceFinder([(1,) * 131]),
        lambda: TrieFinder(b"a\nb", ALL, ALL, False),
        lambda: Dfa([LF, ALL], [0, 0], [[(0, False)] * 2]),
        lambda: Dfa([LF, ALL & ~LF], [0, 0], [[(0, False), (1, False)]]),
        lambda: Dfa([LF, ALL & ~LF], [1, 1], [[(0, False)] * 2, [(1, False)] * 2]),
    ],
)
def test_arguments_that_lead_outside_a_table_or_a_line_are_refused(make):
    with pytest.raises(ValueError):
        make()

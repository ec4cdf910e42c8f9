"""Listing, gathering and writing lines, against plain Python."""

import array
import itertools
import mmap
import random
import re
import struct

import pytest

from mrcore.kernels.base.fault import TruncatedError
from mrcore.kernels.text.finders import LiteralFinder
from mrcore.kernels.text.line_search import PLAIN, TERMINATED, WRAPPED, LineSearch, copy_of, next_line


def lines_of(records):
    """Returns the number, the text and the selection of each line."""
    lines = []
    while records:
        first, size = struct.unpack_from("<QQ", records)
        is_selected, size = divmod(size, 1 << 63)
        texts = records[16 : 16 + size].split(b"\n")[:-1]
        lines += [(number, text, bool(is_selected)) for number, text in enumerate(texts, first)]
        records = records[16 + size :]
    return lines


def listed(text, finder=None, **layout):
    search = LineSearch(1000, **layout)
    search.find(finder, text, 0, len(text), 1000)
    return search


def test_records_have_the_selected_lines_and_all_that_may_be_context():
    rng = random.Random(1)
    for size in [*range(1, 40), 239, 240, 241, 242, 481, 900] * 4:
        text = bytes(rng.choices(rng.choice([b"\n", b"ab\n\n", b"abbbbbb\n\n\n"]), k=size))
        lines = text.removesuffix(b"\n").split(b"\n")
        before, after = rng.choices([0, 1, 3], k=2)
        is_inverted = rng.random() < 0.5
        selected = [number for number, line in enumerate(lines) if (b"a" in line) != is_inverted]
        search = listed(
            text, LiteralFinder(b"a"), is_inverted=is_inverted, is_numbered=True, before=before, after=after
        )
        assert search.count_lines(text) == len(lines)
        assert lines_of(search.write_lines(text)) == [
            (number, line, number in selected)
            for number, line in enumerate(lines)
            if any(-before <= number - other <= after for other in (-1, *selected, len(lines)))
        ]


def test_a_search_stops_when_its_list_of_lines_is_full():
    search = LineSearch(3, is_bare=True)
    text = b"skipped\na\nb\na\na\nb\na"
    assert search.find(LiteralFinder(b"a"), text, 8, len(text), 1000) == 16
    assert search.find(LiteralFinder(b"a"), text, 8, len(text), 2) == 14
    assert (search.count_lines(text), search.write_lines(text)) == (3, b"a\na\n")
    assert search.find(None, text, 16, len(text), 2) == len(text)


@pytest.mark.parametrize(
    ("form", "expected"),
    [
        (PLAIN, [b"a b", b"", b"\xe9_"]),
        (TERMINATED, [b"a b\n", b"\n", b"\xe9_\n"]),
        (WRAPPED, [b"a\n \nb", b"", b"\n\xe9\n_"]),
    ],
)
def test_selected_lines_are_gathered_in_each_form(form, expected):
    data, offsets = listed(b"a b\n\n\xe9_").gather(b"a b\n\n\xe9_", form)
    assert [bytes(data[start:stop]) for start, stop in itertools.pairwise(offsets)] == expected


def test_every_byte_is_wrapped_unless_it_is_a_word_character():
    text = bytes(range(256)).replace(b"\n", b"")
    assert listed(text).gather(text, WRAPPED)[0] == re.sub(rb"\W", rb"\n\g<0>\n", text)


def test_a_bit_mask_selects_lines_or_groups_of_lines():
    text = b"".join(b"%d\n" % number for number in range(20))
    search = listed(text, is_bare=True)
    search.keep(bytes([0b1010010]), 3)
    assert search.write_lines(text).split() == b"3 4 5 12 13 14 18 19".split()
    search.keep(bytes([0b10000001]))
    assert search.write_lines(text).split() == [b"3", b"19"]
    search.narrow(LiteralFinder(b"9"), text)
    assert search.write_lines(text) == b"19\n"
    with pytest.raises(ValueError, match="bits"):
        search.keep(b"")


@pytest.mark.parametrize(("form", "marked"), [(PLAIN, b"\nM \n\nb\n-"), (WRAPPED, b"\nM\nM\n \n\nM\n\nM\nb\nM\n\n-\n")])
def test_marked_matches_are_written_one_per_line(form, marked):
    search = listed(b"M b-", is_bare=True)
    assert search.write_marked(b"M b-", form, marked, array.array("q", [0, len(marked)])) == b"M \nb\n"
    with pytest.raises(ValueError, match="offsets"):
        search.write_marked(b"M b-", form, marked, array.array("q", [0, len(marked) + 1]))


def test_ranges_are_checked():
    assert (next_line(b"ab\ncd", 1, 5), next_line(b"ab\ncd", 3, 5), copy_of(b"abc", 1, 3)) == (3, 5, b"bc")
    for call in lambda: next_line(b"a", 1, 1), lambda: copy_of(b"a", 0, 2), lambda: listed(b"ab").write_lines(b"a"):
        with pytest.raises(IndexError):
            call()


def test_a_mapped_file_that_has_become_shorter_is_an_error(tmp_path):
    (path := tmp_path / "text").write_bytes(b"a\n" * 100_000)
    with path.open("r+b") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        file.truncate(0)
        for call in listed, lambda data: next_line(data, 0, 9), lambda data: copy_of(data, 0, 9):
            with pytest.raises(TruncatedError):
                call(data)

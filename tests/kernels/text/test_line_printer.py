"""The printer of grep's records. ``tests/e2e/test_grep_against_gnu.py`` has all combinations of its options."""

import struct

import pytest

from mrcore.kernels.text.line_printer import OUTPUT_BYTES, LinePrinter


def record(line, text, is_selected=True):
    return struct.pack("<QQ", line, len(text) | is_selected << 63) + text


def printed(printer, *arguments):
    printer.feed(*arguments)
    return b"".join(iter(printer.read, b""))


def test_lines_have_their_name_and_number_up_to_the_limit():
    printer = LinePrinter(shows_numbers=True)
    printer.begin_file(b"f", 3)
    assert printed(printer, record(0, b"a\n\n") + record(7, b"b\nc\n"), 10**17 - 2) == (
        b"f:%d:a\nf:%d:\nf:%d:b\n" % (10**17 - 1, 10**17, 10**17 + 6)
    )


def test_the_matches_of_a_line_count_once():
    printer = LinePrinter(shows_numbers=True, has_matches=True)
    printer.begin_file(None, 2)
    assert printed(printer, record(0, b"") + record(4, b"a\nb\n") + record(5, b"c\n"), 0) == b"5:a\n5:b\n"


def test_context_in_earlier_records_is_printed_when_they_are_passed_again():
    printer = LinePrinter(shows_numbers=True, has_context=True, before=2, after=1)
    printer.begin_file(None, 9)
    first = record(0, b"a\n") + record(1, b"b\nc\nd\ne\n", False)
    second = record(0, b"f\n", False) + record(1, b"g\n")
    assert printed(printer, first, 0) == b"1:a\n2-b\n"
    assert printer.feed(second, 5) == 6
    assert printed(printer, first, 0, 6) + printed(printer, second, 5) == b"--\n5-e\n6-f\n7:g\n"
    assert printer.context_stop == 8


@pytest.mark.parametrize("size", [OUTPUT_BYTES + change for change in (-40, -28, -27, -26, -25, -1, 0, 1)])
def test_lines_around_the_buffer_size_are_printed_whole(size):
    printer = LinePrinter(shows_numbers=True)
    printer.begin_file(None, 9)
    line = b"x" * (size - 1) + b"\n"
    assert printed(printer, record(0, line * 2 + b"y\n"), 0) == b"1:%s2:%s3:y\n" % (line, line)


@pytest.mark.parametrize("records", [b"short", record(0, b"a\n")[:-1], record(0, b"a")])
def test_damaged_records_are_an_error(records):
    printer = LinePrinter()
    printer.begin_file(None, 9)
    with pytest.raises(ValueError, match="corrupt"):
        printed(printer, records, 0)

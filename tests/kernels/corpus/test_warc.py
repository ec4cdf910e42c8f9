"""The parser of WARC headers against a plain reference, and against warcio."""

import io
import random
import re

import pytest

from mrcore.kernels.corpus.warc import INCOMPLETE, parse_header

NO_VERSION = 2
BAD_LINE = 3
BAD_LENGTH = 4
NO_TYPE = 5
BLANKS = b" \t\r"
REPORTED = (b"WARC-Type", b"WARC-Record-ID", b"WARC-Target-URI", b"WARC-Date", b"WARC-Segment-Number")
OTHERS = (b"Content-Type", b"WARC-Typ", b"WARC-Types", b"X-Content-Length", b"WARC-Refers-To-Date")
VALUES = (b"conversion", b"<urn:uuid:1>", b"https://example.org:80/a b", "caf\u00e9".encode(), b"a:b:", b"7")


def reference(record):
    if not b"WARC/".startswith(record[:5].upper()):
        return NO_VERSION
    *lines, _ = record.split(b"\n")
    if lines and not re.fullmatch(rb"(?i)WARC/\d+\.\d+", lines[0].rstrip(BLANKS)):
        return NO_VERSION
    fields = {}
    pieces = []  # of the last value
    for number, line in enumerate(lines[1:], 1):
        if not line.strip(BLANKS):
            names = [b"content-length", *map(bytes.lower, REPORTED)]
            length, kind, *values = [b" ".join(filter(None, fields.get(name, []))) for name in names]
            if not re.fullmatch(rb"\d{1,18}", length):
                return BAD_LENGTH
            size = len(b"\n".join(lines[: number + 1])) + 1
            return (size, int(length), kind.lower(), *values) if kind else NO_TYPE
        if line[0] in BLANKS:
            pieces.append(line.strip(BLANKS))
            continue
        pieces = []
        if b":" in line:
            name, value = (part.strip(BLANKS) for part in line.split(b":", 1))
            if name.lower() == b"content-length" and name.lower() in fields:
                return BAD_LENGTH
            pieces.append(value)
            fields.setdefault(name.lower(), pieces)
        elif b"WARC/" in line.upper():
            return BAD_LINE
    return INCOMPLETE


def sound_header(chance):
    """Values are folded with one space, because warcio keeps the blanks as they are."""
    names = [REPORTED[0], *chance.choices(REPORTED + OTHERS, k=chance.randrange(8))]
    fields = [(name, chance.choice(VALUES)) for name in names]
    fields.append((b"Content-Length", b"%d" % chance.randrange(10 ** chance.randint(1, 18))))
    chance.shuffle(fields)
    lines = [chance.choice([b"WARC/1.0", b"WARC/1.1", b"WARC/0.18", b"warc/1.0"])]
    for name, value in fields:
        spelling = chance.choice([name, name.lower(), name.upper(), name.swapcase()])
        lines.append(spelling + chance.choice([b":", b": ", b":\t ", b" : "]) + value + chance.choice([b"", b" \t"]))
        if name != b"Content-Length" and chance.random() < 0.3:
            lines.append(chance.choice([b" more", b" warc-type: other", b"no colon", b"X:WARC/1.0"]))
    return b"".join(line + chance.choice([b"\r\n", b"\n"]) for line in [*lines, b""])


def header_with(*lines, version=b"WARC/1.0"):
    return b"\r\n".join([version, *lines, b"", b""])


def test_a_header_gives_its_fields_and_ignores_the_content():
    header = header_with(
        b"WARC-Type: conversion",
        b"WARC-Target-URI: https://example.org/",
        b"WARC-Date: 2024-01-02T03:04:05Z",
        b"WARC-Record-ID: <urn:uuid:1>",
        b"Content-Length: 18",
    )
    fields = (b"conversion", b"<urn:uuid:1>", b"https://example.org/", b"2024-01-02T03:04:05Z", b"")
    assert parse_header(memoryview(header + b"Content-Length: 1\n\r\n\r\n")) == (len(header), 18, *fields)


def test_folded_values_are_joined_and_the_type_is_in_lower_case():
    header = header_with(b"WARC-Type:", b"\tResponse", b"WARC-Date: a ", b" \t b", b"Content-Length:", b" 7")
    assert parse_header(header) == (len(header), 7, b"response", b"", b"", b"a b", b"")


def test_sound_headers_are_read_as_by_the_reference_and_each_truncation_is_incomplete():
    chance = random.Random(1)
    for _ in range(300):
        header = sound_header(chance)
        parsed = parse_header(header + b"text\r\n\r\n")
        assert parsed == reference(header), header
        assert parsed[0] == len(header)
        assert {parse_header(memoryview(header)[:size]) for size in range(len(header))} == {INCOMPLETE}, header


def test_sound_headers_are_read_as_by_warcio():
    loader = pytest.importorskip("warcio.recordloader").ArcWarcRecordLoader()
    chance = random.Random(2)
    for _ in range(1000):
        header = sound_header(chance)
        stream = io.BytesIO(header + b"text\r\n\r\n")
        fields = loader.warc_parser.parse(stream)
        values = [fields.get_header(name.decode(), "").encode() for name in REPORTED]
        assert parse_header(header) == (stream.tell(), int(fields["Content-Length"]), *values), header


def test_damaged_headers_are_judged_as_by_the_reference():
    chance = random.Random(3)
    faults = set()
    for _ in range(20_000):
        header = bytearray(sound_header(chance))
        for _ in range(chance.randint(1, 3)):
            at = chance.randrange(len(header))
            header[at : at + chance.randrange(3)] = chance.choices(b"\r\n\t :-.09aW\0\xff", k=chance.randrange(3))
        wanted = reference(bytes(header))
        assert parse_header(header) == wanted, header
        faults.add(wanted if isinstance(wanted, int) else None)
    assert faults == {None, INCOMPLETE, NO_VERSION, BAD_LINE, BAD_LENGTH, NO_TYPE}


@pytest.mark.parametrize("length", [b"0", b"007", b"4294967296", b"9" * 18])
def test_a_length_has_up_to_18_digits(length):
    assert parse_header(header_with(b"WARC-Type: a", b"Content-Length: " + length))[1] == int(length)


@pytest.mark.parametrize(
    "length",
    [
        b"",
        b"-1",
        b"+1",
        b"1.0",
        b"0x10",
        b"1 2",
        b"1_0",
        b"1" + b"0" * 18,
        b"%d" % (2**64 + 1),
        "\u0663".encode(),
        b"1\r\nContent-Length: 1",
        b"1\r\ncontent-length: 2",
        b"1\r\n 1",
    ],
)
def test_other_lengths_are_refused(length):
    assert parse_header(header_with(b"WARC-Type: a", b"Content-Length: " + length)) == BAD_LENGTH


@pytest.mark.parametrize(
    "version",
    [
        b"",
        b"HTTP/1.1",
        b" WARC/1.0",
        b"WARC/",
        b"WARC/1",
        b"WARC/100",
        b"WARC/10.",
        b"WARC/.10",
        b"WARC/1..0",
        b"WARC/1.0.0",
        b"WARC/1.0a",
    ],
)
def test_a_version_is_two_numbers(version):
    assert parse_header(header_with(b"WARC-Type: a", b"Content-Length: 0", version=version)) == NO_VERSION


def test_a_carriage_return_is_no_hyphen_in_another_case():
    assert parse_header(header_with(b"WARC\rType: a", b"Content-Length: 0")) == NO_TYPE

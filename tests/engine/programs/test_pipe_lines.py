"""Lines of a pipe and of a mapper's input are the same wherever their pieces end."""

import itertools
import os
import random
import re

import pytest

from mrcore.engine.programs.pipe_lines import BUFFER_BYTES, LineTooLong, PipeLines
from mrcore.stages.hadoop.job import StreamingJob
from mrcore.stages.hadoop.mapper_input import MapperInput

BOM = b"\xef\xbb\xbf"


def cut(text, rng):
    borders = sorted({0, len(text), *rng.choices(range(len(text) + 1), k=4)})
    return [text[start:stop] for start, stop in itertools.pairwise(borders)]


def with_ends(records):
    return b"".join([record + b"\n" for record in (records if records[-1] else records[:-1])])


def read_all(pieces, line_bytes_max=1 << 20, **options):
    reading, writing = os.pipe()
    pipe = PipeLines(reading, line_bytes_max, **options)
    lines = []
    try:
        with open(writing, "wb", buffering=0) as writer:
            for piece in pieces:
                writer.write(piece)
                lines.append(bytes(pipe.read()))
        while not pipe.is_at_end:
            lines.append(bytes(pipe.read()))
    finally:
        os.close(reading)
    assert all(text.endswith(b"\n") for text in lines if text)
    return b"".join(lines)


def test_a_pipe_gives_whole_lines_with_each_kind_of_end():
    rng = random.Random(1)
    for _ in range(500):
        text = bytes(rng.choices(b"a\r\n", k=rng.randrange(10)))
        pieces = cut(text, rng)
        assert read_all(pieces, cuts_lines=False, cr_ends_line=True) == with_ends(re.split(rb"\r\n|\r|\n", text))
        assert read_all(pieces, cuts_lines=False, cr_ends_line=False) == with_ends(text.split(b"\n"))


def test_a_long_line_is_held_up_to_its_limit_or_cut():
    pieces = [b"x" * 4096] * 150 + [b"\ny"]
    assert read_all(pieces, cuts_lines=False, cr_ends_line=True) == b"".join(pieces) + b"\n"
    with pytest.raises(LineTooLong):
        read_all(pieces, 2 * BUFFER_BYTES, cuts_lines=False, cr_ends_line=True)
    lines = read_all(pieces, 0, cuts_lines=True, cr_ends_line=True).splitlines()
    assert b"".join(lines[:-1]) == b"x" * 4096 * 150 and max(map(len, lines)) < BUFFER_BYTES


@pytest.mark.parametrize("delimiter", [b"", b"|", b"||", b"|\n|"])
def test_a_mapper_gets_each_record_with_an_lf(delimiter):
    rng = random.Random(2)
    for _ in range(500):
        text = b"".join(rng.choices([b"a", b"\r", b"\n", b"|", b"|", BOM], k=rng.randrange(10)))
        written = bytearray()
        feed = MapperInput(written.extend, 1 << 20, StreamingJob((), record_delimiter=delimiter), 0)
        held = bytearray()
        for piece in [*cut(text, rng), b""]:
            held += piece
            del held[: feed.feed(held, 0, len(held), not piece)]
        feed.finish()
        records = re.split(re.escape(delimiter) or rb"\r\n|\r|\n", text.removeprefix(BOM))
        assert (written, feed.records) == (with_ends(records), len(records) - (not records[-1])), text


def test_a_mapper_gets_the_offset_of_each_line(monkeypatch):
    monkeypatch.setattr("mrcore.stages.hadoop.mapper_input._KEYED_BYTES", 2)
    rng = random.Random(3)
    for _ in range(500):
        text = b"".join(rng.choices([b"a", b"\r", b"\n", b"\x0c"], k=rng.randrange(14)))
        written = bytearray()
        feed = MapperInput(written.extend, 1 << 20, StreamingJob((), offset_separator=b":"), 100)
        held = bytearray()
        offset = 100
        for piece in [*cut(text, rng), b""]:
            held += piece
            feed.locate(offset)
            fed = feed.feed(held, 0, len(held), not piece)
            offset += fed
            del held[:fed]
        feed.finish()
        lines = [line for line in re.finditer(rb"([^\r\n]*)(?:\r\n|\r|\n|\Z)", text) if line[0]]
        assert written == b"".join(b"%d:%s\n" % (100 + line.start(), line[1]) for line in lines), text
        assert feed.records == len(lines)

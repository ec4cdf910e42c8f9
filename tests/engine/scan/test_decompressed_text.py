"""A file that is decompressed while it is read gives the rows and errors of one that is decompressed first."""

from __future__ import annotations

import collections
import gzip
import os

import lz4.frame
import pytest

from mrcore.engine.environment import TaskEnv
from mrcore.engine.scan.decompressed_text import HEAD_BYTES
from mrcore.engine.scan.row_reader import reader_of
from mrcore.engine.scan.unpacking import feed_text, plain, sequential
from mrcore.engine.spec import KeyExtraction, RowSource, Span, TextSource
from mrcore.engine.text.keys import KeyFeed
from mrcore.errors import InputError
from mrcore.formats.row_form import Column, Csv, JsonLines

JSON = b"".join(b'{"a":%d,"b":"%b"}\n' % (row, b"x" * 900) for row in range(4000))
CSV = b"a,b\n" + b"".join(b'%d,"\n%b"\n' % (row, b"x" * 900) for row in range(4000))


def span_of(tmp_path, packed: bytes, packing: str = "gzip") -> Span:
    (tmp_path / "input").write_bytes(packed)
    return Span(bytes(tmp_path / "input"), 0, len(packed), len(packed), packing=packing)


def env_in(folder) -> TaskEnv:
    env = TaskEnv()
    env.folder = os.fsencode(folder)
    return env


def outcome(open_span, span: Span, form, skips: int, folder):
    source = RowSource((span,), form, (Column("a", "int", path=("a",)),), skips=skips)
    reader = reader_of(source, 1 << 28)
    try:
        with open_span(span, source, env_in(folder)) as text:
            values = [value for columns in reader.batches(text) for value in columns.values(0)]
    except InputError as error:
        return str(error)
    return values, reader.skipped, text.stop


@pytest.mark.parametrize("skips", [0, 1])
@pytest.mark.parametrize("fault", ["none", "bad row", "cut", "damage"])
@pytest.mark.parametrize(("form", "text"), [(JsonLines(), JSON), (Csv(), CSV)], ids=["json", "csv"])
def test_rows_and_errors_need_no_temporary_file(tmp_path, form, text, fault, skips):
    packed = gzip.compress(text.replace(b"2000,", b"2x00,") if fault == "bad row" else text, 0)
    if fault == "cut":
        packed = packed[:-100_000]
    elif fault == "damage":
        packed = packed.replace(b"2000,", b"2x00,")
    span = span_of(tmp_path, packed)
    found = outcome(sequential, span, form, skips, tmp_path / "missing")
    assert found == outcome(plain, span, form, skips, tmp_path)
    if fault == "none":
        assert found == (list(range(4000)), 0, len(text))
    elif fault == "damage":
        assert found.startswith("damaged gzip data")


@pytest.mark.parametrize("size", [0, HEAD_BYTES - 1, HEAD_BYTES, 2 << 20])
def test_the_last_row_is_read_wherever_the_text_ends(tmp_path, size):
    text = ((b'{"a":1}'.ljust(1023) + b"\n") * (size // 1024))[:-1].ljust(size)
    span = span_of(tmp_path, lz4.frame.compress(text), "lz4")
    assert outcome(sequential, span, JsonLines(), 0, tmp_path) == ([1] * (size // 1024), 0, size)


def test_a_reader_that_stops_early_still_learns_of_damage(tmp_path):
    span = span_of(tmp_path, gzip.compress(JSON, 0).replace(b":0,", b":7,"))
    source = RowSource((span,), JsonLines(), ())
    with pytest.raises(InputError, match="damaged gzip"), sequential(span, source, env_in(tmp_path)):
        pass


class LineCounter:
    """A sink of keys, whose memory allows no buffer to grow."""

    window = 1 << 20
    memory = 1 << 20
    key_share = 8

    def __init__(self) -> None:
        self.counts = collections.Counter[bytes]()

    def feed(self, data, start: int, stop: int, final: bool) -> int:
        end = stop if final else max(start, data.rfind(b"\n", start, stop) + 1)
        self.counts.update(bytes(data[start:end]).splitlines())
        return end


@pytest.mark.parametrize("line_bytes", [10, 3 << 20])
def test_text_is_fed_once_with_lines_of_any_length(tmp_path, line_bytes):
    text = JSON + b"y" * line_bytes + b"\nlast"
    span = span_of(tmp_path, gzip.compress(text, 0))
    source = TextSource((span,), KeyExtraction("lines"))
    sink = LineCounter()
    env = env_in(tmp_path / "missing" if line_bytes == 10 else tmp_path)
    assert feed_text(KeyFeed(source.keys, sink), span, source, env, copied=False) == len(text)
    assert sink.counts == collections.Counter(text.splitlines())

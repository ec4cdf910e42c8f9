"""Pieces of a text: together they are the text, each begins with a record, and each can be made again alone."""

from __future__ import annotations

import csv
import gzip
import io
import os
import tempfile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.engine.environment import TaskEnv
from mrcore.engine.scan.pieces import Piece, PieceCutter, borders_of
from mrcore.engine.scan.unpacking import plain
from mrcore.engine.spec import KeyExtraction, RowSource, Span, TextSource
from mrcore.errors import CorruptionError
from mrcore.formats.row_form import Csv, JsonLines

CSV = RowSource((), Csv(), ())


def cut(text: bytes, source: TextSource | RowSource, ends: list[int]) -> list[tuple[Piece, bytes]]:
    """Each piece with its file, as far as the trailer."""
    found = []
    read = io.BytesIO(text).readinto
    cutter = PieceCutter(read, borders_of(source, b"f"))
    for end in [*sorted(ends), -1]:
        with tempfile.TemporaryFile() as file:
            piece = cutter.write(file.fileno(), end)
            file.seek(0)
            found.append((piece, file.read()))
            assert len(found[-1][1]) == piece.stop
            assert Piece.decode(piece.encode(), b"f") == piece
    return found


FIELDS = st.text(st.sampled_from('a1,"\n é'), max_size=5)
ENDS = st.lists(st.integers(1, 200), max_size=5)


@given(st.lists(st.tuples(FIELDS, FIELDS), max_size=30), ENDS)
def test_csv_is_cut_between_rows_and_each_piece_has_the_header(rows, ends):
    file = io.StringIO()
    csv.writer(file, lineterminator="\n").writerows([("x\ny", "z"), *rows])
    text = file.getvalue().encode()
    at = 0
    before = 0
    for piece, content in cut(text, CSV, ends):
        assert (piece.start, content[piece.start :]) == (at, text[at : piece.stop])
        own = list(csv.reader(io.StringIO(content[piece.start :].decode(), newline="")))
        if piece.start:
            assert content.startswith(b'"x\ny",z\n') and content[piece.start - 1 : piece.start] == b"\n"
            assert piece.rows == before or piece.start == piece.stop
        assert all(len(row) == 2 for row in own)
        before += len(own) - (not piece.start and bool(text))
        at = piece.stop
    assert (at, before) == (len(text), len(rows))


@given(st.text(st.sampled_from("ab \n\t"), max_size=200), ENDS, st.sampled_from(["lines", "whitespace", "json"]))
def test_text_is_cut_between_keys(text, ends, how):
    source = RowSource((), JsonLines(), ()) if how == "json" else TextSource((), KeyExtraction(how))
    data = text.encode()
    at = 0
    for piece, content in cut(data, source, ends):
        assert (piece.start, content[piece.start :]) == (at, data[at : piece.stop])
        at = piece.stop
        around = data[at - 1 : at + (how == "whitespace")]  # white space before or behind ends a token
        assert at in (0, len(data)) or b"\n" in around or (how == "whitespace" and around.split() != [around])
    assert at == len(data)


def test_a_record_may_be_longer_than_what_is_read_at_a_time():
    text = b"a,b\n" + b'1,"' + b"x\n" * 700_000 + b'"\n2,3\n'
    pieces = [piece for piece, _ in cut(text, CSV, [2, 100, 1 << 20])]
    assert [(piece.start, piece.stop, piece.rows) for piece in pieces] == [
        (0, 4, 0),
        (4, len(text) - 4, 0),
        (len(text) - 4, len(text) - 4, 1),
        (len(text) - 4, len(text), 1),
    ]


@pytest.mark.parametrize("source", [CSV, TextSource(())])
def test_a_task_recreates_a_missing_piece_itself(tmp_path, source):
    text = b"a,b\n" + b"".join(b"%d,%d\n" % (i, i * i) for i in range(5000))
    packed = tmp_path / "f.gz"
    packed.write_bytes(gzip.compress(text))
    env = TaskEnv()
    env.folder = os.fsencode(tmp_path)
    env.output = os.fsencode(tmp_path / "out")
    ends = [1000, 20_000]
    for (piece, _), bounds in zip(cut(text, source, ends), [(0, 1000), (1000, 20_000), (20_000, -1)], strict=True):
        span = Span(os.fsencode(packed), 0, 1, 1, packing="gzip", piece=bounds)
        with plain(span, source, env) as found:
            assert (found.start, found.stop) == (piece.start, piece.stop)
            with open(found.file, "rb") as file:
                assert file.read()[piece.start : piece.stop] == text[piece.start : piece.stop]
    assert sorted(os.listdir(tmp_path)) == ["f.gz"]


@pytest.mark.parametrize("content", [b"short", bytes(32), b"\xff" * 8 + bytes(16) + b"mrpiece1"])
def test_a_malformed_piece_is_refused(content):
    with pytest.raises(CorruptionError, match="corrupt temporary file of a decompressed input: f"):
        Piece.decode(content, b"f")

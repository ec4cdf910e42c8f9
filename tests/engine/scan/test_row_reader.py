"""Rows of spans: whatever the cuts, each row is read once, and a fault is named by its place."""

from __future__ import annotations

import os

import pytest

from mrcore.engine.scan import row_boundaries, text_rows
from mrcore.engine.scan.row_reader import UnverifiedRowError, read_rows
from mrcore.engine.scan.text_rows import RowReader
from mrcore.engine.spec import RowSource, Span
from mrcore.errors import BadRecordError, BudgetError, InputError
from mrcore.formats.row_form import Column, Csv
from mrcore.storage.inputs.mapped import state_of

COLUMNS = (Column("n", "int", True), Column("text", "string", True))
TEXTS = ["a", "two\nlines", "", 'a "quote"', "x,y", "\n\n", "end\r\n", "z" * 40]
MEMORY = 64 << 20


@pytest.fixture
def quoted(tmp_path):
    """A file whose quotes hold what looks like rows, and its rows."""
    path = os.fsencode(tmp_path / "quoted.csv")
    rows = list(enumerate(TEXTS * 2))
    text = "n,text\n" + "".join('{},"{}"\n'.format(number, text.replace('"', '""')) for number, text in rows)
    with open(path, "w", encoding="utf-8", newline="") as file:
        file.write(text)
    return path, rows


def rows_of(source: RowSource, path: bytes, start: int, stop: int, **more) -> tuple[list, RowReader]:
    size = os.path.getsize(path)
    reader = RowReader(source, MEMORY)
    found = [
        tuple(row.values())
        for batch in reader.batches(Span(path, start, stop, size, **more))
        for row in batch.dicts(("n", "text"))
    ]
    return found, reader


@pytest.mark.parametrize("look_behind", [0, 7, 1000])
def test_each_cut_gives_each_row_once_or_ranges_that_do_not_meet(quoted, monkeypatch, look_behind):
    monkeypatch.setattr(row_boundaries, "LOOK_BEHIND", look_behind)
    path, rows = quoted
    size = os.path.getsize(path)
    wrong = 0
    for cut in range(1, size):
        first, before = rows_of(RowSource((), Csv(), COLUMNS), path, 0, cut)
        end = before.ranges[0].end
        assert first + rows_of(RowSource((), Csv(), COLUMNS, certain=True), path, end, size)[0] == rows, cut
        reader = RowReader(RowSource((), Csv(), COLUMNS), MEMORY)
        try:
            count = sum(batch.rows for batch in reader.batches(Span(path, cut, size, size)))
        except UnverifiedRowError:
            count = -1
        assert (reader.ranges[0].first == end) == (count == len(rows) - len(first)), cut
        wrong += reader.ranges[0].first != end
    assert (wrong == 0) == (look_behind > size)


def test_a_faulty_last_row_without_a_line_end_may_fill_the_window(tmp_path, monkeypatch):
    monkeypatch.setattr(text_rows, "WINDOW", 64)
    path = tmp_path / "in.csv"
    path.write_bytes(b"n,text\n1,a\n" + b"2" * 60)
    found, reader = rows_of(RowSource((), Csv(), COLUMNS, skips=1), os.fsencode(path), 0, path.stat().st_size)
    assert (found, reader.skipped) == ([(1, "a")], 1)


def test_rows_longer_than_the_read_window_are_read_whole(tmp_path, monkeypatch):
    monkeypatch.setattr(text_rows, "WINDOW", 64)
    path = os.fsencode(tmp_path / "long.csv")
    texts = ["x" * size for size in (1, 63, 64, 65, 5000, 2)]
    with open(path, "w", encoding="utf-8") as file:
        file.write("n,text\n" + "".join(f"{number},{text}\n" for number, text in enumerate(texts)))
    found, reader = rows_of(RowSource((), Csv(), COLUMNS), path, 0, os.path.getsize(path))
    assert found == list(enumerate(texts))
    assert reader.rows == len(texts)


def test_a_row_too_long_for_the_memory_is_named(tmp_path):
    path = os.fsencode(tmp_path / "long.csv")
    with open(path, "wb") as file:
        file.write(b"n,text\n1,a\n2," + b"x" * (5 << 20))
    reader = RowReader(RowSource((), Csv(), COLUMNS), 8 << 20)
    with pytest.raises(BudgetError, match=r"a row of 2,097,152 bytes .*: .*long.csv, byte 11: .*raise --memory"):
        list(reader.batches(Span(path, 0, 5 << 20, os.path.getsize(path))))


@pytest.mark.parametrize(
    ("row", "message"),
    [
        (b"3\n", "a row with fewer fields than the 2 of the header: .*x.csv, row 3, byte 20"),
        (
            b"3,b,c\n",
            "row with more fields than the 2 of the header: .*x.csv, row 3, byte 22: '3,b,c': name more columns",
        ),
        (b'3,b"c\n', "a quote inside a field that is not quoted: .*x.csv, row 3, byte 22: .*--quote ''"),
        (b'3,"b"c\n', "text after the closing quote of a field: .*x.csv, row 3, byte 24"),
        (b"x,b\n", "not a number of type int: .*x.csv, row 3, byte 19, column n: 'x': .*--type n=string"),
        (
            b"007,b\n",
            "a number with a plus sign or leading zeros, which would be lost: .*x.csv, row 3, byte 19, column n",
        ),
        (b"3,\xff\n", "text that is not UTF-8: .*x.csv, row 3, byte 21, column text: .*: give the encoding"),
    ],
)
def test_a_faulty_row_is_named_or_left_out(tmp_path, row, message):
    path = os.fsencode(tmp_path / "x.csv")
    head = b'n,text\n1,a\n2,"b\nc"\n'
    with open(path, "wb") as file:
        file.write(head + row + b"4,d\n")
    size = os.path.getsize(path)
    with pytest.raises(BadRecordError, match=message):
        rows_of(RowSource((), Csv(), COLUMNS), path, 0, size)
    found, reader = rows_of(RowSource((), Csv(), COLUMNS, skips=1), path, 0, size)
    assert (found, reader.skipped) == ([(1, "a"), (2, "b\nc"), (4, "d")], 1)


def test_an_unclosed_quote_is_named_by_its_byte(tmp_path):
    path = os.fsencode(tmp_path / "x.csv")
    with open(path, "wb") as file:
        file.write(b'n,text\n1,"a\n2,b\n')
    with pytest.raises(BadRecordError, match=r"a quote that is never closed: .*x\.csv, row 1, byte 9"):
        rows_of(RowSource((), Csv(), COLUMNS), path, 0, os.path.getsize(path))


def test_columns_are_found_by_name_in_each_file(tmp_path):
    path = os.fsencode(tmp_path / "x.csv")
    with open(path, "wb") as file:
        file.write(b"\xef\xbb\xbftext,more,n\r\na,b,1\r\n")
    size = os.path.getsize(path)
    assert rows_of(RowSource((), Csv(), COLUMNS), path, 0, size)[0] == [(1, "a")]
    assert list(read_rows(path, COLUMNS[:1])) == [{"n": 1}]
    known = "Its columns are text, more, n"
    with pytest.raises(InputError, match=rf"no column 'texts': .*x\.csv: did you mean 'text'\? {known}"):
        list(read_rows(path, (Column("texts", "string"),)))


def test_a_file_that_changes_is_noticed(tmp_path):
    path = os.fsencode(tmp_path / "x.csv")
    with open(path, "wb") as file:
        file.write(b"n,text\n1,a\n")
    state = state_of(os.stat(path))
    with open(path, "wb") as file:
        file.write(b"2,b\n")
    with pytest.raises(InputError, match="changed while it was read"):
        rows_of(RowSource((), Csv(), COLUMNS), path, 0, 11, state=state)


def test_the_reader_honours_custom_delimiters_quotes_and_nulls(tmp_path):
    path = os.fsencode(tmp_path / "x.csv")
    with open(path, "wb") as file:
        file.write(b"1;'a;b'\n2;NA\n")
    form = Csv(";", "'", ("n", "text"), ("NA",))
    assert rows_of(RowSource((), form, COLUMNS), path, 0, os.path.getsize(path))[0] == [(1, "a;b"), (2, None)]

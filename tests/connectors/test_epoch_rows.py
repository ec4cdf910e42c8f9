"""The rows of an epoch are the same in each form, in pieces of any size, and from any row on."""

import csv
import datetime
import decimal
import io
import json
import uuid

import pytest

import mrcore as mr
from mrcore.connectors.epoch_rows import EpochRows, StagedFile
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column

TEXTS = ["a", '"', "\n", '"\n"', "", 'x"\n\n,y', "\n" * 9, "long " * 9, "\r\n", "z"]


@pytest.mark.parametrize("piece_bytes", [1, 2, 7, 1000])
@pytest.mark.parametrize("start", [0, 1, 3, 4, 9, 10])
def test_pieces_have_whole_rows(tmp_path, monkeypatch, piece_bytes, start):
    monkeypatch.setattr("mrcore.connectors.epoch_rows.PIECE_BYTES", piece_bytes)
    files = []
    for name, texts in (("a", TEXTS[:4]), ("b", TEXTS[4:])):
        (tmp_path / name).write_bytes(b"".join(encode_row([text]) for text in ["te\nxt", *texts]))
        files.append(StagedFile(bytes(tmp_path / name), len(texts)))
    rows = EpochRows(files, "csv", (Column("te\nxt", "string"),), "", start)
    expected = TEXTS[start:]
    assert len(rows) == len(expected)
    assert [row["te\nxt"] for row in rows] == expected
    assert [text for piece in rows.csv() for (text,) in csv.reader(io.StringIO(piece.decode(), ""))] == expected
    assert [json.loads(line)["te\nxt"] for piece in rows.json_lines() for line in piece.splitlines()] == expected


class Forms(mr.StreamSink):
    name = "forms"

    def __init__(self, form):
        self.format = form

    def open(self, stream_id):
        return None

    def commit(self, epoch, previous, rows):
        self.dicts = list(rows.dicts())
        self.csv = b"".join(rows.csv())
        self.json_lines = b"".join(rows.json_lines())
        self.batches = [row for batch in rows.batches() for row in batch.to_pylist()]


COLUMNS = {
    "plain": {
        "int": [1, None],
        "float": [0.5, None],
        "string": ["", None],
        "bool": [True, None],
        "binary": [b"\xff\n", None],
        "date": [datetime.date(2020, 1, 2), None],
        "decimal": [decimal.Decimal("1.50"), None],
        "timestamp": [datetime.datetime(2020, 1, 2, 3, 4, 5, 6), None],
    },
    "only null": {"string": [None, "", None]},
    "wide": {"uuid": [uuid.UUID(int=5), None], "decimal": [decimal.Decimal("1" * 30), None]},
}


@pytest.mark.parametrize("form", ["csv", "jsonl", "arrow"])
@pytest.mark.parametrize("columns", COLUMNS)
def test_each_staged_form_gives_all_others(tmp_path, form, columns):
    arrow = pytest.importorskip("pyarrow")
    pytest.importorskip("pyarrow.parquet").write_table(arrow.table(COLUMNS[columns]), tmp_path / "in.parquet")
    rows = mr.read_parquet(tmp_path / "in.parquet")
    sink = Forms(form)
    mr.run([rows.submit(sink, run=False)])
    rows.write_csv(tmp_path / "out.csv")
    rows.write_jsonl(tmp_path / "out.jsonl")
    assert sink.dicts == sink.batches == rows.collect()
    assert sink.csv == (tmp_path / "out.csv").read_bytes().partition(b"\n")[2]
    assert sink.json_lines == (tmp_path / "out.jsonl").read_bytes()


def test_json_lines_of_a_stream_keep_their_types_after_a_function(tmp_path):
    pytest.importorskip("pyarrow")
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a.jsonl").write_text('{"day": "2020-01-02"}\n')
    rows = mr.read_jsonl(tmp_path / "in", schema={"day": "date"}, follow=True).filter(lambda row: True)
    sink = Forms("jsonl")
    rows.submit(sink, state=tmp_path / "state").drain()
    assert sink.dicts == [{"day": datetime.date(2020, 1, 2)}]

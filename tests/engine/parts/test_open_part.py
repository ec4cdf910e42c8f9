"""What every writer of parts promises, whatever kind of file it makes."""

import gzip
import os

import pyarrow.parquet
import pytest

from mrcore.engine.parts import open_part
from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.engine.spec import PartWrite
from mrcore.errors import BadRecordError
from mrcore.formats.row_form import Column, TableForm
from mrcore.formats.text.text_options import TextOptions
from mrcore.kernels.values.columns import Columns
from mrcore.storage.intermediate.column_file import read_batches
from mrcore.storage.outputs.part_list import listed_part_path, read_list
from mrcore.storage.outputs.partfile import file_check

COLUMNS = (Column("n", "int"),)


def read_text(path, opener=open):
    with opener(path, "rb") as file:
        head, *lines = file.read().split()
    assert head == b"n"
    return [int(line) for line in lines]


def read_columns(path):
    batch = Columns(["int"])
    return [value for _ in read_batches(path, ["n"], batch) for value in batch.values(0)]


def read_parquet(path):
    return pyarrow.parquet.read_table(os.fsdecode(path)).column("n").to_pylist()


def read_folders(path):
    return [value for part in read_list(path) for value in read_text(listed_part_path(path, part))]


KINDS = {
    "text": (PartWrite(head=b"n\n"), read_text),
    "gzip": (PartWrite(head=b"n\n", text=TextOptions(compression="gzip")), lambda path: read_text(path, gzip.open)),
    "columns": (PartWrite(columns=COLUMNS), read_columns),
    "table": (PartWrite(table=TableForm("parquet", COLUMNS)), read_parquet),
    "folders": (PartWrite(head=b"n\n", folders=("by",)), read_folders),
}


def add_rows(part, text):
    for batch in CsvPieces(["int"]).read_all([text]):
        part.add(batch)


def fill(part):
    part.write(b"1\n2")
    part.write(b"0\n")
    add_rows(part, b"3\n4\n")
    part.write(b"5\n")
    if part.target.folders:
        part.end_folder("by=a/", 5)
    add_rows(part, b"6\n")


@pytest.mark.parametrize("kind", KINDS)
def test_text_and_batches_arrive_in_their_order(kind, tmp_path):
    (target, read) = KINDS[kind]
    path = bytes(tmp_path / "part")
    with open_part(path, target, sync=False, disk=None) as part:
        fill(part)
        if target.folders:
            part.end_folder("by=b/", 1)
    assert read(path) == [1, 20, 3, 4, 5, 6]
    assert (part.size, part.check) == file_check(path)


@pytest.mark.parametrize("kind", KINDS)
def test_an_error_leaves_no_file(kind, tmp_path):
    with pytest.raises(KeyError), open_part(bytes(tmp_path / "part"), KINDS[kind][0], sync=False, disk=None) as part:
        fill(part)
        raise KeyError
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("kind", ["columns", "table"])
def test_an_error_while_a_part_is_completed_leaves_no_file(kind, tmp_path):
    path = bytes(tmp_path / "part")
    with pytest.raises(BadRecordError), open_part(path, KINDS[kind][0], sync=False, disk=None) as part:
        part.write(b"no number")  # without its newline, the row waits for the end
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize("kind", ["text", "columns"])
def test_pieces_are_joined_and_cut(kind, tmp_path):
    target, read = KINDS[kind]
    with open_part(bytes(tmp_path / "piece"), target.piece, sync=False, disk=None) as piece:
        piece.write(b"1\n2\n3\n")
    with open_part(bytes(tmp_path / "part"), target, sync=False, disk=None) as part:
        part.append_file(piece.path, lambda count: None, 0, piece.size)
        if kind == "text":  # tasks cut column files
            part.append_first(piece.path, 2)
    assert read(part.path) == ([1, 2, 3, 1, 2] if kind == "text" else [1, 2, 3])

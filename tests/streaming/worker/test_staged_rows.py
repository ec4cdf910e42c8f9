"""Files for the rows of an epoch may be opened before there are any."""

import os
from pathlib import Path

import pytest

from mrcore.formats.row_form import Column
from mrcore.streaming.program import Output
from mrcore.streaming.worker.staged_rows import StageAhead, stage_rows

CSV = Output((Column("n", "int"),), "csv", b"n\n")
BOTH = Output(CSV.columns, "csv", b"n\n", others=(CSV,))


@pytest.fixture
def folders(tmp_path):
    made = tuple([os.fsencode(tmp_path / name) for name in "ab"])
    for folder in made:
        os.mkdir(folder)
    return made


def files_in(folders):
    return [os.path.join(place, name) for folder in folders for place, _, names in os.walk(folder) for name in names]


def test_rows_go_into_files_that_are_open(folders, tmp_path):
    elsewhere = (os.fsencode(tmp_path / "c"), os.fsencode(tmp_path / "d"))
    ahead = StageAhead(folders, BOTH)
    ahead.open("epoch-1/part-0")
    opened = [os.stat(path).st_ino for path in files_in(folders)]
    outputs = stage_rows([(2, b"1\n2\n")], folders, "epoch-1/part-0", BOTH, ahead=ahead)
    ahead.close()
    assert [os.stat(path).st_ino for path in files_in(folders)] == opened != []
    assert [Path(os.fsdecode(path)).read_bytes() for path in files_in(folders)] == [b"n\n1\n2\n"] * 2
    assert outputs == stage_rows([(2, b"1\n2\n")], elsewhere, "epoch-1/part-0", BOTH)


def test_unneeded_staged_files_are_removed(folders):
    """An epoch without rows, or one of another number, leaves nothing behind."""
    ahead = StageAhead(folders, BOTH)
    ahead.open("epoch-1/part-0")
    assert stage_rows([], folders, "epoch-1/part-0", BOTH, ahead=ahead) == ()
    ahead.open("epoch-2/part-0")
    assert {os.path.basename(os.path.dirname(path)) for path in files_in(folders)} == {b"epoch-2"}
    stage_rows([(1, b"1\n")], folders, "epoch-3/part-0", BOTH, ahead=ahead)
    ahead.close()
    assert [sorted(os.listdir(folder)) for folder in folders] == [[b"epoch-3"]] * 2

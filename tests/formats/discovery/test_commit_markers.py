"""Files that Databricks marks as uncommitted or removed are never counted silently."""

import json
import os
from pathlib import Path

import pytest

import mrcore as mr

HERE = mr.Inline()
KEPT = "part-0-tid-11-a-1-c000.csv"
RETRIED = "part-0-tid-11-a-2-c000.csv"
RUNNING = "part-0-tid-22-b-1-c000.csv"
UNMARKED = "part-0-tid-33-c-1-c000.csv"
REMOVED = "old.csv"
NAMES = (KEPT, UNMARKED, RETRIED, RUNNING, REMOVED)


@pytest.fixture(autouse=True)
def table(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    folder = Path("t/k=1")
    folder.mkdir(parents=True)
    for number, name in enumerate(NAMES):
        (folder / name).write_text(f"v\n{number}\n")
    (folder / "_committed_11").write_text(json.dumps({"added": [KEPT], "removed": [REMOVED]}))
    for name in "_started_11", "_started_22", "_committed_22":  # the last one is still being written
        (folder / name).touch()


def values(rows):
    return sorted(row["v"] for row in rows.collect(HERE))


@pytest.mark.parametrize("path", ["t", "t/k=1/", "t/*/*.csv", "t/**"])
def test_folders_and_patterns_have_only_committed_files(path, capsys):
    assert values(mr.read_csv(path)) == [0, 1]
    assert f"skipped files that Databricks marks as uncommitted or removed: t/k=1/{REMOVED}" in capsys.readouterr().err
    assert sorted(mr.read_text(path).collect(HERE)) == [b"0", b"1", b"v", b"v"]


def test_the_all_files_option_reads_uncommitted_files():
    assert values(mr.read_csv("t/*/*.csv", all_files=True)) == [0, 1, 2, 3, 4]


def test_named_uncommitted_files_are_refused(capsys):
    os.chdir("t/k=1")
    assert values(mr.read_csv(KEPT)) == [0]
    assert "Databricks" not in capsys.readouterr().err
    for other in RUNNING, RETRIED, REMOVED:
        for read in mr.read_csv, mr.read_text:
            with pytest.raises(mr.InputError, match=f"uncommitted or removed: {other}: .*all_files=True"):
                read([other, KEPT]).collect(HERE)
    assert values(mr.read_csv([KEPT, RUNNING], all_files=True)) == [0, 3]


def test_a_stream_reads_uncommitted_files_with_a_note(capsys):
    rows = []
    sink = mr.ForEachEpoch(lambda epoch, some: rows.extend(some))
    mr.submit([mr.read_csv("t", follow=True).submit(sink, run=False)], state="state").drain()
    assert len(rows) == len(NAMES)
    assert "reading files that Databricks marks as uncommitted" in capsys.readouterr().err


def test_a_damaged_marker_is_an_error():
    Path("t/k=1/_committed_22").write_text('{"added": [')
    with pytest.raises(mr.InputError, match="damaged commit marker of Databricks: t/k=1/_committed_22"):
        mr.read_csv("t")
    assert values(mr.read_csv(f"t/k=1/{KEPT}")) == [0]

"""Whole streams on logs that writers keep open, and that are rotated under them."""

import gzip
import os
import shutil

import pytest
from each import some
from watched_streams import SCHEMA, counts, crash, cut_behind, start, totals, until

import mrcore as mr

FORMATS = {
    "text": (lambda path: mr.read_text(path, follow=True).map(int), "{}\n"),
    "csv": (lambda path: mr.read_csv(path, header=["id"], schema="id int", follow=True).select("id"), "{}\n"),
    "jsonl": (lambda path: mr.read_jsonl(path, schema="id int", follow=True).select("id"), '{{"id":{}}}\n'),
}


def ids(folder):
    lines = [line for part in folder.glob("out/epoch-*/part-*") for line in part.read_text().splitlines()]
    return sorted(int(line) for line in lines if line != "id")


@pytest.mark.slow
def test_an_open_log_of_a_pattern_holds_windows_and_a_finished_one_does_not(tmp_path):
    (tmp_path / "in").mkdir()
    (tmp_path / "in/done.log").write_text("ts,user\n1,done\n")
    with open(tmp_path / "in/a.log", "ab", 0) as a, open(tmp_path / "in/b.log", "ab", 0) as b:
        a.write(b"ts,user\n1,a\n11,a\n21,a\n31,a\n")
        b.write(b"ts,user\n1,b\n11,b\n")
        rows = mr.read_csv(tmp_path / "in/*.log", schema=SCHEMA, follow=True)
        stream = start(counts(rows.with_time("ts", unit="s", disorder="0s", idle="1h")), tmp_path)
        until(lambda: totals(tmp_path))
        assert totals(tmp_path) == {"a": 1, "b": 1, "done": 1}
        b.write(b"12,b\n")
    until(lambda: totals(tmp_path)["a"] == 3)
    assert stream.drain().counters.get("rows_late", 0) == 0
    assert totals(tmp_path) == {"a": 4, "b": 3, "done": 1}


@pytest.mark.slow
@pytest.mark.parametrize("workers", some([1, 2], 1))
def test_a_renamed_log_gives_the_same_rows_after_a_crash(tmp_path, workers):
    log = tmp_path / "app.log"

    def run():
        rows = mr.read_jsonl(log, schema="id int", follow=True).select("id")
        return start(rows, tmp_path, executor=mr.Local(workers=workers), snapshot="1h")

    with open(log, "ab", 0) as writer:
        writer.write(b'{"id":1}\n{"id"')
        stream = run()
        until(lambda: ids(tmp_path) == [1])
        log.rename(tmp_path / "app.1.log")
        log.write_text('{"id":2}\n')
        until(lambda: ids(tmp_path) == [1, 2])
        writer.write(b":3}\n")
        until(lambda: ids(tmp_path) == [1, 2, 3])
        crash(stream)
        writer.write(b'{"id":4}\n')
        stream = run()
        until(lambda: ids(tmp_path) == [1, 2, 3, 4])
        stream.stop()
        writer.write(b'{"id":5}\n')
    run().drain()
    assert ids(tmp_path) == [1, 2, 3, 4, 5]


@pytest.mark.slow
@pytest.mark.parametrize("form", FORMATS)
def test_nul_padding_is_no_row(tmp_path, form):
    log = tmp_path / "app.log"
    (read, line) = FORMATS[form]
    rows = read(log)

    def run():
        end = rows.write_text if form == "text" else rows.write_csv
        return mr.submit([end(tmp_path / "out", run=False)], state=tmp_path / "state", sync="none")

    def write(number):
        writer.write(line.format(number).encode())
        until(lambda: ids(tmp_path) == list(range(number + 1)))

    with open(log, "wb", 0) as writer:
        writer.write(line.format(0).encode())
        stream = run()
        write(1)
        shutil.copy(log, tmp_path / "app.log.2")
        os.truncate(log, 0)
        write(2)
        (tmp_path / "app.log.1.gz").write_bytes(gzip.compress(log.read_bytes()))
        os.truncate(log, 0)
        writer.seek(1 << 36)  # a hole of 64 GiB
        write(3)
        crash(stream)
        stream = run()
        write(4)
        cut = stream.cut()
        write(5)
        stream.stop()
    assert sorted(row if form == "text" else row["id"] for row in rows.upto(cut).collect()) == [0, 1, 2, 3, 4]


def test_a_log_of_csv_keeps_its_header_when_it_is_emptied(tmp_path):
    log = tmp_path / "app.log"
    rows = mr.read_csv(log, schema="id int, name string", follow=True).select("id")
    with open(log, "wb", 0) as writer:
        writer.write(b"name,id\na,1\n")
        stream = start(rows, tmp_path)
        cut_behind(stream, 1)
        shutil.copy(log, tmp_path / "app.log.1")
        os.truncate(log, 0)
        writer.write(b"b,2\n")
        until(lambda: ids(tmp_path) == [1, 2])
        stream.stop()
        writer.write(b"c,3\nd,x\n")
    with pytest.raises(mr.BadRecordError, match=r"app\.log, byte 22, column id"):
        start(rows, tmp_path).drain()
    assert ids(tmp_path) == [1, 2, 3]


@pytest.mark.parametrize(("read", "text"), [(mr.read_csv, b"id,x\n1,a\n"), (mr.read_jsonl, b'{"id":1}\n')])
def test_the_columns_of_a_log_are_inferred_after_its_padding(tmp_path, read, text):
    (tmp_path / "in").mkdir()
    with open(tmp_path / "in/a.log", "wb") as writer:
        writer.seek(1 << 36)
        writer.write(text)
    (tmp_path / "in/b.log.1.gz").write_bytes(gzip.compress(bytes(3 << 20) + text))
    start(read(tmp_path / "in", follow=True).select("id"), tmp_path).drain()
    assert ids(tmp_path) == [1, 1]

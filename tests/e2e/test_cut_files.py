"""Compressed files that end too early: an error, or with --skip-bad the rows before that, and a line that says so."""

from __future__ import annotations

import gzip
import json

import pytest

import mrcore as mr

WHAT = ("aggregate", "--by", "n", "--agg", "count")
REASON = "truncated gzip data"


@pytest.mark.parametrize("rest", [b"", b'{"n"', b'77,"x\ny'])
@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_rows_before_a_truncation_are_read_and_the_rest_is_listed_as_skipped(tmp_path, form, rest):
    rows = [b'{"n": %d}\n' % one if form == "jsonl" else b"%d,x\n" % one for one in range(1000)]
    text = (b"n,s\n" if form == "csv" else b"") + b"".join(rows)
    if form == "jsonl":
        rest = rest.partition(b"\n")[0]  # a line end always ends a row there
    (tmp_path / "a.gz").write_bytes(gzip.compress(text + rest)[:-5])
    read = (mr.read_csv if form == "csv" else mr.read_jsonl)(tmp_path / "a.gz")
    with pytest.raises(mr.InputError, match=rf"{REASON}: .*a\.gz, in the"):
        read.collect(mr.Inline())
    result = read.write_csv(tmp_path / "out", executor=mr.Local(1, skip_bad=1))
    assert [row["n"] for row in result.read()] == list(range(1000))
    assert result.counters["records_skipped"] == 1
    place = {"file": str(tmp_path / "a.gz"), "row" if form == "csv" else "line": 1001, "byte": len(text)}
    assert result.skipped == ({**place, "reason": REASON, **({"text": rest.decode()} if rest else {})},)


@pytest.mark.slow
@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_a_truncation_is_reported_once_per_file(shell, form):
    row = "%d,%d\n" if form == "csv" else '{"n":%d,"v":%d}\n'
    text = (
        ("n,v\n" if form == "csv" else "") + "".join([row % (one % 3, one * one % 99991) for one in range(40_000)])
    ).encode()
    shell.write(f"a.{form}.gz", gzip.compress(text)[:-5])
    for number, way in enumerate([("-j", "0"), ("-j", "2", "--split", "50KB")]):
        done = shell.run(*WHAT, *way, "--skip-bad", "1", "-o", f"out{number}", f"a.{form}.gz")
        assert (done.status, done.err.count(b"1 record was skipped")) == (0, 1)
        (found,) = map(json.loads, (shell.folder / f"out{number}.report" / "_skipped.jsonl").read_bytes().splitlines())
        assert (found["byte"], found["reason"]) == (len(text), REASON)
        parts = [path.read_bytes() for path in sorted((shell.folder / f"out{number}").glob("part-*"))]
        assert b"".join(parts).split()[-3:] == [b"0,13334", b"1,13333", b"2,13333"]
    shell.write(f"b.{form}.gz", gzip.compress(text)[:-5])
    both = (f"a.{form}.gz", f"b.{form}.gz")
    assert shell.run(*WHAT, "-j", "0", "--skip-bad", "2", *both).out.split()[1] == b"0,26668"
    assert shell.run(*WHAT, "-j", "0", "--skip-bad", "1", *both).failed(3, REASON)


def test_all_rows_before_the_cut_decide_the_types(tmp_path):
    cases = (b"1,9\n1,10\n", "int"), (b"1,9\n" * 1000 + b"1,0.5\n", "float"), (b'1,9\n1,"x\ny,z\n', "int")
    for rows, kind in cases:
        (tmp_path / "a.gz").write_bytes(gzip.compress(b"k,v\n" + rows)[:-4])
        assert [column.type for column in mr.read_csv(tmp_path / "a.gz").plan.columns] == ["int", kind]


def test_a_file_that_ends_in_its_first_line_is_left_out_too(tmp_path):
    for read, text in ((mr.read_csv, b"name,n\nx,1\n"), (mr.read_jsonl, b'{"name":"x","n":1}\n')):
        (tmp_path / "b.gz").write_bytes(gzip.compress(text))
        for size in (10, 12, 15):
            (tmp_path / "a.gz").write_bytes(gzip.compress(text)[:size])
            both = read([tmp_path / "a.gz", tmp_path / "b.gz"])
            result = both.write_csv(tmp_path / "out", overwrite=True, executor=mr.Local(0, skip_bad=1))
            assert list(result.read()) == [{"name": "x", "n": 1}]
            assert [(row["file"], row["reason"]) for row in result.skipped] == [(str(tmp_path / "a.gz"), REASON)]
            with pytest.raises(mr.InputError, match=REASON):
                both.collect(mr.Inline())
            with pytest.raises(mr.InputError, match=REASON):  # alone, it shows no columns
                read(tmp_path / "a.gz")


def test_trailing_bytes_are_not_a_truncation(tmp_path):
    for more in (b"g", b"garbage", b"garbage" * 9):
        (tmp_path / "a.gz").write_bytes(gzip.compress(b"k\n1\n") + more)
        with pytest.raises(mr.InputError, match=r"trailing bytes after gzip data: .*a\.gz.*: remove them"):
            mr.read_csv(tmp_path / "a.gz", schema="k int").collect(mr.Local(0, skip_bad=1))


def test_the_first_rows_of_a_truncated_file_can_be_read(shell):
    shell.write("a.csv.gz", gzip.compress(b"n\n" + b"".join([b"%d\n" % one for one in range(100_000)]))[:-50])
    done = shell.run("head", "-n", "2", "a.csv.gz")
    assert (done.status, done.out, done.err) == (0, b"n\n0\n1\n", b"")
    assert shell.run("head", "-n", "100000", "a.csv.gz").failed(3, REASON)

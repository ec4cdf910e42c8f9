"""Rows that are errors unless the user says how to take them: short rows, keys twice, lines before the header."""

from __future__ import annotations

import gzip

import pytest
from each import thinned

import mrcore as mr

ROWS = 30_000
HERE = mr.Inline()


def answer(rows, executor=HERE):
    """What all rows come to, also in their order."""
    made = rows.with_columns(k=mr.col("a") % 2, empty=mr.col("c").is_null().cast(int)).group_by("k")
    columns = {"n": mr.count(), "a": mr.sum("a"), "b": mr.count("b"), "c": mr.sum("empty"), "last": mr.last("a")}
    return made.agg(**columns).collect(executor)


@pytest.mark.slow
@pytest.mark.parametrize(("packed", "executor"), thinned([False, True], [HERE, mr.Local(workers=2)]))
def test_short_rows_have_nulls_at_their_end(tmp_path, packed, executor):
    short = ["a,b,c\n"]
    whole = ["a,b,c\n"]
    for n in range(ROWS):
        fields = [str(n), '"x,\n""y"""' if n % 7 else "x", "1"]
        kept = fields[: 3 - (n % 5 == 0) - (n % 10 == 0)]
        short.append(",".join(kept) + ("\r\n" if n % 3 == 0 else "") + ("\n" if n % 3 > 0 else ""))
        whole.append(",".join(kept + [""] * (3 - len(kept))) + "\n")
    name = "x.csv.gz" if packed else "x.csv"
    (tmp_path / name).write_bytes(gzip.compress("".join(short).encode()) if packed else "".join(short).encode())
    (tmp_path / "y.csv").write_text("".join(whole))
    with pytest.raises(mr.BadRecordError, match=r"fewer fields than the 3 of the header: .*, row 1, .* using --fill"):
        answer(mr.read_csv(tmp_path / name))
    filled = mr.read_csv(tmp_path / name, fill=True)
    wanted = mr.read_csv(tmp_path / "y.csv")
    assert answer(filled, executor) == answer(wanted)
    result = filled.write_csv(tmp_path / "out", split=50_000, single=True, executor=executor)
    assert list(result.read()) == wanted.collect(HERE)


def test_a_short_row_shows_its_types_and_its_faults(shell):
    shell.write("x.csv", b"a,b\n1.5\n2\nx\n")
    assert shell.run("schema", "--fill", "x.csv").out == b"column  type\na       string\nb       int\n"
    how = ("convert", "--fill", "--type", "a=float", "--to", "jsonl")
    assert shell.run(*how, "x.csv").failed(3, "not a number of type float: x.csv, row 3, byte 10, column a")
    done = shell.run(*how, "--skip-bad", "1", "--skipped", "bad", "x.csv")
    assert done.out == b'{"a":1.5,"b":null}\n{"a":2.0,"b":null}\n'
    assert b'"row": 3, "byte": 10' in (shell.folder / "bad").read_bytes()


def test_the_last_value_of_a_duplicate_key_wins(shell):
    lines = [b'{"a": 1}', b'{"a": 1, "u": {"b": 1, "b": 2.50}, "a": 3}', b'{"a": "x"}', b'{"a": 5, "a": "x"}']
    shell.write("x.jsonl", b"\n".join(lines[:2]) + b"\n")
    assert shell.run("head", "x.jsonl").failed(3, "object with a duplicate key: x.jsonl, line 2", "--duplicates last")
    how = ("aggregate", "--by", "u.b", "--agg", "sum:a", "--duplicates", "last", "--type", "u.b=string")
    assert shell.run(*how, "x.jsonl").out == b"u.b,sum_a\n,1\n2.50,3\n"
    shell.write("y.jsonl", b"\n".join([lines[0], lines[1], lines[3]]) + b"\n")
    done = shell.run(*how, "--type", "a=int", "y.jsonl")
    assert done.failed(3, "not of type int: y.jsonl, line 3, ", 'column a: "x"')


def test_a_value_that_a_later_one_replaces_may_have_any_type(shell):
    for line, last in ((b'{"a":"x","a":2}\n', b'{"a":2}\n'), (b'{"a":1,"a":"x"}\n', b'{"a":"x"}\n')):
        shell.write("x.jsonl", line * 3)
        assert shell.run("convert", "--to", "jsonl", "--duplicates", "last", "x.jsonl").out == last * 3


def test_lines_before_the_header_can_be_skipped(shell):
    """A quote in them has no partner, and the names of the columns are there twice."""
    text = b'# made by "us\n\na,a\n' + b'1,"x\ny"\n' * 20_000
    shell.write("x.csv", text)
    done = shell.run("schema", "--skip-lines", "2", "--no-detect", "x.csv")
    assert done.failed(3, "'a': rename", "--skip-lines 1 --header a,b,c")
    how = ("aggregate", "--by", "k", "--agg", "count", "--skip-lines", "3", "--header", "k,t", "--split", "4K")
    for workers in ("0", "2"):
        assert shell.run(*how, "-j", workers, "x.csv").out == b"k,count\n1,20000\n"
    assert shell.run("head", "--skip-lines", "2", "x.jsonl").failed(3, "x.jsonl")


def test_invalid_lenient_reading_options_are_refused(shell):
    shell.write("x.csv", b"a\n1\n")
    shell.write("x.jsonl", b'{"a": 1}\n')
    assert shell.run("head", "--fill", "x.jsonl").failed(2, "--fill applies only to CSV")
    assert shell.run("head", "--duplicates", "last", "x.csv").failed(2, "--duplicates applies only to JSON Lines")
    assert shell.run("head", "--skip-lines", "-1", "x.csv").failed(2, "lines to skip: -1")
    with pytest.raises(mr.UsageError, match="duplicates='first': write error or last"):
        mr.read_jsonl(shell.folder / "x.jsonl", duplicates="first")

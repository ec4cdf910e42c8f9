"""``mrcore aggregate`` and the same job in Python: exact groups, the same bytes however it runs, and clear refusals."""

import csv
import io
import os
import random
import signal
from collections import defaultdict

import pytest
from each import some
from marked_jobs import wait_for

import mrcore as mr

WAYS = [("-j", "0"), ("-j", "2"), ("-j", "0", "--split", "700"), ("-j", "2", "--split", "2KiB", "--memory", "64MiB")]
AGGREGATES = "n=count,count:price,sum:price,sum:pieces,mean:price,min:note,last:pieces"
WHAT = ("--by", "city", "--by", "kind", "--agg", AGGREGATES)


@pytest.fixture(scope="module")
def table():
    """CSV with quotes that hold line ends, nulls, and rows in no order; and its rows."""
    draw = random.Random(5)
    rows = []
    for number in range(600):
        note = draw.choice(["plain", 'a "word"', "two\nlines,\nand more", "", "é", None])
        price = draw.choice([None, round(draw.normalvariate(0, 1e6), 2), 0.1, 1e-9])
        pieces = draw.choice([None, number])
        rows.append((draw.choice(["Rome", "Oslo", "Bern, CH"]), draw.randrange(4), price, pieces, note))
    text = "city,kind,price,pieces,note\n"
    for row in rows:
        text += ",".join(map(field, row)) + "\n"
    return text.encode(), rows


def field(value):
    if isinstance(value, str):
        return '"' + value.replace('"', '""') + '"'
    return "" if value is None else repr(value)


def test_aggregate_output_is_identical_in_every_execution_mode(shell, table):
    text, rows = table
    shell.write("x.csv", text)
    found = [shell.run("aggregate", *WHAT, *way, "x.csv") for way in WAYS]
    assert {(done.status, done.out, done.err) for done in found} == {(0, found[0].out, b"")}
    groups = defaultdict(list)
    for row in rows:
        groups[row[:2]].append(row)
    lines = list(csv.reader(io.StringIO(found[0].out.decode(), newline="")))
    names = "city kind n count_price sum_price sum_pieces mean_price min_note last_pieces"
    assert " ".join(lines[0]) == names
    assert [(line[0], int(line[1]), int(line[2])) for line in lines[1:]] == [
        (*key, len(group)) for key, group in sorted(groups.items())
    ]
    for line, (_, group) in zip(lines[1:], sorted(groups.items()), strict=True):
        assert int(line[5]) == sum(row[3] for row in group if row[3] is not None)


@pytest.mark.slow
@pytest.mark.parametrize("parts", some(["1", "3"], 1))
def test_part_files_have_a_header_each_and_are_read_back(shell, table, parts):
    shell.write("x.csv", table[0])
    whole = shell.run("aggregate", *WHAT, "x.csv").out
    found = []
    for number, way in enumerate(WAYS):
        assert shell.run("aggregate", *WHAT, *way, "-R", parts, "-o", f"out{number}", "x.csv").status == 0
        found.append([path.read_bytes() for path in sorted((shell.folder / f"out{number}").glob("part-*"))])
    assert all(each == found[0] for each in found)
    head, _, _ = whole.partition(b"\n")
    assert len(found[0]) == int(parts) and all(part.startswith(head + b"\n") for part in found[0])
    rest = b"".join(part.removeprefix(head + b"\n") for part in found[0])
    assert sorted(rest) == sorted(whole.removeprefix(head + b"\n"))


def test_python_gives_the_same_rows_in_both_tiers(shell, table, monkeypatch):
    shell.write("x.csv", table[0])
    monkeypatch.chdir(shell.folder)
    rows = mr.read_csv("x.csv")
    aggregates = {
        "n": mr.count(),
        "c": mr.count("price"),
        "s": mr.sum("price"),
        "m": mr.mean("pieces"),
        "a": mr.min("note"),
        "z": mr.max("price"),
        "f": mr.first("note"),
        "l": mr.last("pieces"),
    }
    native = rows.group_by("city", "kind").agg(**aggregates)
    assert "native" in native.explain()
    found = native.collect(mr.Inline())
    assert found == rows.map(dict).group_by("city", "kind").agg(**aggregates).collect(mr.Inline())
    assert [tuple(row.values()) for row in rows.collect(mr.Inline())] == table[1]
    written = native.write_csv("out", reducers=3, executor=mr.Inline())
    assert sorted(written.read(), key=str) == sorted(found, key=str)
    some = rows.filter(lambda row: row["note"] == "two\nlines,\nand more")
    kept = some.write_csv("some.csv", single=True, executor=mr.Local(workers=2), split=900)
    assert list(kept.read()) == some.collect(mr.Inline()) != []


@pytest.mark.parametrize("workers", [0, 2])
def test_each_task_runs_at_most_twice_for_quotes(shell, monkeypatch, workers):
    """Most of the file is one quoted field that looks like rows."""
    shell.write("x.csv", b'k,v\n1,"' + b"2,3\n" * 5000 + b'"\n4,5\n')
    monkeypatch.chdir(shell.folder)
    groups = mr.read_csv("x.csv").group_by("k").agg(n=mr.count())
    executor = mr.Local(workers=workers) if workers else mr.Inline()
    result = groups.write_csv("o", split=1000, executor=executor)
    assert list(result.read()) == [{"k": 1, "n": 1}, {"k": 4, "n": 1}]
    assert result.counters["map_tasks"] == 21


@pytest.mark.sampled(2)
@pytest.mark.parametrize("way", some(map(list, WAYS), 0, 1))
def test_a_faulty_row_ends_the_job_or_is_left_out(shell, way):
    shell.write("x.csv", b"k,v\n" + b"1,2\n" * 300_000 + b"1,x\n" + b"1,2\n" * 10)
    what = ("aggregate", "--by", "k", "--agg", "sum:v", *way[:2], "--split", "600KB", "x.csv")
    done = shell.run(*what)
    assert done.failed(3, "not a number of type int: x.csv, row 300001, byte 1200006, column v: 'x'", "--type v=string")
    done = shell.run(*what, "--skip-bad", "1", "-v")
    assert (done.status, done.out) == (0, b"k,sum_v\n1,600020\n")
    assert b"mrcore: 300,010 records, 1 lines" in done.err


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (("--by", "k"), 2, "aggregate requires --agg: write --agg count"),
        (("--by", "k", "--agg", "x=sum:v,x=count"), 2, "duplicate result name 'x'"),
        (("--by", "k", "--agg", "cuont"), 2, "unknown aggregate 'cuont': did you mean 'count'"),
        (("--by", "kk", "--agg", "count"), 2, "no column 'kk': did you mean 'k'? The columns are k, v"),
        (("--by", "k", "--agg", "sum:s"), 2, "no column 's'"),
        (("--by", "k", "--agg", "sum:v", "--type", "v=string"), 2, "needs a numeric column, but"),
        (("--by", "k", "--agg", "sum"), 2, "needs a column: write sum:COLUMN"),
        (("--by", "k", "--agg", "count", "--delimiter", ";;"), 2, "delimiter must be one ASCII character"),
        (("--by", "k", "--agg", "sum:v", "--type", "v"), 2, "--type v: write COLUMN=TYPE"),
    ],
)
def test_invalid_aggregate_arguments_are_refused(shell, arguments, status, message):
    shell.write("x.csv", b"k,v\n1,2\n")
    shell.run("aggregate", *arguments, "x.csv").failed(status, message)


def test_aggregate_reads_other_dialects_and_files_without_rows(shell):
    shell.write("x.tsv", b"1\t2,5\n1\tNA\n")
    done = shell.run(
        "aggregate",
        "--header",
        "k,v",
        "--delimiter",
        "tab",
        "--null",
        "NA",
        "--by",
        "k",
        "--agg",
        "count:v,first:v",
        "--decimal",
        ".",
        "x.tsv",
    )
    assert (done.status, done.out) == (0, b'k,count_v,first_v\n1,1,"2,5"\n')
    shell.write("empty.csv", b"k,v\n")
    assert shell.run("aggregate", "--by", "k", "--agg", "count", "empty.csv").out == b"k,count\n"


def test_a_sum_that_leaves_int64_is_refused(shell):
    shell.write("x.csv", b"k,v\n1,9223372036854775807\n1,1\n")
    done = shell.run("aggregate", "--by", "k", "--agg", "sum:v", "x.csv")
    assert done.failed(1, "a sum overflowed int64: sum_v: read its column as floats, with --type v=float")


@pytest.mark.slow
@pytest.mark.parametrize("encoding", some(["cp1252", "utf-16", "utf-16-le", "utf-8-sig"], 0, 1))
def test_aggregate_reads_other_encodings_at_any_split(shell, encoding):
    """Tasks read the text as UTF-8, so line ends and quotes are found in it, wherever it is cut."""
    text = "k,v\n" + "".join(f'"é{number % 3}\n",{number}\n' for number in range(5000))
    shell.write("x.csv", text.encode(encoding))
    what = ("aggregate", "--by", "k", "--agg", "count,sum:v", "--encoding", encoding)
    shell.write("plain.csv", text.encode())
    wanted = shell.run(*what[:5], "plain.csv").out
    for way in WAYS:
        assert shell.run(*what, *way, "x.csv").out == wanted
    assert shell.run(*what, stdin_bytes=text.encode(encoding)).out == wanted
    shell.write("x.csv", text.encode(encoding) + "x\n".encode(encoding))
    assert shell.run(*what, "x.csv").failed(3, "x.csv, row 5001")


def test_input_in_an_undeclared_encoding_is_reported(shell):
    what = ("aggregate", "--by", "k", "--agg", "count", "x.csv")
    shell.write("x.csv", "k\né\n".encode("utf-16-be"))
    assert shell.run(*what).failed(3, "text in UTF-16: x.csv: add --encoding utf-16-be")
    shell.write("x.csv", b"k,v\r1,2\r")
    assert shell.run(*what, "--no-detect").failed(3, "lines end in CR without LF: x.csv")
    shell.write("x.csv", "k\né\n".encode("cp1252"))
    assert shell.run(*what).failed(3, "x.csv, row 1, byte 2, column k: ", "such as --encoding cp1252")
    assert shell.run(*what, "--type", "k=binary").status == 0
    shell.write("x.csv", b"k\n\x81\n")
    assert shell.run(*what, "--encoding", "cp1252").failed(3, "not cp1252: x.csv, byte 2: give another encoding")
    assert shell.run(*what, "--encoding", "base64").failed(2, "not a text encoding: 'base64'")


@pytest.mark.slow
def test_a_killed_job_is_resumed(shell):
    draw = random.Random(8)
    rows = [f"{draw.randrange(50_000)},{number}\n" for number in range(400_000)]
    shell.write("x.csv", ("k,v\n" + "".join(rows)).encode())
    job = ("aggregate", "--by", "k", "--agg", "count,sum:v", "--split", "50KB", "-j", "1", "-R", "1", "x.csv")
    with shell.start(*job, "-o", "out") as process:
        wait_for(lambda: len(list((shell.folder / "out" / "_work").glob("p0.0.*"))) > 5)
        os.killpg(process.pid, signal.SIGKILL)
    assert shell.run(*job, "-o", "out", "--resume").status == 0
    parts = sorted((shell.folder / "out").glob("part-*"))
    assert b"".join(part.read_bytes() for part in parts) == shell.run(*job).out


@pytest.mark.slow
@pytest.mark.parametrize("way", some(map(list, WAYS[:3]), 2))
def test_a_stray_quote_costs_one_row_wherever_the_file_is_cut(shell, monkeypatch, way):
    rows = [f"a,{'5' + chr(34) + ' pipe' if number in (700, 1500, 1501) else number}\n" for number in range(3000)]
    rows[1600:1610] = [f'a,"{"a,1" + chr(10)}{number}"\n' for number in range(10)]
    for name in ("w.csv", "x.csv"):
        shell.write(name, ("k,v\n" + "".join(rows)).encode())
    monkeypatch.chdir(shell.folder)
    how = ("--skip-bad", "6", "--no-lazy-quotes", *way)
    done = shell.run("aggregate", "--by", "k", "--agg", "count", *how, "w.csv", "x.csv")
    assert (done.status, done.out) == (0, b"k,count\na,5994\n")
    executor = mr.Local(workers=1, skip_bad=3)
    rows = mr.read_csv("x.csv", lazy_quotes=False).map(dict)
    assert len(list(rows.write_jsonl("o", split=700, executor=executor).read())) == 2997
    with pytest.raises(mr.BadRecordError, match="row"):
        rows.write_jsonl("p", split=700, executor=mr.Local(workers=1, skip_bad=2))


def test_rows_that_python_made_are_written_with_their_header(shell, monkeypatch):
    shell.write("x.csv", b"k,v\na,1.5\nb,nan\nb,2\nc,5\n")
    monkeypatch.chdir(shell.folder)
    some = mr.read_csv("x.csv").filter(lambda row: row["k"] != "c")
    groups = some.group_by("k").agg(s=mr.count("v"), m=mr.min("v"), x=mr.max("v"))
    result = groups.write_csv("o.csv", single=True, executor=mr.Inline())
    assert (shell.folder / "o.csv").read_bytes() == b"k,s,m,x\na,1,1.5,1.5\nb,2,2.0,nan\n"
    assert [row["k"] for row in result.read()] == ["a", "b"]
    native = shell.run("aggregate", "--by", "k", "--agg", "s=count:v,m=min:v,x=max:v", "x.csv")
    assert native.out.startswith((shell.folder / "o.csv").read_bytes())


def test_an_initially_empty_column_is_inferred_from_a_file_but_not_a_pipe(shell):
    shell.write("x.csv", b"k,v\n" + b"1,\n" * 400_000 + b"1,9\n1,10\n")
    assert shell.run("aggregate", "--by", "k", "--agg", "max:v", "x.csv").out == b"k,max_v\n1,10\n"
    refused = shell.run("aggregate", "--by", "k", "--agg", "max:v", stdin_bytes=(shell.folder / "x.csv").read_bytes())
    assert refused.failed(2, "no value of 'v' in the first MiB: declare its type")
    assert shell.run("aggregate", "--by", "k", "--agg", "max:v", "--type", "v=int", "x.csv").out == b"k,max_v\n1,10\n"
    shell.write("empty.csv", b"\n\nk,v\n")
    assert shell.run("aggregate", "--by", "k", "--agg", "sum:v", "empty.csv").out == b"k,sum_v\n"


def test_header_and_nulls_refuse_a_bare_str(monkeypatch):
    for wrong in ({"nulls": "NA"}, {"header": "ab"}):
        with pytest.raises(mr.UsageError, match="header and nulls must be lists of str"):
            mr.read_csv("x.csv", **wrong)

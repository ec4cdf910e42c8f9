"""JSON lines, from the command and from Python: the same groups as those of the same rows in CSV."""

import json
import random

import pytest

import mrcore as mr

WAYS = [("-j", "0"), ("-j", "2", "--split", "2KiB"), ("-j", "0", "--split", "700")]
AGGREGATES = "n=count,count:price,sum:price,sum:pieces,mean:price,min:note,last:pieces"


@pytest.fixture(scope="module")
def rows():
    draw = random.Random(7)
    return [
        {
            "city": draw.choice(["Rome", "Oslo", "Bern, CH"]),
            "kind": draw.randrange(4),
            "price": draw.choice([None, round(draw.normalvariate(0, 1e6), 2), 0.1, 1e-9]),
            "pieces": draw.choice([None, number]),
            "note": draw.choice(['a "word"', "two\nlines", "", "é", None]),
        }
        for number in range(600)
    ]


def lines(rows) -> bytes:
    return "".join(json.dumps(row, ensure_ascii=bool(index % 2)) + "\n" for index, row in enumerate(rows)).encode()


def test_groups_are_those_of_the_same_rows_in_csv(shell, rows):
    shell.write("x.jsonl", lines(rows))
    fields = [
        "" if value is None else json.dumps(value, ensure_ascii=False).replace('\\"', '""').replace("\\n", "\n")
        for row in rows
        for value in row.values()
    ]
    text = "\n".join([",".join(rows[0]), *[",".join(fields[at : at + 5]) for at in range(0, len(fields), 5)]])
    shell.write("x.csv", f"{text}\n".encode())
    what = ("aggregate", "--by", "city", "--by", "kind", "--agg", AGGREGATES)
    wanted = shell.run(*what, "-j", "0", "x.csv")
    assert wanted.out.count(b"\n") == 13
    assert {shell.run(*what, *way, "x.jsonl")[:3] for way in WAYS} == {(0, wanted.out, b"")}
    shell.write("wrapped.ndjson", lines([{"row": {"values": row}} for row in rows]))
    inner = [what.replace(":", ":row.values.") for what in AGGREGATES.split(",")]
    by = ("--by", "row.values.city", "--by", "row.values.kind")
    found = shell.run("aggregate", *by, "--agg", ",".join(inner), "wrapped.ndjson")
    assert found.out.split(b"\n")[1:] == wanted.out.split(b"\n")[1:]


def test_python_gets_the_same_rows_in_both_tiers(shell, rows, monkeypatch):
    shell.write("x.jsonl", lines(rows))
    monkeypatch.chdir(shell.folder)
    read = mr.read_jsonl("x.jsonl")
    assert read.collect(mr.Inline()) == rows
    aggregates = {"n": mr.count(), "s": mr.sum("price"), "m": mr.mean("pieces"), "a": mr.min("note")}
    native, python = (some.group_by("kind").agg(**aggregates) for some in (read, read.map(dict)))
    first = native.write_jsonl("n.jsonl", single=True, executor=mr.Inline())
    second = python.write_jsonl("p.jsonl", single=True, executor=mr.Inline())
    assert (shell.folder / "n.jsonl").read_bytes() == (shell.folder / "p.jsonl").read_bytes()
    assert list(first.read()) == list(second.read()) == native.collect(mr.Inline())
    written = read.write_jsonl("out", split=900, executor=mr.Local(workers=2))
    assert list(written.read()) == rows


def test_a_key_beyond_the_sample_is_in_its_row(shell, monkeypatch):
    shell.write("x.jsonl", b'{"a":1}\n' * 200_000 + b'{"a":2,"late":[1]}\n')
    monkeypatch.chdir(shell.folder)
    last = mr.read_jsonl("x.jsonl").filter(lambda row: row["a"] == 2)
    assert last.collect(mr.Inline()) == [{"a": 2, "late": [1]}]
    with pytest.raises(mr.UserCodeError, match="a row has a key that is not a column: 'late'"):
        last.write_csv("o.csv", single=True, executor=mr.Inline())
    done = shell.run("aggregate", "--by", "late", "--type", "late=string", "--agg", "count", "x.jsonl")
    assert done.out == b"late,count\n,200000\n[1],1\n"


def test_any_elements_are_written_as_json(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("a.txt", b"b a b\n")
    counts = mr.read_text("a.txt").words().count()
    assert list(counts.write_jsonl("o", executor=mr.Inline()).read()) == [["a", 1], ["b", 2]]
    elements = [1.5, {"x": float("nan")}, [None, True]]
    mr.from_items(elements).write_jsonl("o.jsonl", single=True, executor=mr.Inline())
    assert (shell.folder / "o.jsonl").read_bytes() == b'1.5\n{"x":null}\n[null,true]\n'
    with pytest.raises(mr.UserCodeError, match="JSON cannot hold set"):
        mr.from_items([{1}]).write_jsonl("p.jsonl", single=True, executor=mr.Inline())


@pytest.mark.sampled(2)
@pytest.mark.parametrize("way", WAYS[:2])
def test_a_faulty_line_ends_the_job_or_is_left_out(shell, way):
    shell.write("x.jsonl", b'{"k":1,"v":2}\n' * 100_000 + b'{"k":1,"v":"x"}\n' + b'{"k":1,"v":2}\n' * 10)
    what = ("aggregate", "--by", "k", "--agg", "sum:v", *way[:2], "--split", "300KB", "x.jsonl")
    message = 'a value that is not of type int: x.jsonl, line 100001, byte 1400011, column v: "x": '
    assert shell.run(*what).failed(3, message)
    done = shell.run(*what, "--skip-bad", "1")
    assert (done.status, done.out) == (0, b"k,sum_v\n1,200020\n")


def test_a_faulty_value_inside_a_row_is_named_or_left_out(shell, monkeypatch):
    shell.write("x.jsonl", b'{"a":[1]}\n{"a":["\\q"]}\n{"a":[3]}\n')
    monkeypatch.chdir(shell.folder)
    read = mr.read_jsonl("x.jsonl")
    with pytest.raises(mr.BadRecordError, match=r"not JSON: .*x.jsonl, line 2, byte 10: fix the line"):
        read.collect(mr.Inline())


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--by", "u", "--agg", "count"), "column 'u' is not scalar: use a field, such as 'u.n', or declare a type"),
        (("--by", "u.m", "--agg", "count"), "no column 'u.m': did you mean 'u.n'"),
        (("--by", "k", "--agg", "sum:u.n"), "needs a numeric column"),
        (("--by", "k", "--agg", "count", "--delimiter", ";"), "--delimiter applies only to CSV"),
        (("--by", "k", "--agg", "count", "y.csv"), "files of several formats: x.jsonl, y.csv: select one format with"),
    ],
)
def test_invalid_aggregate_arguments_for_json_are_refused(shell, arguments, message):
    shell.write("x.jsonl", b'{"u":{"n":"a"},"k":1}\n')
    shell.write("y.csv", b"k\n1\n")
    shell.run("aggregate", "x.jsonl", *arguments).failed(2, message)


def test_a_file_without_json_lines_is_named(shell):
    shell.write("x.jsonl", b"[1, 2]\n")
    refused = shell.run("aggregate", "--by", "a", "--agg", "count", "x.jsonl")
    assert refused.failed(3, "not JSON lines: x.jsonl, line 1: [1, 2] is not an object: write one object per line")
    shell.write("x.jsonl", b'\n{"a": None}\n')
    refused = shell.run("aggregate", "--by", "a", "--agg", "count", "x.jsonl")
    assert refused.failed(3, "x.jsonl, line 2: JSON is malformed: invalid character (byte 6): write one object")
    shell.write("deep.jsonl", b'{"b":1}\n{"a":' + b"[" * 3000 + b"]" * 3000 + b"}\n")
    refused = shell.run("convert", "deep.jsonl")
    assert refused.failed(3, "objects and arrays nested more than 200 deep: deep.jsonl, line 2")

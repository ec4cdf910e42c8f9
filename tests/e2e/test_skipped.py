"""The list of what a job left out: the same for any splits and workers, beside the output or in a file of its own."""

from __future__ import annotations

import gzip
import json
import re

import pytest

import mrcore as mr

ROWS = 4000
FAULTS = {  # by the number of the row, from 1
    3: "1",
    700: "x,2,t",
    1601: '1,2,"a"b',
    1602: "1,2,3,4",
    2999: '1,2,5" pipe',
    ROWS: "1,7x,",
}
WAYS = [("-j", "0"), ("-j", "0", "--split", "900"), ("-j", "2", "--split", "5KB")]
WHAT = ("aggregate", "--by", "k", "--agg", "sum:v", "--type", "k=int", "--type", "v=int", "--no-lazy-quotes")


def rows_with_faults() -> bytes:
    """CSV, in which some sound rows have line ends in quotes."""
    rows = [FAULTS.get(number, '1,2,"a\nb,"' if number % 50 == 0 else "1,2,t") for number in range(1, ROWS + 1)]
    return ("k,v,t\n" + "\n".join(rows) + "\n").encode()


def said_of(shell, path: str) -> list[dict]:
    """What errors say of each faulty row, when it is the first one."""
    found = []
    for skips in range(len(FAULTS)):
        error = shell.run(*WHAT, "-j", "0", "--skip-bad", str(skips), path).err.decode()
        said = re.search(rf"mrcore: (.*): {path}, row (\d+), byte (\d+)(?:, column (\w+))?: ", error)
        assert said, error
        found.append(
            {"file": path, "row": int(said[2]), "byte": int(said[3])}
            | ({"column": said[4]} if said[4] else {})
            | {"reason": said[1], "text": FAULTS[int(said[2])]}
        )
    return found


def listed(path) -> list[dict]:
    return [json.loads(line) for line in path.read_bytes().splitlines()]


@pytest.mark.slow
def test_the_list_says_what_errors_would_say(shell):
    shell.write("x.csv", rows_with_faults())
    wanted = said_of(shell, "x.csv")
    assert [row["row"] for row in wanted] == list(FAULTS)
    for number, way in enumerate(WAYS):
        done = shell.run(*WHAT, *way, "--skip-bad", "6", "-o", f"out{number}", "x.csv")
        assert (done.status, done.out) == (0, b"")
        (note,) = done.err.decode().splitlines()
        assert " 6 records" in note and f"out{number}.report/_skipped.jsonl" in note
        folder = shell.folder / f"out{number}"
        assert listed(folder.with_suffix(".report") / "_skipped.jsonl") == wanted
        assert json.loads((folder / "_manifest.json").read_bytes())["skipped"] == 6
        assert shell.run("inspect", f"out{number}").status == 0
        assert shell.run("wordcount", f"out{number}").out.count(b"\n") == 2  # the list is no input
        assert shell.run(*WHAT, *way, "--overwrite", "-o", f"out{number}", "-q", "x.csv", "--skip-bad", "6").err == b""
    resume = *WHAT, "-j", "0", "--resume", "-o", "out0", "x.csv", "--skip-bad"
    assert shell.run(*resume, "7").status == 0
    assert shell.run(*resume, "5").failed(4, "cannot resume: out0: --skip-bad is 5, was 6")
    shell.write("sound.csv", b"k,v\n1,2\n")
    assert shell.run(*WHAT, "--overwrite", "-o", "out0", "sound.csv").status == 0
    assert not (shell.folder / "out0.report").exists()


@pytest.mark.sampled(3)
@pytest.mark.parametrize("way", WAYS)
def test_skipped_json_lines_are_listed_with_file_and_line(shell, way):
    lines = ['{"k":1,"v":2}', "", '{"k":1,"v":"x"}', "[1]", '{"k":1}{"k":2}', '{"k":1,"v":4}'] * 200
    shell.write("a.jsonl", "\n".join(lines).encode())
    shell.write("b.jsonl.gz", gzip.compress("\n".join(lines).encode()))
    wanted = [
        {"file": name, "line": number, "reason": reason, "text": lines[number - 1]}
        for name in ("a.jsonl", "b.jsonl.gz")
        for number in range(1, len(lines) + 1)
        if (
            reason := {
                3: "a value that is not of type int",
                4: "a line that is not a JSON object",
                5: "a line that is not a JSON object",
            }.get((number - 1) % 6 + 1)
        )
    ]
    done = shell.run(
        "aggregate",
        "--by",
        "k",
        "--agg",
        "sum:v",
        "--type",
        "v=int",
        *way,
        "--skip-bad",
        "2000",
        "--skipped",
        "bad.jsonl",
        "a.jsonl",
        "b.jsonl.gz",
    )
    assert done.out == b"k,sum_v\n1,2400\n"
    (note,) = done.err.splitlines()
    assert b" 1,200 records" in note and b"bad.jsonl" in note
    found = listed(shell.folder / "bad.jsonl")
    assert [{name: row[name] for name in ("file", "line", "reason", "text")} for row in found] == wanted


def test_python_results_have_the_list_of_skipped_records(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("x.csv", rows_with_faults())
    shell.write("old.jsonl", b"")
    read = mr.read_csv("x.csv", types={"k": int, "v": int}, lazy_quotes=False)
    found = []
    for number, split in enumerate((None, 700)):
        executor = mr.Local(workers=1, skip_bad=len(FAULTS), skipped="old.jsonl")
        result = read.map(lambda row: row["v"]).write_text(f"out{number}", split=split, executor=executor)
        found += [list(result.skipped), listed(shell.folder / "old.jsonl")]
        again = read.map(lambda row: row["v"]).write_text(f"out{number}", split=split, executor=executor, resume=True)
        assert again.was_complete
        found.append(list(again.skipped))
    assert found == [said_of(shell, "x.csv")] * 6
    groups = read.group_by("k").agg(n=mr.count())
    sinks = [groups.collect(run=False), read.size(run=False), read.group_by("v").agg(n=mr.count()).collect(run=False)]
    results = mr.run(sinks, executor=mr.Local(workers=1, skip_bad=3 * len(FAULTS)))
    assert [len(result.skipped) for result in results] == [len(FAULTS)] * 3  # each row once


@pytest.mark.slow
def test_records_on_which_functions_fail_are_listed(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("x.txt", b"1\n2\nno\n4\n")
    shell.write("x.csv", b"k\n1\n0\n3,4\n0\n")
    executor = mr.Local(workers=1, skip_bad=3, max_attempts=9)
    lines = mr.read_text("x.txt").map(int).write_text("lines", executor=executor)
    reason = "a function failed on it: ValueError: invalid literal for int() with base 10: b'no'"
    assert lines.skipped == ({"file": "x.txt", "byte": 4, "reason": reason},)
    rows = mr.read_csv("x.csv", types={"k": int}).map(lambda row: 1 / row["k"]).write_text("rows", executor=executor)
    assert [(row["byte"], row["reason"][:10]) for row in rows.skipped] == [
        (4, "a function"),
        (7, "a row with"),
        (10, "a function"),
    ]


@pytest.mark.slow
def test_of_very_many_rows_the_first_are_listed(shell):
    text = "x" * 500
    shell.write("x.csv", ("k,v\n" + f"{text},1\n" * 2000).encode())
    found = set()
    for number, way in enumerate(WAYS):
        done = shell.run(*WHAT, *way, "--skip-bad", "5000", "-o", f"out{number}", "x.csv")
        assert done.err.startswith(b"mrcore: 2,000 records were skipped")
        found.add((shell.folder / f"out{number}.report" / "_skipped.jsonl").read_bytes())
        assert json.loads((shell.folder / f"out{number}" / "_manifest.json").read_bytes())["skipped"] == 2000
    (lines,) = found
    assert 300 < lines.count(b"\n") < 600


@pytest.mark.parametrize("name", ["list.jsonl", "list.jsonl.gz"])
def test_the_list_replaces_an_earlier_list_but_no_other_file_unasked(shell, name):
    shell.write("x.csv", b"k,v\n1,2\n3\n")
    words = "convert", "--skip-bad", "1", "--skipped", name, "x.csv"
    assert shell.run("convert", "--skip-bad", "1", "--to", "jsonl", "-o", name, "x.csv").status == 0
    assert shell.run(*words).failed(4, f"not a list of skipped rows: {name}")
    assert shell.run(*words, "-o", "y.csv", "--overwrite").status == shell.run(*words).status == 0


def test_the_list_replaces_no_input(shell):
    shell.write("x.csv", b"k,v\n1,2\n")
    done = shell.run(*WHAT, "--skipped", "x.csv", "x.csv", "-o", "out", "--overwrite")
    assert done.failed(4, "input file is output file: x.csv: choose another location with --skipped")
    assert shell.run(*WHAT, "--skipped", "none/x", "x.csv").failed(4, "cannot write: none/x")


@pytest.mark.parametrize(
    ("verb", "name", "text"),
    [
        ("convert", "x.csv", b"a,b\n1,2\n3\n"),
        ("convert", "x.jsonl", b'{"text": "a"}\n{"text"\n'),
        ("mask", "x.jsonl", b'{"text": "a"}\n{"text"\n'),
    ],
)
def test_the_remedy_shows_that_skip_bad_takes_a_number(shell, verb, name, text):
    assert b"with --skip-bad N" in shell.run(verb, "-j", "0", shell.write(name, text)).err

"""The command on a terminal of some columns: what is seen there at each moment, and what stands there in the end."""

import os

import pytest
from terminal_screen import moments, read_all, read_until, seen, terminal, typed, typed_here

TEXT = b"a b\n" + b"b c\n" * 3
JOB = b"""
import os, sys, time
import mrcore as mr

class Count(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()
    def map(self, record, ctx):
        ctx.status("\\u6f22\\u5b57" * 30)
        if "c" in record:
            ctx.log("a line of the log")
        for word in record.split():
            yield word, 1

class Prints(Count):
    def map(self, record, ctx):
        ctx.status("reading " + record)
        print("printed", record)
        print("and", "noted", file=sys.stderr)
        yield from super().map(record, ctx)

class Fails(Count):
    def map(self, record, ctx):
        ctx.status("reading " + record)
        raise ValueError("no")
"""
COUNTS = ["a       1", "b       4", "c       3"]
LOG = ["mrcore: log: a line of the log"] * 3


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("command", "rows"),
    [
        (("wordcount", "x"), COUNTS),
        (("top", "2", "x"), ["b       4", "c       3"]),
        (("distinct", "x"), ["3"]),
        (("ngrams", "x"), ["a b     1", "b c     3"]),
        (("index", "x"), ["a       x", "b       x", "c       x"]),
        (("run", "-j", "0", "job.py:Count", "x"), LOG + COUNTS),
    ],
)
def test_the_progress_line_never_mixes_with_results_or_logs_at_any_width(shell, monkeypatch, command, rows):
    monkeypatch.chdir(shell.folder)
    shell.write("x", TEXT)
    shell.write("job.py", JOB)
    for columns in (0, 10, 30, 80):
        status, text = typed_here(columns, *command)
        width = columns or 80
        assert status == 0
        assert seen(text, width).rows == [
            row[at : at + width].rstrip()
            for row in rows
            for at in range(0, len(row), width)  # the log is not cut
        ]
        assert "mrcore: "[: width - 1] in text
        for moment in moments(text, width):
            assert not any("map" in row or "reduce" in row for row in moment.wrapped)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", [("wordcount", "-j", "2", "--split", "1", "x"), ("run", "-j", "1", "job.py:Count", "x")]
)
def test_the_progress_line_never_mixes_with_results_or_logs_with_workers(shell, command):
    shell.write("x", TEXT)
    shell.write("job.py", JOB)
    status, text = typed(shell, 40, *command)
    assert (status, seen(text, 40).rows) == (0, (LOG if command[0] == "run" else []) + COUNTS)
    assert "\rmrcore: " in text


def test_the_progress_line_never_mixes_with_text_printed_inline(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("x", b"a\nc\n")
    shell.write("job.py", JOB)
    status, text = typed_here(50, "run", "-j", "0", "job.py:Prints", "x")
    assert status == 0
    noted = ["printed a", "and noted", "printed c", "and noted", *LOG[:1], "a       1", "c       1"]
    assert seen(text, 50).rows == noted
    assert "\rmrcore: " in text


@pytest.mark.slow
@pytest.mark.parametrize("workers", ["0", "1"])
def test_the_progress_line_never_mixes_with_tracebacks_or_errors(shell, workers):
    shell.write("x", b"a\n")
    shell.write("job.py", JOB)
    status, text = typed(shell, 400, "run", "-j", workers, "job.py:Fails", "x")
    rows = seen(text, 400).rows
    assert status == 1
    assert rows[0] == "Traceback (most recent call last):"
    assert rows[-1].startswith("mrcore: ValueError: no: x, byte 0")
    assert "\rmrcore: " in text
    assert not any("map 0 %" in row for row in rows)


def test_reading_a_terminal_is_announced_and_typed_text_is_not_overdrawn(shell):
    status, text = typed(shell, 80, "wordcount", keys=b"b a\nb\n\x04")
    assert status == 0
    rows = seen(text, 80).rows
    assert rows[-2:] == ["a       1", "b       2"]
    assert sorted(rows[:-2]) == ["b", "b a", "mrcore: reading standard input (end with Ctrl-D)"]  # who is first, varies
    assert "map" not in text


def test_no_input_hint_is_shown_unless_the_terminal_is_read(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("x", TEXT)
    for command in (("wordcount", "x"), ("wordcount", "--dry-run")):
        status, text = typed_here(80, *command)
        assert status == 0
        assert "Ctrl-D" not in text


def test_a_job_without_text_input_does_not_say_that_it_reads_it(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    shell.write("job.py", b"import mrcore as mr\ndef job(inputs):\n    return mr.from_items([1]).key_by(str)\n")
    status, text = typed_here(80, "run", "-j", "0", "job.py:job")
    assert (status, seen(text, 80).rows) == (0, ["1       1"])


def test_the_progress_line_is_shown_while_waiting_for_a_stream(shell):
    """The stream ends only after the line was drawn."""
    reader, writer = os.pipe()
    with terminal(40) as (ours, theirs):
        process = shell.start("wordcount", stdin=reader, stdout=theirs, stderr=theirs)
        os.close(theirs)
        os.close(reader)
        os.write(writer, TEXT)
        before = read_until(ours, "\rmrcore: ")
        os.close(writer)
        text = before + read_all(ours)
        assert process.wait() == 0
    assert "\rmrcore: " in before
    assert seen(text, 40).rows == COUNTS

"""``mrcore stream``: runs streams, and asks, stops and drains them from another process."""

import json
import os
import re
import signal
import sys
import time

import pytest
from each import some

import mrcore as mr
from mrcore.cli.parsing import parse
from mrcore.cli.stop_requests import StopRequests

JOB = b"""
import mrcore as mr

def _rows(inputs, **how):
    return mr.read_csv(inputs, types={"s": int, "user": str}, **how).with_time("s", unit="s", disorder="0s")

def clicks(inputs, size="10s"):
    return _rows(inputs, follow=True).window(mr.Tumbling(size)).group_by("user").agg(n=mr.count())
"""
MORE = b"""
def placed(inputs): return clicks(inputs).write_jsonl("placed", run=False)
def ending(inputs): return _rows(inputs).window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
def number(inputs): return 5
def failing(inputs): return clicks(inputs).map(lambda row: 1 / 0)
"""
ROWS = b"s,user\n1,ann\n2,bob\n3,ann\n12,ann\n25,bob\n"
WHOLE = ["00:00:00 ann 2", "00:00:00 bob 1", "00:00:10 ann 1", "00:00:20 bob 1"]
RUN = ("stream", "run", "job.py", "in.csv", "-o", "out", "--state", "state")


@pytest.fixture
def folder(shell, monkeypatch, tmp_path):
    """The folder of the command, with a job and its input; it knows of no other streams."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "history")
    shell.write("job.py", JOB)
    shell.write("in.csv", ROWS)
    return shell


@pytest.fixture
def stream(folder):
    """The same stream in this process, which goes on while commands ask for it."""
    rows = mr.read_csv(folder.folder / "in.csv", types={"s": int, "user": str}, follow=True)
    counts = rows.with_time("s", unit="s", disorder="0s").window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
    handle = mr.submit(
        [counts.write_csv(folder.folder / "out", run=False)], state=folder.folder / "state", snapshot="1h"
    )
    try:
        wait(lambda: list(folder.folder.glob("out/epoch-*")))
        yield handle
    finally:
        handle.stop()


def wait(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def rows_of(folder):
    lines = [line for path in sorted(folder.glob("epoch-*/part-*")) for line in path.read_text().splitlines()]
    return [f"{line[11:19]} {' '.join(line.split(',')[2:])}" for line in lines if line[0] == "1"]


def said(done, status=0):
    assert done.status == status, done
    return done.out.decode()


def test_rows_go_where_the_command_says_and_arguments_to_the_function(folder):
    done = folder.run(*RUN, "--drain", "--format", "jsonl", "--", "1h")
    assert (done.status, done.out) == (0, b"")
    assert done.err.endswith(b"out: drained after 2 rows in 1 epoch\n")
    (path,) = folder.folder.glob("out/epoch-*/*")
    assert [json.loads(line)["n"] for line in path.read_text().splitlines()] == [3, 2]


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("number", "status", "outcome"),
    some(
        [
            (signal.SIGINT, 130, "stopped"),
            (signal.SIGTERM, 143, "stopped"),
            (signal.SIGKILL, -signal.SIGKILL, "crashed"),
        ],
        0,
        2,
        rest="slow",
    ),
)
def test_the_same_command_resumes_after_a_signal(folder, number, status, outcome):
    with folder.start(*RUN) as process:
        wait(lambda: rows_of(folder.folder / "out"))
        process.send_signal(number)
        _, err = process.communicate(timeout=60)
    assert process.returncode == status
    assert number == signal.SIGKILL or err.endswith(b"ed: state: run the same command to resume\n")
    assert [one["status"] for one in json.loads(said(folder.run("stream", "list", "--json")))] == [outcome]
    said(folder.run(*RUN, "--drain"))
    assert rows_of(folder.folder / "out") == WHOLE


def test_the_terminal_status_line_shows_stream_progress(folder, monkeypatch, capfd):
    monkeypatch.chdir(folder.folder)
    monkeypatch.setattr("sys.meta_path", [*sys.meta_path])
    monkeypatch.setattr("sys.path", [*sys.path])
    monkeypatch.setattr("os.isatty", lambda fd: True)
    arguments = parse([*RUN, "--drain"])
    arguments.requests = StopRequests()
    assert arguments.run(arguments, set()) == 0
    assert re.search(r"mrcore: epoch \d+, 4 rows", capfd.readouterr().err)


def test_a_stream_stopped_by_another_process_can_resume(folder, stream):
    state = str(folder.folder / "state")
    assert said(folder.run("stream", "stop", "state")) == f"{state}: stopped\n"
    assert not stream.wait().is_drained
    assert not os.path.exists(f"{state}/socket")
    assert said(folder.run("stream", "stop", "state")) == f"{state}: not running: nothing to do\n"
    assert folder.run("stream", "drain", "state").failed(2, "repeat the command that started it, with --drain")


def test_another_process_can_drain_a_stream(folder, stream):
    state = str(folder.folder / "state")
    assert said(folder.run("stream", "drain", "state")) == f"{state}: drained\n"
    assert rows_of(folder.folder / "out") == WHOLE
    assert said(folder.run("stream", "drain", "state")) == f"{state}: already drained: nothing to do\n"


def test_show_reports_progress_during_and_after_a_stream(folder, stream):
    with open(folder.folder / "in.csv", "a") as file:
        file.write("26,ann")  # a row that has not ended
    shown = json.loads(said(folder.run("stream", "show", "state", "--json")))
    assert (shown["state"], shown["pid"], shown["rows"]) == ("running", os.getpid(), 3)
    assert (shown["watermark"], shown["lag_bytes"]) == ("1970-01-01T00:00:24.999999", len("26,ann"))
    assert "backpressure" in said(folder.run("stream", "show", "state"))
    stream.stop()
    lines = [" ".join(line.split()) for line in said(folder.run("stream", "show", "state")).splitlines()]
    assert lines[0] == f"stream {folder.folder}/state: stopped, epoch 2"
    assert "lag 6 B" in lines and any(line.startswith("checkpoint epoch 2, at ") for line in lines)
    assert lines[-1] == f"{folder.folder}/in.csv active 1970-01-01T00:00:24.999999 5 {len(ROWS)} 6 B"


def test_inspect_shows_epochs_and_replay_makes_their_rows_again(folder, stream):
    about = json.loads(said(folder.run("stream", "inspect", "state", "--json")))
    (epoch,) = about["epochs"]
    assert (about["snapshot"], epoch["rows"], epoch["partitions"][0]["offset"]) == (None, 3, len(ROWS))
    lines = said(folder.run("stream", "inspect", "state")).splitlines()
    assert lines[-1].split() == ["1", "1970-01-01T00:00:24.999999", "3", f"{folder.folder}/in.csv:{len(ROWS)}"]
    (published,) = folder.folder.glob("out/epoch-*/*")
    assert said(folder.run("stream", "replay", "state", "1")) == published.read_text()
    assert folder.run("stream", "replay", "state", "7").failed(2, "choose one from 1 to 1")
    with open(folder.folder / "in.csv", "r+") as file:
        file.write(ROWS.decode().replace("bob", "eve", 1))
    assert folder.run("stream", "replay", "state", "1").failed(3, "lost: ", "in.csv, byte 0: ")


def test_replay_reports_rows_that_differ_from_the_published_ones(folder):
    # The edit lies far from both ends of the file, so the file is still recognized.
    padding = b"ann\n" * 5000
    folder.write("in.csv", b"user\n" + padding + b"bob\n" + padding)
    rows = mr.read_csv(folder.folder / "in.csv", follow=True).filter(mr.col("user") != "ann")
    handle = mr.submit([rows.write_csv(folder.folder / "out", run=False)], state=folder.folder / "state", snapshot="1h")
    try:
        wait(lambda: list(folder.folder.glob("out/epoch-*")))
        assert b"identical" in folder.run("stream", "replay", "state", "1").err
        with open(folder.folder / "in.csv", "r+b") as file:
            file.seek(len(b"user\n" + padding))
            file.write(b"eve")
        replay = folder.run("stream", "replay", "state", "1")
    finally:
        handle.stop()
    assert b"eve" in replay.out
    assert b"different from the published output" in replay.err


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("words", "status", "text"),
    [
        ("run job.py:ending in.csv -o out --state new", 2, "ending has only bounded input: read it with follow=True"),
        ("run job.py:clicks in.csv --state new", 2, "the stream has no output: name a directory with -o"),
        ("run job.py:placed in.csv -o out --state new", 2, "placed returns a sink with its own output: remove -o"),
        ("run job.py:number in.csv -o out --state new", 2, "number returned int, which cannot run"),
        (
            "run job.py in.csv -o out --state new",
            2,
            "ambiguous job: job.py has clicks, placed, ending, number, failing",
        ),
        ("run job.py:clicks in.csv -o out --state state", 4, "the stream is already running: "),
        ("run job.py:clicks in.csv -o out --state .", 4, "it contains in.csv: choose a new one"),
        ("show nothing", 2, "no stream state found: nothing"),
    ],
)
def test_an_invalid_stream_command_gives_a_one_line_error_with_a_remedy(folder, stream, words, status, text):
    folder.write("job.py", JOB + MORE)
    assert folder.run("stream", *words.split()).failed(status, text)


def test_the_state_of_another_program_is_refused(folder):
    said(folder.run(*RUN, "--drain"))
    assert folder.run(*RUN, "--", "5s").failed(2, "state belongs to a different stream", "use a new state and output")


def test_show_reports_why_a_stream_failed(folder):
    folder.write("job.py", JOB + MORE)
    done = folder.run("stream", "run", "job.py:failing", "in.csv", "-o", "out", "--format", "jsonl", "--state", "state")
    assert done.status == 1
    lines = [" ".join(line.split()) for line in said(folder.run("stream", "show", "state")).splitlines()]
    assert lines[0] == f"stream {folder.folder}/state: failed, epoch 0"
    assert "ZeroDivisionError" in lines[1] and lines[1].startswith("error ")


def test_list_is_empty_where_no_stream_ran(folder):
    (note,) = folder.run("stream", "list").err.splitlines()
    assert b"no streams" in note


def test_a_stream_that_ends_in_a_function_is_told_to_write_jsonl(folder):
    folder.write("job.py", JOB + b"def mapped(inputs): return clicks(inputs).map(dict)\n")
    done = folder.run("stream", "run", "job.py:mapped", *RUN[3:])
    assert done.status == 2 and b"--format jsonl" in done.err, done.err

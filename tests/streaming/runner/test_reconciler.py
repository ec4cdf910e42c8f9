"""A replay that differs: what a sink has committed stays, and it gets the replayed rows of the other epochs."""

import json
import os
import random
import signal
import subprocess
import sys

import pytest
import sqlite_sink
from dying_worker import DEATH
from killed_streams import lines_of
from sqlite_sink import SCHEMA, SqliteSink, add_input, followed, query, stored_ids, wait_for
from watched_streams import Crash, crash, cut_behind

import mrcore as mr
from mrcore.streaming.epochs import ledger


@pytest.fixture(autouse=True)
def lenient_replays(monkeypatch):
    monkeypatch.delenv("MRCORE_STRICT_REPLAY")
    monkeypatch.setattr(ledger, "HASTE_US", 1 << 40)  # so that each crash replays all epochs


def stamped(folder, run, ids=range(100)):
    """Returns the same program each time. It keeps some IDs, and writes the name of the run into their rows."""
    path = folder / "run"
    path.write_text(" ".join([run, *map(str, ids)]))

    def stamp(row) -> str:
        run, *ids = path.read_text().split()
        return run if str(row["id"]) in ids else "dropped"

    return followed(folder).with_columns(text=stamp).filter(mr.col("text") != "dropped")


def submit(folder, *sinks, **options):
    return mr.submit(list(sinks), state=folder / "state", snapshot="1h", epoch="1ms", **options)


def table(folder, rows, fails_at=None, name="db", **attributes):
    def hook(event):
        if event == fails_at:
            raise Crash

    return rows.submit(SqliteSink(folder / name, hook, name=name, **attributes), run=False)


def stored(folder, name="db"):
    return " ".join(f"{number}{run}" for number, run in query(folder / name, "select id, text from rows"))


def written(folder):
    return " ".join(lines_of(folder / "out")).replace(",", "")


def fail(folder, *sinks, **options):
    with pytest.raises(mr.UserCodeError, match="Crash"):
        submit(folder, *sinks, **options).wait()


@pytest.mark.parametrize(("ids", "replayed"), [([0, 1, 2], "0b 1b 2b "), ([1], "1b "), ([], "")])
def test_each_sink_takes_one_version_of_an_epoch(tmp_path, capsys, ids, replayed):
    calls = []

    def sinks(rows, fails_at=None):
        each = mr.ForEachEpoch(lambda epoch, rows: calls.extend(f"{row['id']}{row['text']}" for row in rows))
        return [
            table(tmp_path, rows, name="first"),
            table(tmp_path, rows, fails_at),
            rows.write_csv(tmp_path / "out", run=False),
            rows.submit(each, run=False),
        ]

    add_input(tmp_path, range(3))
    fail(tmp_path, *sinks(stamped(tmp_path, "a", [0, 1]), "rows"))
    add_input(tmp_path, [3])
    stream = submit(tmp_path, *sinks(stamped(tmp_path, "b", [*ids, 3])))
    cut_behind(stream, 4)
    crash(stream)
    (note,) = capsys.readouterr().err.splitlines()
    assert "not deterministic" in note and "rows go to db, " in note and "sinks now differ" in note
    # This replay equals the journal again, but not what most sinks have.
    submit(tmp_path, *sinks(stamped(tmp_path, "a", [0, 1]))).stop()
    add_input(tmp_path, [4])
    submit(tmp_path, *sinks(stamped(tmp_path, "d"))).drain()
    assert stored(tmp_path, "first") == "0a 1a 3b 4d"
    assert stored(tmp_path) == written(tmp_path) == " ".join(calls) == f"{replayed}3b 4d"
    assert not [*tmp_path.glob("out/_staged"), *tmp_path.glob("state/unfinished-*")]


def test_a_damaged_folder_gets_the_replayed_rows(tmp_path):
    add_input(tmp_path, range(2))
    for run in "abc":
        stream = submit(tmp_path, stamped(tmp_path, run).write_csv(tmp_path / "out", run=False))
        cut_behind(stream, 2)
        crash(stream)
        assert written(tmp_path) == f"0{run} 1{run}"
        next(tmp_path.glob("out/epoch-*/*")).write_bytes(b"")


@pytest.mark.parametrize("is_on_disk", [False, True])
@pytest.mark.parametrize(("before", "after"), [([0], []), ([], [1])])
def test_a_view_is_rebuilt_from_the_replayed_rows(tmp_path, is_on_disk, before, after):
    add_input(tmp_path, range(2))
    for ids in (before, after):
        view = mr.View("rows", key="id", at=tmp_path / "view" if is_on_disk else None)
        stream = submit(tmp_path, stamped(tmp_path, "a", ids).submit(view, run=False))
        try:
            cut_behind(stream, 2)
            assert [number for number in range(2) if stream.view.get(number)] == ids
        finally:
            crash(stream)


def commit_a_part(folder):
    """Leaves the sink with two rows of a replay, whose checksum the journal does not have."""
    add_input(folder, range(5))
    fail(folder, table(folder, stamped(folder, "a"), "rows", part_rows=2))
    fail(folder, table(folder, stamped(folder, "b"), "committed", part_rows=2))


def test_a_partly_committed_epoch_is_completed_from_its_files(tmp_path):
    commit_a_part(tmp_path)
    fail(tmp_path, table(tmp_path, stamped(tmp_path, "c", []), "committed", part_rows=2))
    submit(tmp_path, table(tmp_path, stamped(tmp_path, "a"))).drain()
    assert stored(tmp_path) == "0b 1b 2b 3b 4b"


@pytest.mark.parametrize(
    ("choice", "ids", "rest"),
    [("resend", range(5), "0c 1c 2c 3c 4c "), ("resume", range(5), "2c 3c 4c "), ("resume", [0], ""), ("fail", [], "")],
)
def test_missing_files_of_a_partly_committed_epoch_give_an_error_that_names_an_option(tmp_path, choice, ids, rest):
    commit_a_part(tmp_path)
    next(tmp_path.glob("state/unfinished-0/part-*")).write_text("damaged")
    with pytest.raises(mr.UsageError, match=r"first 2 rows .* on_partial='resend' .* on_partial='resume'"):
        submit(tmp_path, table(tmp_path, stamped(tmp_path, "a"))).drain()
    submit(tmp_path, table(tmp_path, stamped(tmp_path, "c", ids)), on_partial=choice).stop()
    add_input(tmp_path, [5])
    submit(tmp_path, table(tmp_path, stamped(tmp_path, "d"))).drain()
    assert stored(tmp_path) == f"0b 1b {rest}5d"


@pytest.mark.parametrize(
    ("has_function", "old", "new", "cause"),
    [
        (False, b"row 500", b"ROW 500", "its input changed"),
        (True, b"row 999", b"ROW 999", "0.csv was modified"),
        (True, b"row 500", b"r\n1,500", "0.csv was modified"),
    ],
)
def test_a_modified_file_is_an_error(tmp_path, has_function, old, new, cause):
    add_input(tmp_path, [0])
    path = tmp_path / "in" / "00000000.csv"
    rows = mr.read_csv(path, follow=True, schema=SCHEMA)
    sink = (rows.filter(lambda row: True) if has_function else rows).write_csv(tmp_path / "out", run=False)
    stream = submit(tmp_path, sink)
    cut_behind(stream, 1)
    with open(path, "a") as file:
        file.write("".join(f"{number},row {number}\n" for number in range(1, 1000)))
    cut_behind(stream, 1000)
    crash(stream)
    before = written(tmp_path)
    path.write_bytes(path.read_bytes().replace(old, new))
    with pytest.raises(mr.CorruptionError, match=f"{cause}.*upgrade=True"):
        submit(tmp_path, sink).drain()
    if old != b"row 999":  # a file with another end counts as replaced, which is a gap
        submit(tmp_path, sink, upgrade=True).stop()
    assert written(tmp_path) == before


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
@pytest.mark.parametrize("has_operator", [False, True])
def test_a_row_that_fails_only_in_the_replay_follows_skip_bad(tmp_path, has_operator, workers):
    failing = tmp_path / "failing"
    rows = followed(tmp_path)
    if has_operator:
        rows = rows.group_by("id").agg(text=mr.max("text")).changes(every="1ms").select("id", "text")
    rows = rows.filter(lambda row: 1 / (str(row["id"]) not in failing.read_text()))
    options = {"skip_bad": 3, "executor": mr.Local(workers)}
    add_input(tmp_path, range(9))
    failing.write_text("0")
    for _ in range(2):  # an equal replay adds no letter
        fail(tmp_path, table(tmp_path, rows, "rows"), **options)
    failing.write_text("012345678")
    with pytest.raises(mr.UserCodeError, match="more than skip_bad=3"):
        submit(tmp_path, table(tmp_path, rows), **options).drain()
    failing.write_text("01")
    counters = submit(tmp_path, table(tmp_path, rows), **options).drain().counters
    assert stored_ids(tmp_path / "db") == list(range(2, 9))
    first, *replayed = map(json.loads, (tmp_path / "state" / "skipped.jsonl").read_text().splitlines())
    assert counters["records_skipped"] - 1 == len(replayed) == 1 + has_operator
    assert "row 0" in first["text"]
    assert any("row 1" in letter["text"] and letter["reason"].startswith("in a replay") for letter in replayed)


def test_a_strict_replay_refuses_other_rows(tmp_path, monkeypatch):
    monkeypatch.setenv("MRCORE_STRICT_REPLAY", "1")
    add_input(tmp_path, [0])
    fail(tmp_path, table(tmp_path, stamped(tmp_path, "a"), "rows"))
    with pytest.raises(mr.CorruptionError, match="different rows on replay"):
        submit(tmp_path, table(tmp_path, stamped(tmp_path, "b"))).drain()


@pytest.mark.slow
def test_the_death_of_a_worker_changes_no_sink(tmp_path, monkeypatch, small_reads, capfd):
    monkeypatch.setenv(DEATH, f"1 Close before 5 {tmp_path / 'died'}")
    add_input(tmp_path, [0])
    groups = followed(tmp_path).group_by("id").agg(n=mr.count()).changes(every="1ms")

    def token(row) -> str:
        return f"x{os.urandom(4).hex()}"

    rows = groups.with_columns(text=token).select("id", "text")
    files = rows.write_csv(tmp_path / "out", run=False)
    stream = submit(tmp_path, table(tmp_path, rows), files, executor=mr.Local(workers=2))
    for number in range(1, 7):
        wait_for(lambda: number - 1 in stored_ids(tmp_path / "db"), stream)  # noqa: B023
        add_input(tmp_path, [number])
    assert stream.drain().counters["workers_lost"] == 1
    assert stored_ids(tmp_path / "db") == list(range(7))
    assert stored(tmp_path) == written(tmp_path)
    assert capfd.readouterr().err.count("the sinks keep the rows") == 1


KILLED = """
import itertools, os, pathlib, sys
sys.path.append(sys.argv[1])
from sqlite_sink import *
folder = pathlib.Path(sys.argv[2])
calls = itertools.count()
hook = lambda event: next(calls) == int(sys.argv[3]) and os.kill(os.getpid(), 9)
groups = followed(folder).group_by("id").agg(n=mr.count()).changes(every="1ms")
def token(row) -> str:
    return os.urandom(4).hex()
rows = groups.with_columns(text=token).select("id", "text")
table = rows.submit(SqliteSink(folder / "db", hook, part_rows=4), run=False)
sinks = [table, rows.write_csv(folder / "out", run=False)]
stream = mr.submit(sinks, state=folder / "state", compact="1MiB", executor=mr.Local(workers=int(sys.argv[4])))
stream.drain() if sys.argv[3] == "-1" else stream.wait()
"""


@pytest.mark.slow
def test_kills_amid_commits_of_random_rows_repeat_and_lose_nothing(tmp_path):
    draw = random.Random(1)
    calls = [*[draw.randint(1, 12) for _ in range(9)], -1]
    published = []
    for number, call in enumerate(calls):
        add_input(tmp_path, range(16 * number, 16 * number + 16))
        arguments = [os.path.dirname(sqlite_sink.__file__), tmp_path, str(call), str(draw.randint(1, 3))]
        status = subprocess.run([sys.executable, "-P", "-c", KILLED, *arguments], timeout=120, check=False).returncode
        assert status == (0 if call < 0 else -signal.SIGKILL)
        assert set(published) <= set(published := lines_of(tmp_path / "out"))
    assert stored_ids(tmp_path / "db") == sorted(int(line.split(",")[0]) for line in published) == list(range(160))

"""What ``mrcore stream`` says of a pipeline with several operators, sources and sinks."""

import json

import pytest

import mrcore as mr
from mrcore.storage.epochs.epoch_records import PartitionCut, partition_name
from mrcore.streaming.runner import reports
from mrcore.streaming.runner.loop import StreamProgress
from mrcore.streaming.runner.status import status_of_stream
from mrcore.windowing.times import TIME_MIN
from tests.cli.streams.test_stream import said, wait

NAME = "per minute"
JOB = b"""
import mrcore as mr

class Numbered(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + 1
        yield {"user": key, "n": ctx.state}

def numbered(inputs):
    rows = mr.read_csv(inputs, types={"s": int, "user": str}, follow=True).with_time("s", unit="s", disorder="0s")
    return rows.group_by("user").process(Numbered(), schema="user string, n int", name="seen")
"""


@pytest.fixture
def folder(shell, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))
    shell.env["XDG_STATE_HOME"] = str(tmp_path / "history")
    shell.write("shown.csv", b"s,user\n1,ann\n2,bob\n30,ann\n100,bob\n")
    shell.write("clicks.csv", b"s,user\n3,ann\n4,bob\n40,eve\n")
    shell.write("users.csv", b"user,city\nann,rome\nbob,oslo\n")
    return shell


def timed(folder, name):
    rows = mr.read_csv(folder.folder / name, types={"s": int, "user": str}, follow=True)
    return rows.with_time("s", unit="s", disorder="0s")


def joined(folder):
    return timed(folder, "shown.csv").join(timed(folder, "clicks.csv"), on="user", how="left", before="0s", after="5s")


def show(folder):
    status = json.loads(said(folder.run("stream", "show", "state", "--json")))
    return status, {one["name"]: one for one in status["graph"]}


def lines_of(folder):
    return [" ".join(line.split()) for line in said(folder.run("stream", "show", "state")).splitlines()]


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_show_gives_each_operator_while_it_runs_and_afterwards(folder, monkeypatch, workers):
    monkeypatch.setattr(reports, "SILENCE_US", 0)
    state = folder.folder / "state"
    cities = joined(folder).join(mr.read_csv(folder.folder / "users.csv"), on="user")
    counts = cities.window(mr.Tumbling("1m"), name=NAME).group_by("city").agg(n=mr.count())
    handle = mr.submit([counts.write_csv(folder.folder / "out", run=False)], mr.Local(workers), state=state)
    try:
        wait(lambda: handle.cut() and handle.describe().watermark == "1970-01-01T00:00:39.999999")
        handle.cut()  # the epoch that has moved the watermark is counted by then
        wait(lambda: [one.name for one in handle.describe().graph if one.silent_s is not None] == ["source 2"])
        _, graph = show(folder)
        lines = lines_of(folder)
    finally:
        handle.stop()
    watermarks = {
        "table": "",
        "source": "00:01:39.999999",
        "source 2": "00:00:39.999999",
        "join": "00:00:39.999999",
        NAME: "00:00:34.999999",
        "sink": "00:00:34.999999",
    }
    assert {name: one["watermark"][11:] for name, one in graph.items()} == watermarks
    assert {name: (one["kind"], one["inputs"], one["rows_in"], one["rows_out"]) for name, one in graph.items()} == {
        "table": ("table", [], None, None),
        "source": ("source", [], 4, 4),
        "source 2": ("source", [], 3, 3),
        "join": ("join", ["source", "source 2"], 7, 3),
        NAME: ("window", ["join", "table"], 3, 0),
        "sink": ("sink", [NAME], 0, 0),
    }
    assert graph["join"]["state_bytes"] > 0
    assert [name for name, one in graph.items() if one["silent_s"] is not None] == ["source 2"]
    assert any(line.startswith(f"source 2 ({folder.folder}/clicks.csv) has been silent for ") for line in lines)
    assert any(line.startswith("per minute window 1970-01-01T00:00:34.999999 ") for line in lines)

    status, graph = show(folder)
    assert {name: one["watermark"][11:] for name, one in graph.items()} == watermarks
    assert {(one["rows_in"], one["rows_in_per_s"], one["silent_s"]) for one in graph.values()} == {(None, None, None)}
    sizes = {path: path.stat().st_size for path in state.rglob("*") if path.is_file()}
    assert status["state_bytes"] == sum(sizes.values())
    assert graph["table"]["state_bytes"] == sizes[state / "tables/1.table"]
    of_runs = graph["join"]["state_bytes"], graph[NAME]["state_bytes"]
    assert all(of_runs) and sum(of_runs) == sum(size for path, size in sizes.items() if path.parent.name == "runs")
    assert graph["sink"]["state_bytes"] is None
    partitions = [("source 2", f"{folder.folder}/clicks.csv"), ("source", f"{folder.folder}/shown.csv")]
    assert [(one["source"], one["name"]) for one in status["partitions"]] == partitions
    assert lines_of(folder)[-2].startswith(f"source 2 {folder.folder}/clicks.csv active ")
    about = json.loads(said(folder.run("stream", "inspect", "state", "--json")))
    assert {(one["source"], one["name"]) for one in about["snapshot"]["partitions"]} == set(partitions)


def test_the_lag_of_a_second_source_is_known_before_it_is_read(folder):
    path = folder.folder / "clicks.csv"
    cut = PartitionCut(partition_name(1, str(path)), 0, b"", (TIME_MIN,) * 3, 0, "waiting", TIME_MIN)
    status = status_of_stream("stopped", StreamProgress(1, TIME_MIN, (cut,), {}))
    assert (status.partitions[0].path, status.lag_bytes) == (str(path), path.stat().st_size)


def test_replay_prints_the_rows_of_each_sink_once(folder):
    rows = joined(folder)
    counts = rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count())
    places = [folder.folder / name for name in ("rows", "copy", "counts")]
    sinks = [given.write_csv(place, run=False) for given, place in zip((rows, rows, counts), places, strict=True)]
    handle = mr.submit(sinks, state=folder.folder / "state", snapshot="1h")
    try:
        wait(lambda: list(folder.folder.glob("counts/epoch-*")))
        (epoch,) = folder.folder.glob("counts/epoch-*")
        done = folder.run("stream", "replay", "state", str(int(epoch.name.partition("-")[2])))
    finally:
        handle.stop()
    published = [path.read_text() for place in places[::2] for path in sorted(place.glob(f"{epoch.name}/*"))]
    assert len(published) >= 2 and said(done) == "".join(published)
    assert f"mrcore: sink 2 ({places[2]}): 2 rows\n" in done.err.decode()
    assert b"identical" in done.err


def test_drop_state_empties_the_operator_that_it_names(folder):
    folder.write("job.py", JOB)
    run = ("stream", "run", "job.py", "clicks.csv", "-o", "out", "--state", "state")
    with folder.start(*run) as process:
        wait(lambda: list(folder.folder.glob("out/epoch-*")))
        said(folder.run("stream", "stop", "state"))
        process.communicate(timeout=60)
    with open(folder.folder / "clicks.csv", "a") as file:
        file.write("50,ann\n")
    assert folder.run(*run, "--drain", "--drop-state", "sen").failed(2, "did you mean 'seen'?")
    said(folder.run(*run, "--drain", "--drop-state", "seen"))
    assert [line for path in folder.folder.glob("out/*/*") for line in path.read_text().split()].count("ann,1") == 2

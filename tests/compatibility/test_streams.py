"""Streams and views that a release has left go on to the rows that the release itself came to."""

import contextlib
import json
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.connectors.files.cut import Cut
from mrcore.streaming.runner.stored import StoredStream
from tests.compatibility.archives import cases_in, same_everywhere, unpack, write_input
from tests.compatibility.stream_cases import CASES, SECONDS, VIEWS, lines, start, view_case, written_rows


def expected():
    return json.loads(Path("expected.json").read_text())


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("release", "name"), cases_in("streams"))
def test_a_killed_stream_goes_on_from_its_snapshot_and_its_epochs(release, name, tmp_path):
    case = CASES[name]
    with same_everywhere(unpack(release, "streams", tmp_path, name)):
        assert StoredStream(b"state").snapshot.epoch > 0
        published = {path: path.read_bytes() for path in Path().glob("out*/epoch-*/*")}
        assert start(case, 2).drain().is_drained
        assert written_rows(case.key) == expected()
        assert all(expected().values())
        assert {path: path.read_bytes() for path in published} == published
        if name == "kept-spool":
            assert mr.read_csv("kept").size(mr.Inline()) == sum(map(len, SECONDS))
        elif name == "dedup":
            rows = mr.read_csv("out", delimiter="\t").collect(mr.Inline())
            assert sorted("|".join(map(str, row.values())).replace(" ", "T") for row in rows) == expected()["out"]


@pytest.mark.parametrize("release", sorted({release for release, _ in cases_in("streams")}))
def test_the_state_of_a_release_is_still_refused_to_another_program(release, tmp_path):
    with (
        same_everywhere(unpack(release, "streams", tmp_path, "tumbling")),
        pytest.raises(mr.UsageError, match="transformations"),
    ):
        start(CASES["tumbling-days"], 2)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("release", "name"), cases_in("views"))
def test_a_view_answers_and_its_stream_goes_on_and_a_batch_job_replaces_its_past(release, name, tmp_path):
    form, _, place = name.partition("-in-")
    with same_everywhere(unpack(release, "views", tmp_path, name)):
        if place == "folder":
            assert repr(mr.serve("view").scan()) == expected()["killed"]
            first_part = mr.read_text("in.log" if form in ("counts", "pairs") else "in.csv", follow=True)
            found = first_part.upto(Cut.decode(Path("cut").read_bytes())).collect(mr.Inline())
            assert found[-len(SECONDS[0]) :] == lines(0, " " if b" " in found[0] else ",", False).encode().splitlines()
        stream = start(view_case(form, "view" if place == "folder" else None), 2)
        try:
            VIEWS[form]().upto(stream.cut()).write_view("view", executor=mr.Inline())
        finally:
            stream.drain()
        assert repr(stream.view.scan()) == repr(mr.serve("view").scan()) == expected()["drained"]


def test_a_batch_job_fits_the_view_of_a_stream_whose_digest_an_upgrade_has_changed(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.engine.udf.installed._OUR_VERSION", "other")
    with same_everywhere(unpack("0.9.0", "views", tmp_path, "pairs-in-folder")):
        stream = start(view_case("pairs", "view"), 2)
        try:
            VIEWS["pairs"]().upto(stream.cut()).write_view("view", executor=mr.Inline())
        finally:
            stream.drain()
        assert repr(mr.serve("view").scan()) == expected()["drained"]


@pytest.mark.parametrize("in_python", [False, True])
@pytest.mark.parametrize(("first", "later"), [("10", "NA"), ("NA", "10")])
def test_a_stream_goes_on_with_its_types_although_others_are_inferred_now(in_python, first, later, tmp_path):
    def run(day, value):
        for old in tmp_path.glob("in/*"):
            old.unlink()
        write_input(tmp_path / "in" / f"{day}.csv", f"ts,ms\n{day},{value}\n{day},{day + 8}\n{day},100\n")
        rows = mr.read_csv(tmp_path / "in", follow=True).where(mr.col("ms") > 1)
        windows = (rows.filter(bool) if in_python else rows).with_time("ts", unit="s").window(mr.Tumbling("1h"))
        ends = [windows.agg(least=mr.min("ms"), rows=mr.count()).write_csv(tmp_path / "out", run=False)]
        return mr.submit(ends, state=tmp_path / "state", on_gap="skip")  # the first file is read, and goes

    stream = run(1, first)
    while not (stream.begun_state() and sum(one.rows for one in stream.stream.partitions) == 3):
        stream.cut()
    stream.stop()
    run(2, later).drain()
    with contextlib.chdir(tmp_path):
        assert [row.split("|")[2:] for row in written_rows(0)["out"]] == [["9", "5"]]


def test_functions_of_a_stream_get_the_columns_with_which_it_began(tmp_path, capsys):
    def run(day, text):
        write_input(tmp_path / "in" / f"{day}.jsonl", text)
        ends = [mr.read_jsonl(tmp_path / "in", follow=True).filter(bool).write_csv(tmp_path / "out", run=False)]
        return mr.submit(ends, state=tmp_path / "state")

    stream = run(2, '{"a": 1}\n')
    stream.begun_state()
    stream.stop()
    run(1, '{"b": 5, "a": 2}\n').drain()
    assert sorted(row["a"] for row in mr.read_csv(tmp_path / "out").collect(mr.Inline())) == [1, 2]
    assert "keeps its original columns, although a new stream would read 'b'" in capsys.readouterr().err

"""Streams and views that a release has left go on to the rows that the release itself came to."""

import contextlib
import functools
import json
from collections import Counter
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.connectors.files.cut import Cut
from mrcore.storage.inputs.attachments import STORES_VARIABLE
from mrcore.streaming.runner.stored import StoredStream
from tests.compatibility import expression_cases, required_fields_case, script_cases, store_stream_case, stream_cases
from tests.compatibility.archives import cases_in, releases_with, same_everywhere, unpack, write_input
from tests.compatibility.stream_cases import ALL_CASES as CASES
from tests.compatibility.stream_cases import SECONDS, VIEWS, events, lines, start, view_case, written_rows
from tests.support.failover_streams import expected_counts, found_counts


def expected():
    return json.loads(Path("expected.json").read_text())


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("release", "name"), cases_in("streams"))
def test_a_killed_stream_resumes_from_its_snapshot_and_its_epochs(release, name, tmp_path):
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


@pytest.mark.parametrize("name", expression_cases.CASES)
def test_only_a_new_stream_gets_corrected_expressions(name, tmp_path):
    case = expression_cases.CASES[name]
    with same_everywhere(unpack("0.11.0", "expression_streams", tmp_path, name)):
        start(case, 2).drain()
        assert written_rows(case.key) == expected()
        Path("state").rename("old-state")
        Path("out").rename("old-out")
        stream_cases.submit(case).drain()
        assert len(written_rows(case.key)["out"]) == len(expected()["out"])
        assert written_rows(case.key) != expected()


@pytest.mark.parametrize(("release", "name"), [case for case in cases_in("expression_streams") if case[0] != "0.11.0"])
def test_a_stream_that_began_with_the_corrected_expressions_keeps_them(release, name, tmp_path):
    case = expression_cases.CASES[name]
    with same_everywhere(unpack(release, "expression_streams", tmp_path, name)):
        assert start(case, 2).drain().is_drained
        assert written_rows(case.key) == expected()
        assert expected()["out"]


WITH_FUNCTIONS = ("python-windows", "python-sessions", "pairs", "python-passing", "added-rows")


@pytest.mark.slow
@pytest.mark.parametrize(("release", "name"), [case for case in cases_in("streams") if case[1] in WITH_FUNCTIONS])
def test_a_killed_stream_with_functions_resumes_with_more_workers(release, name, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[2])  # where workers find the functions
    with same_everywhere(unpack(release, "streams", tmp_path, name)):
        stream_cases.append_part(2)
        stream = stream_cases.submit(CASES[name], workers=3)
        assert stream.drain().is_drained
        assert stream.workers == 3
        assert written_rows(CASES[name].key) == expected()


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("release", "name"), [case for case in cases_in("streams") if case[1] in stream_cases.GRAPH_CASES]
)
def test_the_rows_of_a_fixture_are_those_of_a_stream_that_never_stops(release, name, tmp_path, monkeypatch):
    if release == "0.11.0":  # a new stream keeps late versions, unless it has the option that restores that rule
        monkeypatch.setattr(mr.Dataset, "join_asof", functools.partialmethod(mr.Dataset.join_asof, grace="0s"))
    with contextlib.chdir(unpack(release, "streams", tmp_path, name)):
        wanted = expected()
    (tmp_path / "whole").mkdir()
    with contextlib.chdir(tmp_path / "whole"):
        stream = start(CASES[name], 0)
        stream.cut()  # it has read its table
        stream_cases.append_part(1)
        stream_cases.append_part(2)
        assert stream.drain().is_drained
        assert written_rows(0) == wanted


@pytest.mark.parametrize(
    ("release", "name"), [case for case in cases_in("streams") if case[1] in stream_cases.RULE_CASES]
)
def test_a_stream_keeps_the_rules_that_it_began_with_through_a_snapshot_of_today(release, name, tmp_path):
    with same_everywhere(unpack(release, "streams", tmp_path, name)):
        stream = stream_cases.submit(CASES[name])
        stream.cut()
        stream.stop()
        assert start(CASES[name], 2).drain().is_drained
        assert written_rows(CASES[name].key) == expected()


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("release", "name"), cases_in("upgraded_streams"))
def test_a_stream_resumes_through_its_second_upgrade(release, name, tmp_path):
    with same_everywhere(unpack(release, "upgraded_streams", tmp_path, name)):
        identity = json.loads(Path("state/program.json").read_text())
        assert identity["began"] < identity["version"]
        assert start(CASES[name], 2).drain().is_drained
        assert written_rows(CASES[name].key) == expected()


@pytest.mark.parametrize(("release", "name"), cases_in("script_streams"))
def test_the_stream_of_a_script_resumes_with_its_enum_and_its_globals(release, name, tmp_path):
    folder = unpack(release, "script_streams", tmp_path, name)
    assert script_cases.run(folder, 2).returncode == 0
    points = Counter()
    for _, _, user, n, *_ in [*events(0), *events(1), *events(2)]:
        points[user] += (10 if n > 5 else 1) + (100 if user == "ann" else 0)
    with contextlib.chdir(folder):
        assert written_rows(1) == {"out": sorted(f"{user}|{total}" for user, total in points.items())}


@pytest.mark.parametrize("release", releases_with("merged_stream"))
def test_merged_epochs_are_read_once_and_their_stream_resumes_with_its_dead_letters(release, tmp_path):
    def written():
        return sorted(tuple(row.values()) for row in mr.read_csv("out").collect(mr.Inline()))

    squares = [(number, number**2) for number in range(stream_cases.MERGED_ROWS + 1)]
    with same_everywhere(unpack(release, "merged_stream", tmp_path)):
        assert written() == squares[:-1]
        with open("in.csv", "a") as file:
            file.write("worse\n{},{}\n".format(*squares[-1]))
        assert stream_cases.start_merging().drain().is_drained
        assert written() == squares
        letters = Path("state/skipped.jsonl").read_text().splitlines()
        assert [json.loads(letter)["text"] for letter in letters] == ["bad", "worse"]


@pytest.mark.parametrize("release", releases_with("stream_in_store"))
def test_a_state_in_a_store_resumes_with_its_offsets_and_its_sinks_cursor(release, tmp_path, monkeypatch):
    monkeypatch.setenv(STORES_VARIABLE, "")
    folder = unpack(release, "stream_in_store", tmp_path)
    assert store_stream_case.start(folder).drain().is_drained
    assert found_counts(folder) == expected_counts(folder)


@pytest.mark.parametrize("release", releases_with("required_fields"))
def test_a_replay_refuses_the_same_messages_after_require_fields_was_removed(release, tmp_path):
    with same_everywhere(unpack(release, "required_fields", tmp_path)):
        counters = required_fields_case.start(required_fields_case.INCOMPLETE, require_fields=False).drain().counters
        assert (counters["records_skipped"], counters["rows_incomplete"]) == (1, 1)
        assert required_fields_case.last_total() == 2


@pytest.mark.parametrize("release", sorted({release for release, _ in cases_in("streams")}))
def test_the_state_of_a_release_is_still_refused_to_another_program(release, tmp_path):
    with (
        same_everywhere(unpack(release, "streams", tmp_path, "tumbling")),
        pytest.raises(mr.UsageError, match="transformations"),
    ):
        start(CASES["tumbling-days"], 2)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("release", "name"), cases_in("views"))
def test_a_view_answers_and_its_stream_resumes_and_a_batch_job_replaces_its_past(release, name, tmp_path):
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
def test_a_stream_resumes_with_its_types_although_others_are_inferred_now(in_python, first, later, tmp_path):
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

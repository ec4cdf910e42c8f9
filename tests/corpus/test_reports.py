"""Reports go to a private directory outside of the output, and never become data."""

import glob
import json
import os
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from corpus_reference import causes, contents, listed, report, write_corpus

import mrcore as mr
from mrcore.runtime.sinks.directory import DirectorySink
from tests.stores import folder_store

pytestmark = pytest.mark.usefixtures("here")

KEPT = b'{"id": 0, "text": "same"}\n'
NOTE = "skipped as reports of an mrcore job: "


@pytest.fixture
def unique(here):
    return mr.read_jsonl(write_corpus("in", ["same", "same"], files=1)).dedup()


def write_with_reports_inside(dataset):
    """Writes ``out/`` with the layout of mrcore 0.13.0."""
    dataset.write_like("out/", executor=mr.Inline())
    for name in ("_removed.jsonl", "_report.json"):
        os.rename(f"out.report/{name}", f"out/{name}")


def skipping_job(path="out/", **options):
    if not os.path.exists("rows.csv"):
        Path("rows.csv").write_text("name,secret\nann,1\nbob,2,hunter2\n")
    return mr.read_csv("rows.csv").select("name").write_csv(path, executor=mr.Local(1, skip_bad=1), **options)


@pytest.mark.parametrize("workers", ["0", "2"])
def test_the_report_is_in_a_private_directory_beside_the_output(shell, unique, workers):
    Path("in/bad.jsonl").write_text("{hunter2\n")
    done = shell.run("dedup", "in", "-o", "./out/", "--html", "--skip-bad", "1", "-j", workers, "--json")
    assert json.loads(done.out)["report"] == "./out.report" and b"see ./out.report/_skipped.jsonl" in done.err
    metadata = {".huggingface.yaml", "_SUCCESS", "_identity", "_manifest.json"}
    assert set(os.listdir("out")) == {"0000.jsonl", "bad.jsonl", *metadata}
    assert stat.S_IMODE(os.stat("out.report").st_mode) == 0o700
    assert causes("out") == {1: 0} and listed("out", "_skipped.jsonl")[0]["text"] == "{hunter2"
    assert os.path.exists("out.report/_report.html")


def test_each_output_directory_has_the_skipped_rows_beside_it():
    assert skipping_job().report == "out.report" and "hunter2" in listed("out", "_skipped.jsonl")[0]["text"]
    assert not any(b"hunter2" in path.read_bytes() for path in Path("out").iterdir())
    again = skipping_job(resume=True)
    assert again.was_complete and (again.report, list(again.skipped)) == ("out.report", listed("out", "_skipped.jsonl"))
    rows = mr.read_csv("rows.csv")
    mr.run([rows.write_csv("a/", run=False), rows.write_jsonl("b/", run=False)], executor=mr.Local(1, skip_bad=1))
    assert listed("a", "_skipped.jsonl") == listed("b", "_skipped.jsonl") == listed("out", "_skipped.jsonl")


def test_a_job_replaces_the_report_of_the_output_that_it_replaces(unique):
    inline = mr.Inline()
    unique.write_like("out/", html=True, executor=inline)
    os.chmod("out.report", 0o750)
    skipping_job(overwrite=True)
    assert sorted(os.listdir("out.report")) == ["_SUCCESS", "_manifest.json", "_mrcore_report", "_skipped.jsonl"]
    assert stat.S_IMODE(os.stat("out.report").st_mode) == 0o750
    shutil.rmtree("out")
    unique.write_like("out/", executor=inline)
    assert causes("out") == {1: 0} and not os.path.exists("out.report/_skipped.jsonl")
    assert unique.write_like("out/", report="why", overwrite=True, executor=inline).report == "why"
    assert not os.path.exists("out.report") and stat.S_IMODE(os.stat("why").st_mode) == 0o700

    unique.write_like("one.jsonl", by="id", executor=inline)
    Path("one.jsonl.report/notes.txt").write_text("mine")
    assert unique.write_like("one.jsonl", overwrite=True, executor=inline).report == ""
    assert sorted(os.listdir("one.jsonl.report")) == ["notes.txt"]


def test_data_in_a_directory_that_is_named_for_the_report_is_still_read(unique):
    write_corpus("project/mine", ["own"], files=1)
    unique.write_like("project/out/", report="project/mine", overwrite=True, executor=mr.Inline())
    assert causes("project/mine") == {1: 0}
    assert mr.read_jsonl("project").field("text").collect(mr.Inline()) == ["own", "same"]


def make_directory_with_a_file():
    os.mkdir("out.report")
    Path("out.report/_removed.jsonl").write_text("mine")


def make_link_to_a_report():
    skipping_job("other/")
    os.symlink("other.report", "out.report")


OBSTACLES = {
    "directory": make_directory_with_a_file,
    "empty directory": lambda: os.mkdir("out.report"),
    "file": lambda: Path("out.report").write_text("mine"),
    "link": make_link_to_a_report,
    "output": lambda: mr.from_items(["a"]).write_text("out.report/", executor=mr.Inline()),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_what_mrcore_has_not_written_as_a_report_stays(unique, capsys, obstacle):
    def snapshot():
        path = Path("out.report")
        return path.read_bytes() if path.is_file() else contents(path)

    OBSTACLES[obstacle]()
    before = snapshot()
    result = unique.write_like("out/", executor=mr.Inline())
    assert result.report.endswith(f"/jobs/{result.id}/report") and causes(result.report) == {1: 0}
    assert result.report in capsys.readouterr().err
    assert unique.write_like("out/", resume=True, executor=mr.Inline()).report == result.report
    mr.from_items(["a"]).write_text("out/", overwrite=True, executor=mr.Inline())
    assert snapshot() == before


def test_the_report_goes_to_the_history_if_its_place_cannot_be_written(shell, unique):
    name = "n" * 250  # too long for the suffix
    report_folder = json.loads(shell.run("dedup", "in", "-o", name, "--json").out)["report"]
    assert "/jobs/" in report_folder and causes(report_folder) == {1: 0}
    assert report_folder.encode() in shell.run("jobs", "show", "last").out


def test_a_report_that_the_job_reads_stays(unique):
    unique.write_like("out/", executor=mr.Inline())
    mr.read_jsonl("out.report/_removed.jsonl").select("rule").write_csv("out/", overwrite=True, executor=mr.Inline())
    assert causes("out") == {1: 0}


def test_a_result_is_not_written_into_a_report(shell, unique):
    unique.write_like("out/", executor=mr.Inline())
    assert shell.run("shuffle", "in", "-o", "out.report/", "--overwrite").failed(4, "the report of a job: out.report")


def test_the_earlier_report_stays_if_the_output_cannot_be_committed(unique, monkeypatch):
    skipping_job()
    before = contents("out")
    commit = DirectorySink.commit

    def failing_commit(sink, *arguments):
        if not sink.is_report:
            raise mr.DiskFullError("no space")
        return commit(sink, *arguments)

    monkeypatch.setattr(DirectorySink, "commit", failing_commit)
    for write in (unique.write_like, unique.write_jsonl):
        for path in ("out/", "new/"):
            with pytest.raises(mr.DiskFullError):
                write(path, overwrite=True, executor=mr.Inline())
    assert contents("out") == before and not glob.glob("new*")


@pytest.mark.parametrize("command", ["shuffle", "sort", "convert --to jsonl", "wordcount --field text"])
def test_commands_skip_reports_beside_data(shell, unique, command):
    write_with_reports_inside(unique)
    done = shell.run(*command.split(), *sorted(glob.glob("out/*.jsonl")))
    assert done.out.count(b"\n") == 1 and b"same" in done.out
    assert done.err.decode().count(NOTE + "out/_removed.jsonl") == 1


def test_readers_skip_reports_only_beside_data_of_their_output(unique, capsys):
    write_with_reports_inside(unique)
    shutil.copytree("out", "theirs", ignore=shutil.ignore_patterns("_SUCCESS"))

    def lines(paths, **how):
        return mr.read_text(paths, **how).size(executor=mr.Inline())

    assert lines(glob.glob("out/*.json*")) == lines(["./out/0000.jsonl", os.path.abspath("out/_removed.jsonl")]) == 1
    assert lines("out/*.jsonl") == mr.read_jsonl("out/*.jsonl").size(executor=mr.Inline()) == 1
    assert capsys.readouterr().err.count(NOTE) == 4
    assert lines("out/_removed.jsonl") == 1 and lines(["out/_removed.jsonl", "in/0000.jsonl"]) == 3
    assert lines(glob.glob("theirs/*.jsonl")) == lines(glob.glob("out/*.jsonl"), all_files=True) == 2
    assert NOTE not in capsys.readouterr().err


def test_reports_can_go_to_a_separate_directory(shell, unique):
    words = "dedup", "in", "-o", "out", "--report", "why"
    assert b"see why/_removed.jsonl" in shell.run(*words).err
    assert sorted(contents("out")) == [".huggingface.yaml", "0000.jsonl", "_SUCCESS", "_manifest.json"]
    assert causes("why") == {1: 0} and report("why")["removed"]["documents"] == 1
    result = unique.write_like("out/", report="why", resume=True)
    assert result.was_complete and result.outputs == ("out/0000.jsonl",)
    assert shell.run("dedup", "in", "-o", "other", "--report", "why").failed(4, "output exists: why")
    assert shell.run("dedup", "in", "-o", "other", "--report", "other/why").failed(4, "two outputs overlap")
    assert shell.run("dedup", "in", "-o", "other", "--report", "in/why").failed(4, "inside the input")
    assert not os.path.exists("other")


def test_a_pipe_and_a_single_file_can_have_reports(shell, unique):
    assert shell.run("dedup", "in", "--report", "piped").out == KEPT
    unique.write_like("one.jsonl", report="single", executor=mr.Inline())
    assert contents(".")["one.jsonl"] == KEPT and causes("piped") == causes("single") == {1: 0}
    with pytest.raises(mr.UsageError, match="a shuffle alone removes nothing"):
        mr.read_jsonl("in").shuffle().write_like("mixed/", report="none")


def test_reports_are_taken_back_if_the_records_cannot_be_committed(unique, monkeypatch):
    commit = DirectorySink.commit

    def failing_commit(sink, *arguments):
        if sink.path == b"out":
            assert os.path.exists("why/_SUCCESS")
            raise mr.DiskFullError("no space")
        return commit(sink, *arguments)

    monkeypatch.setattr(DirectorySink, "commit", failing_commit)
    with pytest.raises(mr.DiskFullError):
        unique.write_like("out/", report="why", executor=mr.Inline())
    assert not os.path.exists("out") and not os.path.exists("why")


IN_A_STORE = """
import os, sys
sys.path.append(os.getcwd())
from folder_store import FolderStore, mr
mr.register_store("mine", FolderStore)
mr.configure_store("mine://", options={"top": os.getcwd()})
unique, inline = mr.read_jsonl("in").dedup(), mr.Inline()
print(unique.write_like("mine://bucket/out/", executor=inline).report)
print(unique.write_like("mine://bucket/out/", resume=True, executor=inline).report)
from unittest import mock
with mock.patch("mrcore.runtime.sinks.store_commit.StoreCommit._move", side_effect=KeyboardInterrupt):
    try:
        unique.write_like("mine://bucket/resumed/", workers=1)
    except KeyboardInterrupt:
        pass
print(unique.write_like("mine://bucket/resumed/", resume=True, workers=1).report)
unique.write_like("local/", report="mine://bucket/why", executor=inline)
unique.write_like("mine://bucket/data/", report="why", executor=inline)
unique.write_like("one.jsonl", report="mine://bucket/single", executor=inline)
"""


def test_the_report_of_an_output_in_a_store_goes_to_the_history_or_a_named_place(shell, unique):
    os.mkdir("bucket")
    shutil.copy(folder_store.__file__, shell.folder)
    command = [sys.executable, "-P", "-c", IN_A_STORE]
    done = subprocess.run(command, env=shell.env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    in_history, found_again, of_interrupted_commit = done.stdout.split()
    assert causes(of_interrupted_commit) == {1: 0}
    assert in_history == found_again and in_history in done.stderr and causes(in_history) == {1: 0}
    assert sorted(os.listdir("bucket")) == ["data", "out", "resumed", "single", "why"]
    assert contents("bucket/out").keys() == contents("local").keys() and os.path.exists("bucket/why/_mrcore_report")
    assert causes("bucket/why") == causes("why") == causes("bucket/single") == {1: 0}
    assert contents("bucket/data") == contents("local") and contents("local")["0000.jsonl"] == KEPT

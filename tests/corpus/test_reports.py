"""Reports never become data, and can have a directory of their own."""

import glob
import os
import shutil
import subprocess
import sys

import pytest
from corpus_reference import causes, contents, report, write_corpus

import mrcore as mr
from mrcore.runtime.sinks.directory import DirectorySink
from tests.stores import folder_store

pytestmark = pytest.mark.usefixtures("here")

KEPT = b'{"id": 0, "text": "same"}\n'
NOTE = "skipped as reports of an mrcore job: "


@pytest.fixture
def unique(here):
    return mr.read_jsonl(write_corpus("in", ["same", "same"], files=1)).dedup()


@pytest.mark.parametrize("command", ["shuffle", "sort", "convert --to jsonl", "wordcount --field text"])
def test_commands_skip_reports_beside_data(shell, unique, command):
    unique.write_like("out/", executor=mr.Inline())
    done = shell.run(*command.split(), *sorted(glob.glob("out/*.jsonl")))
    assert done.out.count(b"\n") == 1 and b"same" in done.out
    assert done.err.decode().count(NOTE + "out/_removed.jsonl") == 1


def test_readers_skip_reports_only_beside_data_of_their_output(unique, capsys):
    unique.write_like("out/", executor=mr.Inline())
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
unique.write_like("mine://bucket/out/", executor=inline)
print(mr.read_text(["mine://bucket/out/0000.jsonl", "mine://bucket/out/_removed.jsonl"]).size(executor=inline))
print(mr.read_text("mine://bucket/out/_removed.jsonl").size(executor=inline))
print(mr.read_text("mine://bucket/out/*.jsonl").size(executor=inline))
unique.write_like("local/", report="mine://bucket/why", executor=inline)
unique.write_like("mine://bucket/data/", report="why", executor=inline)
unique.write_like("one.jsonl", report="mine://bucket/single", executor=inline)
"""


def test_reports_can_be_written_to_an_object_store(shell, unique):
    os.mkdir("bucket")
    shutil.copy(folder_store.__file__, shell.folder)
    command = [sys.executable, "-P", "-c", IN_A_STORE]
    done = subprocess.run(command, env=shell.env, capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr.count(NOTE)) == ("1\n1\n1\n", 2) and done.returncode == 0, done.stderr
    assert causes("bucket/why") == causes("why") == causes("bucket/single") == {1: 0}
    assert contents("bucket/data") == contents("local") and contents("local")["0000.jsonl"] == KEPT

"""A directory with the marker of a job's report is never data, whatever its name."""

import glob
import os
from pathlib import Path

import pytest

import mrcore as mr

HERE = mr.Inline()
KEPT = b'{"text": "kept"}'
SECRET = b'{"text": "secret"}'


@pytest.fixture(autouse=True)
def outputs(shell, monkeypatch):
    monkeypatch.chdir(shell.folder)
    reports = {"_mrcore_report": b"", "_SUCCESS": b"", "_removed.jsonl": SECRET, "index.jsonl": SECRET}
    for folder, files in {"out": {"a.jsonl": KEPT}, "out.report": reports, "out-why": reports}.items():
        os.makedirs(f"all/{folder}")
        for name, content in files.items():
            Path("all", folder, name).write_bytes(content and content + b"\n")


@pytest.mark.parametrize("pattern", ["all", "all/out*", "all/*/*.jsonl", "all/*/*", "all/**", "all/**/*.jsonl"])
def test_listings_leave_reports_out(pattern):
    for paths in pattern, glob.glob(pattern, recursive=True):
        assert mr.read_text(paths).collect(HERE) == [KEPT]
        assert mr.read_jsonl(paths).collect(HERE) == [{"text": "kept"}]
        assert mr.read_whole_files(paths).size(executor=HERE) == 1
    assert mr.read_text(pattern, all_files=True).collect(HERE) == [KEPT]


@pytest.mark.parametrize("pattern", ["all", "all/out*", "all/*/*.jsonl"])
def test_streams_leave_reports_out(pattern):
    rows = []
    sink = mr.ForEachEpoch(lambda epoch, some: rows.extend(some))
    mr.submit([mr.read_text(pattern, follow=True).submit(sink, run=False)], state="state").drain()
    assert rows == [KEPT]


def test_sort_and_grep_leave_reports_out(shell):
    files = sorted(glob.glob("all/*/*.jsonl"))
    assert shell.run("sort", *files, "all/out.report").out == KEPT + b"\n"
    for paths in glob.glob("all/out*"), ["all"], ["all/*/*.jsonl"]:
        assert shell.run("grep", "-rh", "text", *paths).out == KEPT + b"\n"
    assert shell.run("grep", "-h", "text", *files).out.count(SECRET) == 4
    assert b"name one of its files" in shell.run("grep", "-r", "text", "all/out.report").err


def test_a_report_is_read_only_if_its_file_is_named_without_data(shell):
    assert mr.read_text("all/out.report/_removed.jsonl").collect(HERE) == [SECRET]
    assert mr.read_text(glob.glob("all/*/_removed.jsonl")).collect(HERE) == [SECRET] * 2
    for paths in "all/out.report", ["all/out.report/", "all/out-why"], "all/*-why/*", glob.glob("all/out-why/*"):
        with pytest.raises(mr.InputError, match="name one of its files"):
            mr.read_jsonl(paths)
    done = shell.run("join", "--on", "text", "--how", "anti", "all/out/a.jsonl", "all/out.report/_removed.jsonl")
    assert done.out == b"text\nkept\n"


def test_a_directory_without_the_marker_is_data():
    os.remove("all/out.report/_mrcore_report")
    assert mr.read_text("all").collect(HERE) == [SECRET, KEPT]


@pytest.mark.parametrize("pattern", ["all", "all/out*", "all/*/*.jsonl"])
def test_the_unreadable_report_of_another_user_is_left_out(pattern, monkeypatch):
    os.remove("all/out.report/_mrcore_report")
    access = os.access  # root may enter every directory
    monkeypatch.setattr(os, "access", lambda path, mode: b".report" not in os.fsencode(path) and access(path, mode))
    assert mr.read_text(pattern).collect(HERE) == [KEPT]

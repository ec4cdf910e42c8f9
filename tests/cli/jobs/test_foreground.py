"""The line that closes a long job: where its output is, how much, how long it took; on every verb with an output."""

import re
import sys

import pytest

from mrcore.cli.jobs import foreground
from mrcore.cli.parsing import parse
from mrcore.cli.stop_requests import StopRequests

JOB = b"""
import mrcore as mr

class Count(mr.MapReduce):
    combine = mr.Sum()
    def map(self, record, ctx):
        yield record, 1
"""


def run(*args: str) -> int:
    """Runs the command in this process."""
    arguments = parse(list(args))
    # which hears nothing
    arguments.command = ("mrcore", *args)
    arguments.requests = StopRequests()
    return arguments.run(arguments, set())


@pytest.fixture
def long(monkeypatch, tmp_path):
    """Every job takes long."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(foreground, "LONG_JOB_S", 0)
    monkeypatch.setattr(sys, "meta_path", sys.meta_path.copy())  # `run` puts a finder of modules there, for good
    (tmp_path / "x").write_bytes(b"a b\nb\n")
    (tmp_path / "counting_job.py").write_bytes(JOB)


@pytest.mark.parametrize(
    ("args", "said"),
    [
        ("wordcount -o out/ x", "out/: 2 records, 8 bytes"),
        ("wordcount -o out --single x", "out: 2 records, 8 bytes"),
        ("top 1 x -o out", "out: 1 record, 4 bytes"),
        ("distinct -o out x", "out: 1 record, 2 bytes"),
        ("ngrams -o out x", "out: 1 record, 6 bytes"),
        ("index -o out x", "out: 2 records, 8 bytes"),
        ("wordcount -o out --json x", "out: 2 records, 8 bytes"),
        ("wordcount -o \x07out x", "\\x07out: 2 records, 8 bytes"),
        ("run -j 0 -o out counting_job.py x", "out: 2 records, 10 bytes"),
    ],
)
def test_the_closing_line_names_the_output_and_its_size(long, capfd, args, said):
    assert run(*args.split(" ")) == 0
    err = capfd.readouterr().err
    assert re.fullmatch(rf"mrcore: {re.escape(said)}, in \d+\.\d s\n", err)


@pytest.mark.parametrize("args", ["wordcount x", "wordcount -q -o out x", "wordcount --dry-run -o out x"])
def test_the_closing_line_is_omitted_without_an_output_or_when_quiet(long, capfd, args):
    assert run(*args.split()) == 0
    assert capfd.readouterr().err == ""


def test_a_short_job_prints_no_closing_line(long, capfd, monkeypatch):
    monkeypatch.setattr(foreground, "LONG_JOB_S", 60)
    assert run("wordcount", "-o", "out", "x") == 0
    assert capfd.readouterr().err == ""


@pytest.mark.parametrize(("seconds", "text"), [(2.04, "2.0 s"), (60, "1 min 00 s"), (7265, "121 min 05 s")])
def test_the_closing_line_formats_the_elapsed_time(seconds, text):
    line = foreground.closing_line("o", {"records_out": 1_234_567, "bytes_out": 0}, seconds)
    assert line == f"mrcore: o: 1,234,567 records, 0 bytes, in {text}"

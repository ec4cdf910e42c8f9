"""A MapReduce class handles invalid bytes as its attribute ``errors`` says, unless it has another use for that name."""

import dataclasses
import io
import sys
from collections import Counter
from pathlib import Path

import cloudpickle
import pytest

import mrcore as mr
from mrcore.dataflow.mapreduce import plan_of
from mrcore.formats.discovery.paths import Paths
from mrcore.plan.nodes import Scan, first_source

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests

TEXT = b"\xef\xbb\xbfthe market\x92s caf\xc3\xa9\r\n\x81\n\nthe end\xe2\x80"
JOB = b"""
import mrcore as mr

class Words(mr.MapReduce):
    encoding = "utf-8"
    def map(self, line, ctx): yield line, 1

class Counting(Words):
    errors = 0

class Lenient(Words):
    errors = "ignore"

class Bytes(Words):
    encoding = None

def lines(paths): return mr.read_text(paths).count()
"""


class Words(mr.MapReduce):
    encoding = "utf-8"
    combine = mr.Sum()

    def map(self, line, ctx):
        for word in line.split():
            yield word, 1


def words_with(**attributes):
    return type("Words", (Words,), attributes)


@pytest.fixture(autouse=True)
def book(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("book.txt").write_bytes(TEXT)


@pytest.mark.parametrize("errors", ["replace", "ignore"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "cp1252", "ascii"])
def test_translated_and_interpreted_mappers_decode_as_python_does(monkeypatch, encoding, errors):
    job = words_with(encoding=encoding, errors=errors)
    expected = Counter(TEXT.decode(encoding, errors).split())
    for translates in "10":
        monkeypatch.setenv("MRCORE_TRANSLATE", translates)
        assert dict(mr.run(job, "book.txt", executor=mr.Inline()).read()) == expected


def test_map_reduce_decodes_with_the_errors_of_the_class_and_leaves_its_input_unchanged():
    job = words_with(errors="replace")
    lines = mr.read_text("book.txt")
    for records in (lines, lines.words(), lines.filter(bool), mr.read_text(io.BytesIO(TEXT))):
        assert dict(records.map_reduce(job).collect()) == Counter(TEXT.decode(errors="replace").split())
    assert lines.collect() == TEXT.split(b"\n")


def test_an_instance_may_set_errors():
    @dataclasses.dataclass(slots=True)
    class Configured(Words):
        errors: str = "strict"

    plain = Words()
    plain.errors = "ignore"
    for job in (plain, Configured("ignore")):
        assert dict(mr.run(job, "book.txt").read())["markets"] == 1


def fails(self):
    raise AssertionError("planning must not call it")


@pytest.mark.parametrize("errors", [0, [], None, "errors.log", "\0", fails, property(fails), "strict"])
def test_another_use_of_the_name_leaves_the_plan_unchanged(errors):
    paths = Paths(["book.txt"])
    assert first_source(plan_of(words_with(errors=errors)(), paths)).digest == Scan(paths, "utf-8").digest
    assert not hasattr(Words, "errors")


def test_errors_applies_neither_to_bytes_nor_to_batches():
    def map_batches(self, data, offsets):
        yield bytes(data[offsets[0, 0] : offsets[0, 1]]), 1

    Path("line.txt").write_bytes(b"caf\xe9\n")
    for job in (words_with(encoding=None, errors="replace"), words_with(errors="replace", map_batches=map_batches)):
        assert list(mr.run(job, "line.txt").read()) == [(b"caf\xe9", 1)]
        with pytest.raises(mr.UsageError, match="receives bytes"):
            mr.run(job, "line.txt", errors="replace")


def test_a_handler_that_readers_lack_is_reported_and_valid_text_still_works():
    Path("valid.txt").write_text("a a\n")
    with pytest.warns(UserWarning, match="Words.errors = 'surrogateescape' does not apply to the input"):
        assert list(mr.run(words_with(errors="surrogateescape"), "valid.txt").read()) == [("a", 2)]


def test_the_error_names_a_remedy_that_the_job_can_use():
    counting = words_with(errors=0)
    lines = mr.read_text("book.txt")
    for start, remedy in [
        (lambda: mr.run(Words, "book.txt"), "set errors = 'replace' in the class Words"),
        (lambda: lines.map_reduce(Words).collect(), "set errors = 'replace' in the class Words"),
        (lambda: mr.run(counting, "book.txt"), "pass errors='replace' to mr.run()"),
        (lambda: lines.map_reduce(counting).collect(), "pass encoding='utf-8' and errors='replace' to read_text()"),
        (lambda: lines.words().map_reduce(Words).collect(), "pass errors='replace' to read_text()"),
    ]:
        with pytest.raises(mr.BadRecordError) as caught:
            start()
        assert str(caught.value).startswith("not utf-8: book.txt, byte 13: ") and str(caught.value).endswith(remedy)
    assert dict(mr.submit(counting, "book.txt", errors="replace").wait().read())["market\ufffds"] == 1


def test_resume_notices_another_handler():
    mr.run(Words, "book.txt", "out/", resume=True, errors="replace")
    mr.run(Words, "book.txt", "out/", resume=True, errors="replace")
    with pytest.raises(mr.OutputExistsError, match="cannot resume"):
        mr.run(Words, "book.txt", "out/", resume=True, errors="ignore")


def test_the_option_of_run_overrides_the_class(shell):
    shell.write("job.py", JOB)
    shell.write("line.txt", b"caf\xe9\n")

    def run(name, *options):
        return shell.run("run", f"job.py:{name}", "line.txt", *options)

    assert run("Lenient").out == b"caf\t1\n"
    assert (
        run("Lenient", "--errors", "replace").out == run("Counting", "--errors=replace").out == b"caf\xef\xbf\xbd\t1\n"
    )
    assert run("Words").failed(3, "set errors = 'replace' in the class Words")
    assert run("Counting").failed(3, "add '--errors replace'")
    assert run("Lenient", "--errors", "strict").failed(3, "add '--errors replace'")
    assert run("Bytes", "--errors", "replace").failed(2, "set encoding = 'utf-8' in the class")
    assert run("lines", "--errors", "replace").failed(2, "'--errors' is for a MapReduce class", "to its reader")

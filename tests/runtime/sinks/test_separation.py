"""Output and input never meet, whichever way a path is spelled; both are named."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from each import some
from native_verbs import MemorySink, counts, index, run_verb

import mrcore as mr
from mrcore.errors import OutputExistsError
from mrcore.plan.options import Options
from mrcore.runtime.sinks.directory import DirectorySink
from mrcore.runtime.sinks.single import DescriptorSink, FileSink

TEXT = b"a b a\n"


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    """A folder of input with a file in a folder in it, and links to both."""
    (tmp_path / "c" / "deep").mkdir(parents=True)
    (tmp_path / "tmp").mkdir()
    (tmp_path / "c" / "f").write_bytes(TEXT)
    (tmp_path / "c" / "deep" / "g").write_bytes(TEXT)
    (tmp_path / "link").symlink_to("c/f")
    (tmp_path / "folder").symlink_to("c")
    os.link(tmp_path / "c" / "f", tmp_path / "hard")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def tree(folder):
    return {
        os.path.relpath(os.path.join(where, name), folder)
        for where, folders, files in os.walk(folder)
        for name in (*folders, *files)
    }


def refused(sink, *paths, said, job=counts):
    before = tree(".")
    with pytest.raises(OutputExistsError, match=said):
        run_verb(job(paths), Options(0, tmp=b"tmp"), sink)
    assert tree(".") == before
    assert Path("c/f").read_bytes() == TEXT


@pytest.mark.parametrize("out", [b"c/f", b"./c/../c/f", b"link", b"hard", b"folder/f"])
@pytest.mark.parametrize("given", ["c", "c/f", "folder/f", "hard", "link", "c/*"])
def test_an_output_file_that_is_also_an_input_is_refused(out, given):
    said = "input file is output file: .*: choose another location with -o|output is inside the input: .* is in c"
    refused(FileSink(out, overwrite=True), given, said=said)


def test_an_index_output_that_is_one_of_several_inputs_is_refused():
    refused(FileSink(b"hard", overwrite=True), "c/deep/g", "link", said="input file is output file", job=index)


@pytest.mark.parametrize("out", [b"c/counts", b"c/deep/counts", b"folder/counts", b"c/", b"c/deep", b"./c/./x/y"])
def test_an_output_directory_inside_the_input_is_refused(out):
    for how in ({}, {"overwrite": True}, {"resume": True}):
        refused(
            DirectorySink(out, **how), "folder/", "hard", said="output is inside the input: .* is in folder/: choose a"
        )


def test_an_output_file_inside_the_input_is_refused():
    refused(
        FileSink(b"c/deep/new"), "c", said="output is inside the input: c/deep/new is in c: choose a location outside"
    )


@pytest.mark.parametrize("given", ["c/f", "link", "c/deep", "c/deep/*", "hard"])
def test_an_input_inside_the_output_directory_is_refused(given):
    said = "input is inside the output: .* is in c: choose|input file is output file: .* is c/f: choose"
    refused(DirectorySink(b"c", overwrite=True), given, said=said)


def test_the_output_of_a_job_is_not_read_by_its_next_run():
    run_verb(counts(("c/f", "c/deep")), Options(0), DirectorySink(b"c/counts"))
    refused(
        DirectorySink(b"c/counts", overwrite=True), "c/*", said="input is inside the output|output is inside the input"
    )


def test_paths_that_only_seem_to_overlap_are_allowed():
    run_verb(counts(("c",)), Options(0), DirectorySink(b"c2"))
    run_verb(counts(("c/f",)), Options(0), FileSink(b"c/deep/new"))
    sink = MemorySink()
    run_verb(counts(("c2",)), Options(0), sink)
    assert sink.parts == [b"2\t1\n4\t1\na\t1\nb\t1\n"]


@pytest.mark.parametrize("given", ["c", "c/f", "hard"])
def test_an_output_descriptor_that_points_to_an_input_is_refused(given):
    fd = os.open("c/f", os.O_WRONLY | os.O_APPEND)
    try:
        refused(DescriptorSink(fd), given, said="input file is output file: .* is standard output: choose another")
    finally:
        os.close(fd)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "command",
    some(
        [
            ">> c/f mrcore wordcount c",
            ">> c/f mrcore distinct -j 0 hard",
            "mrcore wordcount < c/f >> c/f",
            "(read x; mrcore wordcount) < c/f >> hard",
            "mrcore wordcount -o - c/f 1<> c/f",
            ">> c/f mrcore index -j 2 c",
            "mrcore wordcount --single -o /dev/stdout c >> c/f",
            "mrcore run job.py c/f >> c/f",
        ],
        0,
        2,
        4,
        6,
        rest="slow",
    ),
)
def test_a_shell_redirection_that_makes_an_input_the_output_is_refused(here, command):
    (here / "job.py").write_text("import mrcore as mr\nclass J(mr.MapReduce):\n    def map(self, r, ctx): yield r, 1\n")
    env = os.environ | {"PATH": os.path.dirname(sys.executable) + ":" + os.environ["PATH"]}
    done = subprocess.run(["bash", "-c", command], env=env, capture_output=True, check=False)
    assert done.returncode == 4, done
    assert done.stderr.startswith(b"mrcore: input file is output file: ") and done.stderr.count(b"\n") == 1
    assert Path("c/f").read_bytes() == TEXT


def test_overlap_errors_in_python_name_python_arguments():
    with pytest.raises(OutputExistsError, match=r"is in c: choose a location outside"):
        mr.read_text("c").map(lambda line: (line, 1)).write_tsv("c/out", executor=mr.Inline())
    with pytest.raises(OutputExistsError, match=r"input file is output file: c/f is hard: .*path="):
        mr.read_text("c/f").words().count().write_tsv("hard", single=True, overwrite=True)
    assert Path("c/f").read_bytes() == TEXT

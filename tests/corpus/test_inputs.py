"""Input that is not what a job takes it for is refused, or gets a note."""

import gzip
import os

import pytest
from corpus_reference import causes, lines_of, write_corpus

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")

WET = b"WARC/1.0\r\nWARC-Type: conversion\r\nContent-Length: 4\r\n\r\npage\r\n\r\n" * 2


@pytest.mark.parametrize(
    "words",
    [
        "quality --format text renamed.txt",
        "shuffle renamed.jsonl",
        "dedup --skip-bad 99 renamed.jsonl",
        "dedup --format text folder",
    ],
)
def test_warc_is_never_read_as_lines(shell, words):
    os.mkdir("folder")
    for name, data in {"folder/a.txt": b"WARC/1.0 is a format\n", "renamed.txt": WET, "renamed.jsonl": WET}.items():
        shell.write(name, data)
    shell.write("folder/z", gzip.compress(WET))
    assert shell.run(*words.split(), "-o", "out").failed(3, "a WARC or WET file")
    assert not os.path.exists("out")


def test_warc_is_not_read_as_lines_from_a_pipe_or_by_methods(shell):
    done = shell.run("stats", "--format", "text", stdin_bytes=gzip.compress(WET))
    assert done.failed(3, "records and not lines: standard input", "--format warc")
    with pytest.raises(mr.InputError, match="a WARC or WET file"):
        mr.read_text(shell.write("a.warc", WET)).dedup().collect(mr.Inline())


def test_a_folder_of_text_files_gets_a_note(shell, capsys):
    os.mkdir("books")
    shell.write("books/a.txt", b"one\ntwo\n")
    notes = {"books": 1, "books/*.txt": 1, "books/a.txt": 0, "--format text books": 0}
    assert {words: shell.run("stats", *words.split()).err.count(b"each a document") for words in notes} == notes
    mr.read_text("books").stats(executor=mr.Inline())
    assert capsys.readouterr().err.count("each a document") == 1


def test_an_example_that_lacks_a_field_counts_with_the_others(shell):
    question = "one two three four five six seven eight"
    shell.write("e.jsonl", lines_of([{"id": 0, "q": "short", "a": "answer"}, {"id": 1, "q": question}]))
    docs = mr.read_jsonl(write_corpus("in", [question, "clean"]))
    for job in docs.decontaminate("e.jsonl", against_field="q,a"), docs.dedup(against="e.jsonl", against_field="q,a"):
        job.write_like("out/", overwrite=True, executor=mr.Inline())
        assert causes("out") == {0: 1}


def test_of_very_many_fields_only_adjacent_ones_are_joined(shell, capsys):
    example = {f"f{number}": f"w{number}" for number in range(30)}
    shell.write("e.jsonl", lines_of([example]))
    texts = [" ".join([*example.values()][3:12]), " ".join([*example.values()][::3])]
    docs = mr.read_jsonl(write_corpus("in", texts))
    for method in docs.decontaminate, docs.dedup:
        assert [row["id"] for row in method(against="e.jsonl", against_field=[*example]).collect(mr.Inline())] == [1]
        assert "only adjacent fields are joined" in capsys.readouterr().err

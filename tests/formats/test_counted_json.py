"""The counting commands read the field ``text`` of JSON lines, or stop. Keys never count unasked."""

import gzip
import os

import pytest

POSTS = b'{"id": 1, "text": "the cat"}\n{"id": 2, "text": "the dog"}\n'
COUNTS = b"cat\t1\ndog\t1\nthe\t2\n"


def put(shell, files):
    os.mkdir(os.path.join(shell.folder, "in"))
    for name, content in files.items():
        shell.write(f"in/{name}", content)


@pytest.mark.parametrize(
    ("command", "out"),
    [
        ("wordcount", COUNTS),
        ("top 1", b"the\t2\n"),
        ("ngrams", b"the cat\t1\nthe dog\t1\n"),
        ("distinct", b"3\n"),
        ("index", b"cat\ta.jsonl\ndog\ta.jsonl\nthe\ta.jsonl\n"),
    ],
)
def test_each_command_reads_the_text_field_unless_the_format_is_text(shell, command, out):
    shell.write("a.jsonl", POSTS)
    assert shell.run(*command.split(), "a.jsonl")[1:3] == (out, b"")
    assert shell.run(*command.split(), "--format", "text", "a.jsonl").out not in (b"", out)


@pytest.mark.parametrize(
    "files",
    [
        {"a.jsonl.gz": gzip.compress(POSTS), "README.md": b"other words"},
        {"posts.log": b"\xef\xbb\xbf" + POSTS},
        {"posts.gz": gzip.compress(POSTS)},
        {"a.json": b'[{"text": "the cat"},\n {"text": "the dog"}]'},
    ],
    ids=lambda files: next(iter(files)),
)
def test_json_is_recognized_by_name_or_by_content(shell, files):
    put(shell, files)
    assert shell.run("wordcount", "in").out == COUNTS


def test_lines_and_source_code_are_counted_as_they_are(shell):
    put(shell, {"a.json": b'{"k":1}\n', "b.c": b"{ return; }\n"})
    assert shell.run("distinct", "in")[1:3] == (b"4\n", b"")
    assert shell.run("distinct", "--of", "lines", stdin_bytes=POSTS)[1:3] == (b"2\n", b"")
    shell.write("a.jsonl", POSTS.replace(b"dog", b"cat"))
    assert shell.run("distinct", "--of", "lines", "a.jsonl")[1:3] == (b"2\n", b"")


@pytest.mark.parametrize(
    ("options", "files"),
    [
        ([], {"a.jsonl": b'{"body": "the cat"}\n'}),
        ([], {"a.jsonl": POSTS, "b.jsonl": b'{"body": "the cat"}\n'}),
        ([], {"a.jsonl": b'{"text": [{"role": "user", "content": "the cat"}]}\n'}),
        (["--tokenizer", "regex:id"], {"a.jsonl": POSTS}),
        ([], {"a.txt": b"words\n", "b.jsonl": POSTS}),
        ([], {"a.txt": b"words\n", "b.log": POSTS}),
    ],
)
def test_doubtful_input_stops_and_the_raw_text_can_be_asked_for(shell, options, files):
    put(shell, files)
    assert shell.run("wordcount", *options, "in").failed(2, f"in/{max(files)}", "--field", "--format text")
    assert shell.run("wordcount", *options, "--format", "text", "in").out


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_pipe_of_json_lines_needs_the_field_or_the_format(shell, pack):
    assert shell.run("wordcount", stdin_bytes=pack(POSTS)).failed(2, "standard input", "--field", "--format text")
    assert shell.run("wordcount", "--format", "jsonl", stdin_bytes=pack(POSTS)).out == COUNTS
    assert b'"text":\t2' in shell.run("wordcount", "--format", "text", stdin_bytes=pack(POSTS)).out


def test_a_stream_of_json_lines_stops(shell):
    shell.write("a.jsonl", POSTS)
    assert shell.run("wordcount", "--follow", "--drain", "a.jsonl").failed(2, "--field", "--format text")
    assert b'"text":\t2' in shell.run("wordcount", "--follow", "--drain", "--format", "text", "a.jsonl").out

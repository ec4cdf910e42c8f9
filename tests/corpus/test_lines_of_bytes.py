"""Exact deduplication takes lines of plain text with any bytes. Steps that read characters still need UTF-8."""

import gzip
import json
import random
from pathlib import Path

import pytest

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")

# A decoder that trusts its input takes the last three for white space.
LINES = [
    b"zebra",
    b"caf\xe9",
    b"caf\xe8",
    b"zebra",
    b"caf\xe9",
    b"caf\xc3\xa9",
    *[b"\xc0\xa0", b"\xc2 ", b"\xe2\x80"] * 2,
]
UNIQUE = list(dict.fromkeys(LINES))


def text_of(lines):
    return b"".join([line + b"\n" for line in lines])


@pytest.fixture(autouse=True)
def words(here):
    Path("words.txt").write_bytes(text_of(LINES))


@pytest.mark.parametrize("options", ["", "--of lines", "--of paragraphs", "--keep longest"])
def test_dedup_keeps_the_first_copy_of_each_line(shell, options):
    assert shell.run("dedup", *options.split(), "words.txt").out == text_of(UNIQUE)


@pytest.mark.parametrize("options", ["-j 0 random.txt", "-j 2 --split 8K random.txt", "random.txt.gz"])
def test_dedup_of_random_bytes_is_the_same_for_any_workers(shell, options):
    generator = random.Random(1)
    lines = [bytes(generator.choices(b"a \0\x80\xa0\xc2\xe2\xff", k=generator.randrange(6))) for _ in range(10_000)]
    Path("random.txt").write_bytes(b"first\n" + b"\n".join([*lines, b"\xff no newline"]))
    Path("random.txt.gz").write_bytes(gzip.compress(Path("random.txt").read_bytes()))
    expected = text_of([b"first", *dict.fromkeys(lines), b"\xff no newline"])
    assert shell.run("dedup", "--format", "text", *options.split()).out == expected


def test_the_reports_count_and_quote_invalid_lines(shell):
    assert shell.run("dedup", "--html", "-o", "out", "words.txt").status == 0
    assert Path("out/words.txt").read_bytes() == text_of(UNIQUE)
    assert [json.loads(line)["row"] for line in Path("out.report/_removed.jsonl").read_text().splitlines()] == [
        4,
        5,
        10,
        11,
        12,
    ]
    assert ">\ufffd </p>" in Path("out.report/_report.html").read_text()


def test_reference_lines_may_hold_any_bytes(shell):
    Path("seen.txt").write_bytes(text_of(UNIQUE[1:]))
    assert shell.run("dedup", "--against", "seen.txt", "words.txt").out == b"zebra\n"


def test_skip_bad_skips_invalid_lines(shell):
    assert shell.run("dedup", "--skip-bad", "9", "words.txt").out == b"zebra\ncaf\xc3\xa9\n"
    assert shell.run("dedup", "--skip-bad", "8", "words.txt").status == 3


def test_output_with_invalid_lines_is_not_taken_for_that_of_skip_bad(shell):
    words = ["dedup", "--resume", "-o", "out", "words.txt"]
    assert shell.run(*words).status == shell.run(*words).status == 0
    assert shell.run(*words, "--skip-bad", "9").failed(4, "it was written without skip_bad")


@pytest.mark.parametrize("option", ["--near=0.8", "--normalize", "--unicode-form=NFC"])
def test_comparing_characters_needs_utf8(shell, option):
    assert shell.run("dedup", option, "words.txt").failed(3, "not UTF-8: words.txt, line 2")


def test_python_deduplicates_bytes_unless_the_job_needs_text():
    lines = mr.read_text("words.txt")
    assert lines.dedup().collect() == UNIQUE
    assert lines.filter(bool).dedup().collect() == UNIQUE
    assert sorted(lines.dedup().shuffle().collect()) == sorted(UNIQUE)
    for needs_text in (mr.read_text("words.txt", encoding="utf-8").dedup(), lines.dedup().dedup(normalize=True)):
        with pytest.raises(mr.BadRecordError, match=r"not UTF-8: words\.txt, line 2"):
            needs_text.collect()

"""``errors="replace"`` and ``"ignore"``: every job gives what it gives for the text that Python's decoder makes."""

from __future__ import annotations

import gzip
import random
import time

import pytest

import mrcore as mr
from mrcore.engine.text import lenient_text

INLINE = mr.Inline()
PIECES = [
    b"a",
    b"Bc",
    b" ",
    b" ",
    b"\n",
    b",",
    "é".encode(),
    "日".encode(),
    b"\xff",
    b"\xc3",
    b"\xe6\x97",
    b"\x81",
    b"\xed\xa0\x80",
    b"\xf0\x9f",
    b"0",
    b"\xa4\xd4",
]
DATA = b"".join(random.Random(38).choices(PIECES, k=4000)) + b"\n\xff\nend"

JOBS = {
    "lines": lambda text: text,
    "words": lambda text: text.words(),
    "counts": lambda text: text.words(lower=True).count(),
    "ascii": lambda text: text.words(tokenizer="ascii").count(),
    "unicode": lambda text: text.words(tokenizer="unicode", lower=True).count().top(9),
    "regex": lambda text: text.words(tokenizer=r"regex:\w+\W").distinct(),
    "ngrams": lambda text: text.ngrams(3, cross_lines=True).count(),
    "unicode ngrams": lambda text: text.ngrams(2, tokenizer="unicode", cross_lines=True),
    "sort": lambda text: text.sort(),
    "extract": lambda text: text.extract(r"(?P<first>\S+) (?P<rest>.*)"),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(lenient_text, "PIECE_BYTES", 100)
    (tmp_path / "bad").write_bytes(DATA)
    return tmp_path


@pytest.mark.sampled(3)
@pytest.mark.parametrize("job", JOBS)
@pytest.mark.parametrize(
    ("encoding", "errors"), [("utf-8", "replace"), ("utf-8", "ignore"), ("cp1252", "replace"), ("gb18030", "replace")]
)
def test_jobs_see_the_decoded_text(folder, job, encoding, errors):
    (folder / "good").write_bytes(DATA.decode(encoding, errors).encode())
    found = JOBS[job](mr.read_text("bad", encoding=encoding, errors=errors)).collect(INLINE)
    assert found == JOBS[job](mr.read_text("good", encoding="utf-8")).collect(INLINE)


def test_counts_stay_native_whatever_the_splits_and_the_compression(folder):
    (folder / "good").write_bytes(DATA.decode(errors="ignore").encode())
    (folder / "bad.gz").write_bytes(gzip.compress(DATA))
    mr.read_text("good").words(tokenizer="ascii").count().write_tsv("good.tsv", executor=INLINE)
    for name in "bad", "bad.gz":
        counts = mr.read_text(name, errors="ignore").words(tokenizer="ascii").count()
        assert "python" not in counts.explain()
        counts.write_tsv("bad.tsv", split=101, overwrite=True, executor=mr.Local(workers=2))
        assert (folder / "bad.tsv").read_bytes() == (folder / "good.tsv").read_bytes()


def test_samples_do_not_depend_on_the_splits(folder):
    words = mr.read_text("bad", errors="replace").words().sample(0.5)
    words.write_text("some.txt", split=333, executor=INLINE)
    assert (folder / "some.txt").read_text().split() == words.collect(INLINE)


def test_two_readings_of_one_file_stay_apart(folder):
    (folder / "bad").write_bytes(b"a\xffb\n")
    replaced, ignored = [mr.read_text("bad", errors=errors) for errors in ("replace", "ignore")]
    assert replaced.union(ignored).collect(INLINE) == ["a\ufffdb", "ab"]
    assert "a\ufffdb" in replaced._repr_html_()
    with pytest.raises(mr.BadRecordError, match="errors='replace'"):
        mr.read_text("bad", encoding="utf-8").words().count().collect(INLINE)
    with pytest.raises(mr.UsageError, match="errors must be 'strict', 'replace' or 'ignore', got 'skip'"):
        mr.read_text("bad", errors="skip")


def test_a_stream_and_its_cut_count_decoded_words(folder):
    (folder / "log").write_bytes(b"a\xff b\na\xfe\n")
    counts = mr.read_text("log", errors="replace", follow=True).words().count()
    stream = counts.changes(every="10ms").submit("out", state="state", executor=mr.Local(workers=1))
    try:
        deadline = time.monotonic() + 60
        while not list(folder.glob("out/**/*.tsv")) and time.monotonic() < deadline:
            time.sleep(0.02)
        cut = stream.cut()
    finally:
        stream.stop()
    assert mr.read_text("out", encoding="utf-8").collect(INLINE) == ["a\ufffd\t2", "b\t1"]
    assert counts.upto(cut).collect(INLINE) == [("a\ufffd", 2), ("b", 1)]


@pytest.mark.parametrize(
    ("data", "encoding", "expected"),
    [
        (b"\xef\xbb\xbfn\xff,b\n\xc3,1\n", "utf-8", {"n\ufffd": "\ufffd", "b": 1}),
        (b"n,b\r\x81\xe9,1\r", "cp1252", {"n": "\ufffdé", "b": 1}),
        ("n,b\né,1\n".encode("utf-16"), "utf-8", {"n": "é", "b": 1}),
    ],
)
def test_csv_reading_can_replace_undecodable_bytes(folder, data, encoding, expected):
    (folder / "a.csv").write_bytes(data)
    assert mr.read_csv("a.csv", encoding=encoding, errors="replace").collect(INLINE) == [expected]


def test_the_errors_option_replaces_or_ignores_undecodable_bytes(folder, capfd):
    from mrcore.cli.main import main

    (folder / "a.csv").write_bytes(b"k\na\xff\na\xfe\n")
    assert main(["wordcount", "--errors", "replace", "-j0", "a.csv"]) == 0
    assert main(["wordcount", "--errors", "ignore", "--field", "k", "-j0", "a.csv"]) == 0
    assert capfd.readouterr().out == "a\ufffd\t2\nk\t1\na\t2\n"

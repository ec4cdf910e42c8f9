"""WET files, WARC files and whole files become documents; what is malformed is named with its file and offset."""

import gzip
import io
import json
import os
import random
import sys
from pathlib import Path

import pytest
from corpus_reference import causes, contents, listed, report
from crawl_reference import multilingual, record, response, rows_in, url_of, write_crawl

import mrcore as mr
from mrcore.corpus.extraction.removals import CONTENT_MAX

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
SENTENCE = "The garden lies behind the house, and is watered each morning."


def page(text=SENTENCE, head=""):
    return f"<!doctype html><html><head>{head}</head><body><nav>Menu</nav><main><p>{text}</p></main></body></html>"


@pytest.fixture
def html():
    pytest.importorskip("resiliparse")


def test_wet_becomes_json_lines(shell):
    texts = [*multilingual(7)[0], "", 'WARC/1.0\r\nWARC-Type: conversion\r\n\r\n"\\\0\x7f\u2028']
    assert b"9 documents written" in shell.run("extract", write_crawl("in", texts), "-o", "out").err
    assert sorted(name for name in os.listdir("out") if name[0] not in "._") == [f"000{n}.jsonl.gz" for n in range(3)]
    wanted = [
        {"id": f"<{url_of(number)}>", "url": url_of(number), "date": "2024-01-02T03:04:05Z", "text": text}
        for number, text in enumerate(texts)
    ]
    assert rows_in("out") == wanted == mr.read_warc("in").collect(INLINE)
    piped = shell.run("extract", stdin_bytes=Path("in/0000.warc.wet.gz").read_bytes())
    assert list(map(json.loads, piped.out.splitlines())) == wanted[:3]


@pytest.mark.filterwarnings("ignore:Unclosed file:ResourceWarning")  # warcio's own
def test_files_written_by_warcio_are_read(here):
    warcwriter = pytest.importorskip("warcio.warcwriter")
    texts = multilingual(40)[0]
    for name, version in ("a.warc.wet.gz", "1.0"), ("b.wet", "1.1"):
        with open(name, "wb") as file:
            writer = warcwriter.WARCWriter(file, gzip=name.endswith(".gz"), warc_version=version)
            writer.write_record(writer.create_warcinfo_record(name, {}))
            for number, text in enumerate(texts):
                content = io.BytesIO(text.encode())
                made = writer.create_warc_record(url_of(number), "conversion", content, warc_content_type="text/plain")
                writer.write_record(made)
        rows = mr.read_warc(name).collect(INLINE)
        assert [(row["url"], row["text"]) for row in rows] == [(url_of(at), text) for at, text in enumerate(texts)]


def test_corpus_commands_read_wet_directly(shell):
    write_crawl("in", ["a", "b", "a", "c", "b", "d"])
    assert b"2 of 6 documents removed" in shell.run("dedup", "in", "-o", "out").err
    assert [row["text"] for row in rows_in("out")] == ["a", "b", "c", "d"]
    assert [(one["file"], one["row"], one["kept"]["row"]) for one in listed("out")] == [
        ("0001.warc.wet.gz", 1, 1),
        ("0002.warc.wet.gz", 1, 2),
    ]
    assert json.loads(shell.run("stats", "--json", "in").out)["result"][0]["documents"] == 6
    shell.write("a.jsonl", b'{"text":"c"}\n{"text":"e"}\n')
    assert shell.run("dedup", "--against", "in", "a.jsonl").out == b'{"text":"e"}\n'
    docs = mr.read_warc("in")
    assert docs.where(mr.col("url").str.contains("site0")).field("text").collect(INLINE) == ["a", "d"]
    assert docs.group_by("text").agg(n=mr.count()).sort("text").field("n").collect(INLINE) == [2, 2, 1, 1]


def test_bytes_do_not_depend_on_tasks():
    chance = random.Random(1)
    texts = [chance.randbytes(chance.choice([5, 40_000])).hex() for _ in range(130)] * 2
    write_crawl("in", texts, files=2)
    for name, docs in ("plain", mr.read_warc("in")), ("unique", mr.read_warc("in").dedup()):
        docs.write_like(f"one/{name}", executor=INLINE)
        docs.write_like(f"many/{name}", executor=mr.Local(workers=3), split="1M")
    assert contents("one") == contents("many") and [row["text"] for row in rows_in("one/unique")] == texts[:130]


GOOD = record("conversion", b"good")


@pytest.mark.parametrize(
    ("bad", "what"),
    [
        (record("conversion", b"short", length=40), "a truncated WARC record"),
        (record("conversion", b"longer than stated", length=3), "a truncated WARC record"),
        (record("conversion", b"x", length="-1"), "without a valid Content-Length"),
        (record("conversion", b"x", length=10**30), "without a valid Content-Length"),
        (record("conversion", b"x", length=10**12), "a truncated WARC record"),
        (record("response", b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n", length=10**12), "a truncated"),
        (record("conversion", b"x" * (CONTENT_MAX + 9), length=CONTENT_MAX + 1), "a truncated WARC record"),
        (GOOD[:30], "a WARC header with a malformed line|a truncated|without a valid"),
    ],
    ids=range(8),
)
def test_a_malformed_record_is_named_or_skipped(shell, bad, what):
    shell.write("a.wet.gz", gzip.compress(GOOD + bad + b"\r\n" + GOOD, 1))
    with pytest.raises(mr.BadRecordError, match=rf"({what}).*a\.wet\.gz, byte {len(GOOD)}: .*--skip-bad"):
        mr.read_warc("a.wet.gz").collect(INLINE)
    assert shell.run("mask", "--skip-bad", "1", "a.wet.gz", "-o", "out").status == 0
    assert [row["text"] for row in rows_in("out")] == ["good", "good"]
    (skipped,) = listed("out", "_skipped.jsonl")
    assert (skipped["file"], skipped["byte"]) == ("a.wet.gz", len(GOOD))


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_every_truncation_keeps_the_whole_records(shell, pack):
    records = [record("conversion", b"page %d" % number) for number in range(3)]
    data = b"".join(map(pack, records))
    second = len(pack(records[0]))
    executor = mr.Local(workers=0, skip_bad=1)
    for size in range(second + 1, len(data), 13):
        shell.write("a.wet", data[:size])
        result = mr.read_warc("a.wet").write_like("out", overwrite=True, executor=executor)
        texts = [row["text"] for row in rows_in("out")]
        assert texts == [f"page {number}" for number in range(len(texts))]
        assert len(texts) >= sum(size >= len(b"".join(map(pack, records[:count]))) for count in (1, 2))
        assert result.counters["records_skipped"] == 1 or pack is bytes


def test_files_without_documents_are_refused(shell):
    shell.write("a.wat", record("metadata", b"{}"))
    assert shell.run("extract", "a.wat").failed(3, "WAT files have only metadata")
    shell.write("a.txt", b"text\n")
    assert shell.run("extract", "a.txt").failed(3, "no WARC record: a.txt, byte 0")


def test_if_all_records_are_skipped_their_reason_is_given(shell):
    shell.write("a.wet", record("warcinfo", b"") + GOOD[:-7])
    done = shell.run("extract", "a.wet", "--skip-bad", "9", "--skipped", "skipped.jsonl")
    assert done.failed(3, "all records were skipped (1), most often as a truncated WARC record", "see skipped.jsonl")
    assert [row["reason"] for row in listed(".", "skipped.jsonl")] == ["a truncated WARC record"]


@pytest.mark.parametrize("verb", ["extract", "dedup"])
def test_arc_files_are_named(shell, verb):
    shell.write("a.arc.gz", gzip.compress(b"filedesc://a.arc 0.0.0.0 20080430204825 text/plain 9\n1 0 Alexa\n"))
    assert shell.run(verb, "a.arc.gz").failed(3, "an ARC file", "a.arc.gz", "warcio recompress")


def test_pages_are_extracted_or_removed_with_a_reason(shell, html):
    chunked = b"%x\r\n%b\r\n0\r\n\r\n" % (len(page()), page().encode())
    russian = "Сад лежит за домом, и дети поливают цветы каждое утро."
    records = [
        record("request", b"GET / HTTP/1.1\r\n\r\n"),
        response(page().encode(), "plain"),
        response(gzip.compress(page().encode()), "gzip", headers=["Content-Type: text/html", "Content-Encoding: gzip"]),
        response(chunked, "chunked", headers=["Content-Type: TEXT/HTML", "Transfer-Encoding: chunked"]),
        response(page(russian).encode("koi8-r"), "header", headers=["Content-Type: text/html; charset=KOI8-R"]),
        response(page(russian, '<meta charset="windows-1251">').encode("cp1251"), "meta"),
        response(page(russian).encode("utf-16"), "mark"),
        response(f"<p><b>{SENTENCE}</i></table>".encode(), "unclosed"),
        record("resource", page().encode(), "resource", media_type="text/html"),
        response(page().encode(), "missing", status="404 Not Found"),
        response(b"%PDF-1.4", "pdf", headers=["Content-Type: application/pdf"]),
        response(b"<html><script>let a</script></html>", "empty"),
    ]
    shell.write("a.warc", b"".join(records))
    for name, words in ("one", ["extract"]), ("chain", ["dedup", "--within", "url"]):
        assert shell.run(*words, "a.warc", "-o", name).status == 0
        assert {row["url"]: row["text"] for row in rows_in(name)} == {
            **dict.fromkeys(["plain", "gzip", "chunked", "unclosed", "resource"], SENTENCE),
            **dict.fromkeys(["header", "meta", "mark"], russian),
        }
        assert [(one["id"], one["rule"], one.get("value")) for one in listed(name)] == [
            ("<missing>", "http_status", 404),
            ("<pdf>", "not_html", "application/pdf"),
            ("<empty>", "no_text", None),
        ]
    assert len(mr.read_warc("a.warc").collect(INLINE)) == 8
    assert mr.read_warc("a.warc").stats(executor=INLINE).collect()[0]["documents"] == 8


@pytest.mark.parametrize(
    ("charset", "codec", "text"),
    [
        ("Shift_JIS", "cp932", "日本語①"),
        ("euc-jp", "euc_jis_2004", "日本語①"),
        ("euc-kr", "cp949", "똠방각하"),
        ("big5", "cp950", "這裏恒"),
        ("gb2312", "gb18030", "中文𠀀"),
        ("tis-620", "cp874", "ไทย…"),
        ("latin1", "cp1252", "é€"),
    ],
)
def test_charsets_are_those_of_browsers(shell, html, charset, codec, text):
    shell.write("a.warc", response(page(text).encode(codec), headers=[f"Content-Type: text/html; charset={charset}"]))
    assert mr.read_warc("a.warc").field("text").collect(INLINE) == [text]


def test_failed_downloads_are_named(shell):
    write_crawl("in", ["a"], files=1)
    shell.write("in/0.wet.gz", b"")
    assert b"1 of the WARC files are empty, such as in/0.wet.gz" in shell.run("dedup", "in").err
    shell.write("in/0.wet.gz", b"<html><body>Slow down</body></html>")
    assert shell.run("dedup", "in", "-o", "out").failed(3, "no WARC record: in/0.wet.gz, byte 0")
    assert shell.run("dedup", "in", "--skip-bad", "1").out.count(b"\n") == 1


def test_large_pages_with_the_usual_faults_are_extracted(shell, html):
    script = "<script>" + "if (a<b) c = d; " * 20_000 + "</script>"
    rows = "<table>" + "<tr><td><font size=2>cell<br><td><p><b>bold" * 4000 + "</table>"
    image = '<img src="data:,' + "a b " * 20_000 + '">'
    shell.write("a.warc", response(page(SENTENCE + script + image + rows).encode()))
    (text,) = mr.read_warc("a.warc").field("text").collect(INLINE)
    assert text.startswith(SENTENCE) and text.count("cell") == 4000


def test_the_missing_extra_is_named(shell, monkeypatch):
    monkeypatch.setitem(sys.modules, "fastwarc.stream_io", None)
    with pytest.raises(mr.UsageError, match=r"\[html\]"):
        mr.read_warc(shell.write("a.warc", response(page().encode()))).collect(INLINE)


def test_whole_files_are_documents(shell):
    os.makedirs("books/old")
    files = {"a.txt": b"one\r\ntwo\n", "empty.txt": b"", "old/b.md": b"\xef\xbb\xbfone\r\ntwo\n", "old/c.json": b"{}"}
    for name, data in files.items():
        shell.write(f"books/{name}", data)
    shell.write("books/old/d.txt.gz", gzip.compress(b"packed"))
    assert mr.read_documents("books").collect(INLINE) == [
        {"id": "a.txt", "text": "one\r\ntwo\n"},
        {"id": "empty.txt", "text": ""},
        {"id": "old/b.md", "text": "one\r\ntwo\n"},
        {"id": "old/c.json", "text": "{}"},
        {"id": "old/d.txt.gz", "text": "packed"},
    ]
    assert shell.run("dedup", "--whole-files", "books", "-o", "out").status == 0
    assert causes("out") == {"old/b.md": "a.txt"} and len(rows_in("out")) == 4
    shell.write("a.txt", b"")
    assert b"2 files have the id a.txt" in shell.run("extract", "--whole-files", "a.txt", "books").err
    shell.write("books/latin.txt", b"caf\xe9 au lait")
    assert shell.run("extract", "--whole-files", "books", "-o", "new").failed(3, "not UTF-8: books/latin.txt, byte 3")
    assert shell.run("extract", "--whole-files", "books", "--skip-bad", "1", "-o", "new").status == 0
    assert [one["file"] for one in listed("new", "_skipped.jsonl")] == ["books/latin.txt"]


def test_no_source_file_is_left_out_silently(shell):
    os.makedirs("code/.git")
    for name in "__init__.py", "_private.py", "README.md", "main.py", ".git/config":
        shell.write(f"code/{name}", b"x")
    ids = mr.read_documents("code").field("id").collect(INLINE)
    assert ids == ["README.md", "__init__.py", "_private.py", "main.py"]
    assert len(mr.read_documents("code", all_files=True).collect(INLINE)) == 5


def test_many_small_files_share_tasks_and_outputs():
    os.mkdir("in")
    for number in range(4200):
        Path(f"in/{number:04}.txt").write_text(str(number % 4000))
    for name, executor in ("one", INLINE), ("two", mr.Local(workers=2)):
        mr.read_documents("in").dedup().write_like(name, executor=executor)
    assert contents("one") == contents("two") and report("one")["kept"]["documents"] == 4000
    assert sorted(name for name in os.listdir("one") if name[0] not in "._") == ["part-00000.jsonl", "part-00001.jsonl"]

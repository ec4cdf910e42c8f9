"""No sound record ends a job: it gives its text, or it is a listed removal."""

import codecs
import gzip
import random
import zlib
from pathlib import Path

import pytest
import zstandard
from corpus_reference import contents, listed, report
from crawl_reference import record, response, rows_in

import mrcore as mr
from mrcore.corpus.extraction import html_limits, segments
from mrcore.corpus.extraction.removals import CONTENT_MAX

pytestmark = pytest.mark.usefixtures("here")
FRENCH = "Le pont est fermé jusqu'à la fin de l'été."
RUSSIAN = "Сад лежит за домом, и дети поливают цветы каждое утро."
CHINESE = "河流穿过古老的城镇磨坊多年来一直矗立在河岸上"
GERMAN = "Die Mühle ist „groß“, und die Brücke ist älter."
HTML = "Content-Type: text/html"
NOISE = random.Random(1).randbytes(60_000)


def page(text=FRENCH, head="", codec="utf-8"):
    return f"<!doctype html><html><head>{head}</head><body><main><p>{text}</p></main></body></html>".encode(codec)


def chunked(body, size=50, line_end=b"\r\n"):
    chunks = [body[start : start + size] for start in range(0, len(body), size)]
    return b"".join([b"%X%b%b%b" % (len(chunk), line_end, chunk, line_end) for chunk in [*chunks, b""]])


def brotli(body):
    stream_io = pytest.importorskip("fastwarc.stream_io")
    with stream_io.BrotliWriter("body.br") as writer:
        writer.write(body)
    return Path("body.br").read_bytes()


def extracted(records):
    """Returns by URL the text of each document, and the reason of each removal. The job has the default options."""
    Path("a.warc").write_bytes(b"".join(records))
    result = mr.read_warc("a.warc").write_like("out", overwrite=True, executor=mr.Inline())
    removals = listed("out")
    assert result.counters["documents_removed"] == report("out")["removed"]["documents"] == len(removals)
    texts = {row["url"]: row["text"] for row in rows_in("out")}
    for removal in removals:
        texts[removal["id"].strip("<>")] = tuple(removal[key] for key in ("rule", "value", "limit") if key in removal)
    return texts


def check_pages(cases):
    """Takes by name a body, the fields of its header, and its text or the reason for its removal."""
    pytest.importorskip("resiliparse")
    records = [response(body, name, headers=fields) for name, (body, fields, _) in cases.items()]
    assert extracted(records) == {name: wanted for name, (_, _, wanted) in cases.items()}


@pytest.mark.parametrize(
    ("coding", "compress"),
    [
        ("gzip", gzip.compress),
        ("X-GZIP", gzip.compress),
        ("deflate", zlib.compress),
        ("br", brotli),
        ("deflate", lambda body: zlib.compress(body, wbits=-15)),
        ("zstd", zstandard.compress),
    ],
)
def test_bodies_are_decoded_whatever_the_header_says(coding, compress):
    stated = [HTML, f"Content-Encoding: {coding}"]
    in_chunks = [*stated, "Transfer-Encoding: chunked"]
    long_page = page() + b"<!--" + NOISE.hex().encode() * 3
    check_pages(
        {
            "as stated": (compress(page()), stated, FRENCH),
            "plain": (page(), stated, FRENCH),
            "plain text": (b"\r\nHello, mill.", stated, "Hello, mill."),
            "chunked": (chunked(compress(page())), in_chunks, FRENCH),
            "not chunked": (compress(page()), in_chunks, FRENCH),
            "neither": (page(), in_chunks, FRENCH),
            "really gzip": (gzip.compress(page()), stated, FRENCH),
            "twice": (gzip.compress(compress(page())), [HTML, f"Content-Encoding: {coding}, gzip"], FRENCH),
            "line end behind it": (compress(page()) + b"\r\n", stated, FRENCH),
            "truncated": (compress(long_page)[:-9], stated, FRENCH),
            "empty": (b"", stated, ("no_text",)),
        }
    )


def test_chunked_bodies_are_decoded_even_if_malformed():
    stated = [HTML, "transfer-encoding: Chunked"]
    first = b"%x;name=value\r\n%b\r\n" % (60, page()[:60])
    check_pages(
        {
            "line feeds": (chunked(page(), line_end=b"\n"), stated, FRENCH),
            "trailer": (chunked(page())[:-2] + b"Expires: never\r\n\r\n", stated, FRENCH),
            "not stated": (chunked(page()), [HTML], FRENCH),
            "cut in a chunk": (b"fff\r\n" + page(), stated, FRENCH),
            "cut in a size": (b"%x\r\n%b\r\n1f" % (9, b"<p>A mill"), stated, "A mill"),
            "then plain": (first + page()[60:], stated, FRENCH),
            "unknown coding": (page(), [HTML, "Content-Encoding: UTF-8"], FRENCH),
        }
    )


def test_the_charset_is_detected_despite_stray_bytes_and_wrong_declarations():
    utf8 = [f"{HTML}; charset=utf-8"]
    stray = b"<!-- \xa9 -->"
    latin1 = "<meta charset=latin1>"
    koi8 = '<meta charset="koi8-r">'
    pragma = "<META CONTENT='text/html; charset=koi8-r' HTTP-EQUIV=Content-Type>"
    check_pages(
        {
            "stray byte": (page() + stray, utf8, FRENCH),
            "stray byte, nothing stated": (page() + stray, [HTML], FRENCH),
            "stray byte, wrong meta": (page(head=latin1) + stray, utf8, FRENCH),
            "stray byte in the text": (b"<p>caf\xe9 au lait</p>", utf8, "caf\ufffd au lait"),
            "unknown pair": (
                page("川@水車のある村", codec="euc_jp").replace(b"@", b"\xa4\xfe"),
                [f"{HTML}; charset=euc-jp"],
                "川\ufffd水車のある村",
            ),
            "stray byte in Chinese": (page(CHINESE, latin1, "gbk") + stray, [f"{HTML}; charset=gb2312"], CHINESE),
            "UTF-8 by chance, right meta": (page(GERMAN, latin1, "cp1252"), utf8, GERMAN),
            "stray byte, right meta": (page(CHINESE, "<meta charset=gbk>", "gbk") + stray, utf8, CHINESE),
            "Chinese header, right meta": (page(FRENCH, latin1, "cp1252"), [f"{HTML}; charset=gb2312"], FRENCH),
            "wrong header, right meta": (page(RUSSIAN, koi8, "koi8-r"), utf8, RUSSIAN),
            "wrong header": (page(RUSSIAN, codec="cp1251"), utf8, ("wrong_charset", "utf-8")),
            "header before meta": (page(RUSSIAN, koi8, "cp1251"), [f'{HTML}; Charset="CP1251"'], RUSSIAN),
            "mark before header": (codecs.BOM_UTF8 + page(RUSSIAN), [f"{HTML}; charset=koi8-r"], RUSSIAN),
            "UTF-16 without a mark": (page(codec="utf-16-be"), [HTML], FRENCH),
            "UTF-16 in the header": (b"\n\0" + page(codec="utf-16-le"), [f"{HTML};charset=utf-16"], FRENCH),
            "false UTF-16 in the header": (page(), [f"{HTML}; charset=utf-16"], FRENCH),
            "UTF-16 in meta": (page(head='<meta charset="utf-16">'), [HTML], FRENCH),
            "x-user-defined": (page("5 €", "<meta charset=x-user-defined>", "cp1252"), [HTML], "5 €"),
            "unknown labels": (
                page(RUSSIAN, f"<meta charset=none>{pragma}", "koi8-r"),
                [f"{HTML}; charset=no"],
                RUSSIAN,
            ),
            "meta in a comment": (page(head=f"<!-- {koi8} -->"), [HTML], FRENCH),
            "meta in an attribute": (page(head=f"<link title='{koi8}'>"), [HTML], FRENCH),
            "meta without pragma": (page(head='<meta name=about content="charset=koi8-r">'), [HTML], FRENCH),
            "late meta": (page("Сад", " " * 5000 + koi8, "koi8-r"), [HTML], "Сад"),
            "meta before XML": (
                b'<?xml version="1.0" encoding="latin1"?>' + page("Сад", koi8, "koi8-r"),
                [HTML],
                "Сад",
            ),
            "XML": (b'<?xml version="1.0" encoding="koi8-r"?>' + page("Сад", codec="koi8-r"), [HTML], "Сад"),
            "rare label": (page(RUSSIAN, codec="mac-cyrillic"), [f"{HTML}; charset=x-mac-cyrillic"], RUSSIAN),
        }
    )


def test_pages_that_cannot_be_used_are_removed(monkeypatch):
    monkeypatch.setattr(html_limits, "TAGS_MAX", 50_000)
    damaged = bytearray(gzip.compress(page(NOISE.hex())))
    damaged[500] ^= 1
    attributes = b" ".join([b"a%d" % number for number in range(9000)])
    check_pages(
        {
            "PDF": (b"%PDF-1.4\n1 0 obj", [HTML], ("not_html", "application/pdf")),
            "PDF behind a blank line": (b"\xef\xbb\xbf\r\n%PDF-1.4\n1 0 obj", [HTML], ("not_html", "application/pdf")),
            "compressed PDF": (gzip.compress(b"%PDF-1.4\n"), [HTML], ("not_html", "application/pdf")),
            "noise": (NOISE, [f"{HTML}; charset=latin1"], ("not_html", "application/octet-stream")),
            "zeros before a page": (bytes(100) + page(), [HTML], FRENCH),
            "damaged": (bytes(damaged), [HTML, "Content-Encoding: gzip"], ("content_encoding", "gzip")),
            "no Brotli": (b"\x11" + NOISE, [HTML, "Content-Encoding: br"], ("content_encoding", "br")),
            "bomb": (gzip.compress(b" " * (CONTENT_MAX + 1), 1), [HTML], ("too_large", CONTENT_MAX)),
            "huge": (b" " * CONTENT_MAX, [HTML], ("too_large", CONTENT_MAX)),
            "huge archive": (response(page()) + bytes(CONTENT_MAX), ["Content-Type: a/warc"], ("not_html", "a/warc")),
            "deep": (b"<div>" * 600 + b"deep", [HTML], ("too_deep", 512)),
            "very deep": (b"<div>" * 50_000 + b"deep", [HTML], ("too_deep", 512)),
            "tags": (b"<br>" * 50_001, [HTML], ("too_many_tags", 50_001, 50_000)),
            "attributes": (b"<p " + attributes + b">text", [HTML], ("too_many_attributes", 4096)),
        }
    )


def test_a_url_may_be_longer_than_a_usual_header():
    pytest.importorskip("resiliparse")
    urls = ["before", "a" * 200_000, "after"]
    assert extracted([response(page(), url, headers=[HTML]) for url in urls]) == dict.fromkeys(urls, FRENCH)


def test_malformed_http_headers_are_tolerated():
    pytest.importorskip("resiliparse")
    headers = [
        b"HTTP/1.1 200 OK\nContent-Type: text/html\n\n",
        b"\r\nhttp/1.0  200\r\nno colon\r\n\xff: \xfe\r\n\r\n",
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200OK\r\n\r\n",
        b"HTTP/2 200\r\ncontent-type :\r\n text/html\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Type: text/html, text/html\r\nContent-Length: 1\r\n",
        b"",
        b"HTTP/1.1 200 OK\r\nContent-Type: html\r\nCookie: " + b"a" * 100_000 + b"\r\n\r\n",
    ]
    records = [record("Response", header + page(), str(number)) for number, header in enumerate(headers)]
    records += [record("response", b"HTTP/1.1 OK\r\n\r\n" + page(), "no status"), record("response", b"", "empty")]
    wanted = {"no status": ("http_status",), "empty": ("not_html",)}
    assert extracted(records) == dict.fromkeys(map(str, range(len(headers))), FRENCH) | wanted


def test_damaged_responses_never_end_the_job():
    pytest.importorskip("resiliparse")
    chance = random.Random(2)
    labels = ["utf-8", "utf-16", "iso-2022-jp", "hz-gb-2312", "gbk", "big5", "euc-kr", "sjis", "iso-8859-3", "none"]
    records = []
    for number in range(1500):
        coding, compress = chance.choice([("", bytes), ("", bytes), ("deflate", zlib.compress), ("br", brotli)])
        fields = f"{HTML}; charset={chance.choice(labels)}\r\nContent-Encoding: {coding}"
        content = bytearray(f"HTTP/1.1 200 OK\r\n{fields}\r\n\r\n".encode() + compress(page(RUSSIAN)))
        for _ in range(chance.randrange(5)):
            at = chance.randrange(len(content) + 1)
            content[at : at + chance.choice([0, 1, 999])] = chance.choice([chance.randbytes(2), b"\x1b$(((((((((("])
        records.append(record("response", bytes(content), str(number)))
    assert len(extracted(records)) == len(records)


def test_invalid_or_oversized_wet_texts_are_repaired_or_removed():
    texts = {"stray": b"caf\xe9 au lait", "other": RUSSIAN.encode("cp1251"), "huge": b"x" * (CONTENT_MAX + 1)}
    assert extracted([record("conversion", text, name) for name, text in texts.items()]) == {
        "stray": "caf\ufffd au lait",
        "other": ("wrong_charset", "utf-8"),
        "huge": ("too_large", CONTENT_MAX),
    }


def segmented(url, pieces, kind="conversion"):
    records = []
    for number, piece in enumerate(pieces, 1):
        fields = f"WARC-Segment-Number: {number}\r\n"
        if number > 1:
            fields += f"warc-segment-origin-id:\r\n <{url}>\r\n"
        if number == len(pieces):
            fields += f"WARC-Segment-Total-Length: {sum(map(len, pieces))}\r\n"
        plain = record(kind, piece, url) if number == 1 else record("continuation", piece, f"{url} {number}")
        records.append(plain.replace(b"\r\n", b"\r\n" + fields.encode(), 1))
    return records


def test_segments_are_joined_in_any_order():
    text = RUSSIAN.encode()
    records = [*segmented("a", [text[:1], text[1:31], text[31:]]), *segmented("b", [b"one ", b"two"])]
    records += [record("conversion", b"whole", "c"), *segmented("log", [b"x", b"y"], "metadata")]
    for seed in range(4):
        assert extracted(records) == {"a": RUSSIAN, "b": "one two", "c": "whole"}
        random.Random(seed).shuffle(records)


def test_a_compressed_page_is_joined_from_its_segments():
    pytest.importorskip("resiliparse")
    content = f"HTTP/1.1 200 OK\r\n{HTML}\r\nContent-Encoding: gzip\r\n\r\n".encode() + gzip.compress(page())
    assert extracted(segmented("a", [content[:9], content[9:90], content[90:]], "response")) == {"a": FRENCH}


def test_records_whose_segments_cannot_be_joined_are_removed(monkeypatch):
    first, _, last = segmented("gap", [b"a", b"b", b"c"])
    short = segmented("short", [b"a", b"b"])[0] + segmented("short", [b"ab", b"c"])[1]
    huge = segmented("huge", [bytes(CONTENT_MAX // 2 + 1)] * 2)
    assert extracted([first, last, short, *huge]) == {
        "gap": ("missing_segment",),
        "short": ("missing_segment",),
        "huge": ("too_large", CONTENT_MAX),
    }
    monkeypatch.setattr(segments, "_BUFFERED_BYTES_MAX", 2000)
    old = segmented("old", [b"a", b"b"])
    new = segmented("new", [b"c", b"d"])
    given_up = dict.fromkeys(["old", "old 2"], ("missing_segment",))
    assert extracted([old[0], *new, old[1]]) == {"new": "cd", **given_up}


def test_segments_in_other_files_are_removed_for_any_number_of_workers():
    first, last = segmented("far", [b"a", b"b"])
    Path("in").mkdir()
    Path("in/0.wet").write_bytes(b"".join([*segmented("near", [b"c" * 3_000_000, b"d"]), first]))
    Path("in/1.wet").write_bytes(last)
    mr.read_warc("in").write_like("one", executor=mr.Inline())
    mr.read_warc("in").write_like("two", executor=mr.Local(workers=2), split="1M")
    assert contents("one") == contents("two") and [row["text"][-2:] for row in rows_in("one")] == ["cd"]
    assert [(row["file"], row["rule"]) for row in listed("one")] == [(f"{n}.wet", "missing_segment") for n in (0, 1)]

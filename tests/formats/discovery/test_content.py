"""Content that is not what its name says, or is not text, is read or refused; and what the refusal advises works."""

from __future__ import annotations

import gzip
import importlib.util
import io
import lzma
import os
import re
import sqlite3
import sys
import zipfile
import zlib
from compression import zstd
from pathlib import Path

import lz4.block
import pyarrow as pa
import pyarrow.feather
import pyarrow.orc
import pyarrow.parquet as pq
import pytest
from packed_text import bgzip

import mrcore as mr
from mrcore.formats.codecs.decompression import Decompressor
from mrcore.formats.table_formats import format_of

HERE = mr.Inline()
TEXT = "é 😀 é\r\n上 b\r\n"
WORDS = sorted({b"b": 1, "é".encode(): 2, "上".encode(): 1, "😀".encode(): 1}.items())
PAGE = b"<!DOCTYPE html>\n<html>\n<body>Not found</body>\n</html>\n"
POINTER = b"version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n"
PDF = b"%PDF-1.7\n%\xe2\xe3\xcf\xd3\n1 0 obj\n"


@pytest.fixture(autouse=True)
def _inside(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def put(name, data):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_bytes(data)
    return name


def words(path, **how):
    return mr.read_text(path, **how).words().count().collect(HERE)


def words_in_pieces(path):
    return sorted(mr.read_text(path).words().count().write_tsv("out/", split=2000, executor=HERE).read())


def followed(data, executor=None):
    found = []
    sink = data.submit(mr.ForEachEpoch(lambda epoch, some: found.extend(some)), run=False)
    mr.submit([sink], state=f"state-{len(os.listdir())}", executor=executor).drain()
    return found


def table(write):
    buffer = io.BytesIO()
    write(pa.table({"text": ["a b a"]}), buffer)
    return buffer.getvalue()


def workbook():
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.writestr("[Content_Types].xml", "<Types/>")
    return buffer.getvalue()


def database():
    connection = sqlite3.connect(":memory:")
    connection.execute("create table t (a)")
    data = connection.serialize()
    connection.close()
    return data


# ---- UTF-16 and UTF-32 ----------------------------------------------------------------------------


def marked(text, encoding="utf-16-le"):
    return ("\ufeff" + text).encode(encoding)


@pytest.mark.sampled(4)
@pytest.mark.parametrize("pack", [bytes, gzip.compress])
@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_text_with_a_byte_order_mark_is_read_as_utf_8(encoding, pack):
    assert words(put("a", pack(marked(TEXT, encoding)))) == WORDS
    assert mr.read_text("a", encoding="utf-8").map(str.strip).collect(HERE) == ["é 😀 é", "上 b"]
    rows = [{"k": "上", "v": 1}]
    assert mr.read_csv(put("b", pack(marked("k,v\r\n上,1\r\n", encoding)))).collect(HERE) == rows
    assert mr.read_jsonl(put("c", pack(marked('{"k": "上", "v": 1}\r\n', encoding)))).collect(HERE) == rows


def test_small_files_at_which_only_a_task_looks_are_decoded_too():
    for number in range(20):
        put(f"in/{number:02}", marked(TEXT) if number % 2 else TEXT.encode())
    assert words("in") == [(word, 20 * count) for word, count in WORDS]


@pytest.mark.parametrize("pack", [bytes, lambda data: bgzip(data, 1001)])
def test_any_split_of_utf_16_gives_the_same(pack):
    put("a.txt", pack(marked(TEXT * 2000)))
    assert words_in_pieces("a.txt") == [(word, 2000 * count) for word, count in WORDS]


@pytest.mark.slow
def test_utf_16_is_decoded_from_a_pipe(shell):
    assert shell.run("top", "1", stdin_bytes=marked(TEXT)).out == "é\t2\n".encode()
    for text in ("k,v\r\n上,1\r\n", '{"k": "上", "v": 1}\n'):
        done = shell.run("aggregate", "--by", "k", "--agg", "sum:v", stdin_bytes=marked(text))
        assert done.out == "k,sum_v\n上,1\n".encode()


def test_utf_16_is_followed():
    assert sorted(followed(mr.read_text(put("a", marked(TEXT)), follow=True).words().count().changes())) == WORDS
    assert followed(mr.read_csv(put("b", marked("k,v\r\n上,1\r\n")), follow=True)) == [{"k": "上", "v": 1}]


def test_utf_16_is_decoded_as_it_grows_byte_by_byte():
    file = io.BytesIO()
    found = b""
    view = memoryview(bytearray(3))
    text = Decompressor(file.readinto, "utf-16", b"a", may_grow=True)
    for byte in marked(TEXT):
        file.write(bytes([byte]))
        file.seek(-1, os.SEEK_CUR)
        while count := text.readinto(view):
            found += view[:count]
    assert (found, text.is_cut) == (TEXT.encode(), False)


@pytest.mark.parametrize(
    "data",
    [
        b"\xff\xfe a b\n",
        b"\xff\xfeab cd",
        b"\xff\xfe\n\xc3",
        b"\xff\xfe\x01\0\x02\0",
        b"\xfe\xff\xdc\0 a",
        b"\xff\xfe a\0 b\nccc dd\n",
    ],
)
def test_bytes_that_only_begin_as_utf_16_are_bytes(data):
    assert words(put("a", data)) == words("a", compression="none")


@pytest.mark.parametrize("encoding", ["utf-16le", "utf-16be"])
def test_utf_16_without_a_mark_is_refused_with_its_byte_order(encoding):
    with pytest.raises(mr.InputError, match=f"without a byte order mark: a: pipe it through iconv -f {encoding} "):
        words(put("a", "some plain words\n".encode(encoding)))


def test_a_stated_encoding_wins_and_its_errors_name_what_works():
    rows = [{"k": "上"}]
    assert mr.read_csv(put("a", gzip.compress(marked("k\n上\n"))), encoding="utf-16").collect(HERE) == rows
    with pytest.raises(mr.InputError, match="use utf-16-le"):
        mr.read_csv(put("b", "k\n上\n".encode("utf-16-le")), encoding="utf-16")
    assert mr.read_csv("b", encoding="utf-16-le").collect(HERE) == rows


def test_errors_of_utf_16_name_what_works():
    with pytest.raises(mr.InputError, match=r"not utf-16: a, byte 28: .*compression='none'"):
        words(put("a", marked(TEXT) + b"x"))
    assert len(mr.read_text("a", compression="none").collect(HERE)) == 4
    with pytest.raises(mr.InputError, match="write encoding='utf-8'"):
        words(put("b", marked(TEXT)), encoding="cp1252")
    with pytest.raises(mr.UsageError, match=r"byte order mark.*encoding='utf-8'"):
        mr.read_text("b", encoding="utf-16")
    assert words("b", encoding="utf-8") == [(word.decode(), count) for word, count in WORDS]


# ---- other formats --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("said", "make"),
    [
        ("Parquet", lambda: table(pq.write_table)),
        ("Arrow", lambda: table(pyarrow.feather.write_feather)),
        ("ORC", lambda: table(pyarrow.orc.write_table)),
        ("Avro", lambda: b"Obj\x01\x04\x14avro.codec"),
        ("SequenceFile", lambda: b"SEQ\x06\x19org.apache.hadoop.io.Text"),
        ("SQLite", database),
        ("Excel", workbook),
        ("PDF", lambda: PDF),
        ("Git LFS", lambda: POINTER),
        ("HTML", lambda: PAGE),
        ("XML", lambda: b'<?xml version="1.0"?>\n<Error><Code>NoSuchKey</Code></Error>'),
    ],
)
def test_other_formats_are_neither_text_nor_csv(said, make):
    data = make()
    put("a.csv", data)
    for read in (words, mr.read_csv, mr.read_jsonl, lambda path: mr.read_csv(path, schema="a int").collect(HERE)):
        with pytest.raises(mr.InputError, match=f"{said}.*: a.csv: "):
            read("a.csv")
    assert [word for word, _ in words("a.csv", compression="none")] == sorted(set(data.split()))


@pytest.mark.parametrize("text", ["PAR1,PAR2", "ORC,x", "SEQ,x", "<html>,x", "<DATE>,<TIME>", "version,x", "Obj,x"])
def test_headers_that_resemble_magic_bytes_are_read_as_csv(text):
    assert format_of((put("a", f"{text}\n1,2\n".encode()),), raw=False) == "csv"
    assert mr.read_csv("a").collect(HERE) == [dict(zip(text.split(","), (1, 2), strict=True))]


def test_parquet_as_text_names_the_field_and_as_csv_the_format(shell):
    shell.write("a.csv", data := table(pq.write_table))
    assert shell.run("wordcount", "a.csv").failed(3, "--field")
    assert shell.run("wordcount", "--field", "text", "a.csv").out == b"a\t2\nb\t1\n"
    assert shell.run("head", "--format", "csv", "a.csv").failed(3, "--format parquet")
    assert b"a b a" in shell.run("head", "--format", "parquet", "a.csv").out
    assert shell.run("wordcount", stdin_bytes=data).failed(3, "save it as a file", "--field")
    assert shell.run("aggregate", "--agg", "count", stdin_bytes=data).failed(3, "save it as a file")
    assert shell.run("aggregate", "--agg", "count", stdin_bytes=PAGE).failed(3, "HTML page", "--compression none")
    assert shell.run("aggregate", "--agg", "count", "--compression", "none", stdin_bytes=PAGE).out == b"count\n3\n"


def test_a_folder_of_tables_is_no_text_but_source_code_with_binaries_is(capsys):
    put("set/README.md", b"a")
    put("set/000000_0", table(pq.write_table))
    with pytest.raises(mr.InputError, match=r"Parquet file, not text: set/000000_0: .*--field"):
        words("set")
    for name, data in {"a.py": b"word", "b.html": PAGE, "c.pdf": PDF, "d.xlsx": workbook()}.items():
        put(f"src/{name}", data)
    assert words("src") == words(["src/a.py", "src/b.html"])
    assert "skipped as not text: src/c.pdf, src/d.xlsx" in capsys.readouterr().err
    assert words("src", all_files=True) == words("src", compression="none") != words("src")


BINARY = {
    "logo.png": b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR junk",
    "photo.txt": b"\xff\xd8\xff\xe0\0\x10JFIF junk",
    "program": Path(os.path.realpath(sys.executable)).read_bytes()[:2000],
    "module.pyc": importlib.util.MAGIC_NUMBER + bytes(12) + b" junk",
    "manual": PDF,
    ".a.txt.swo": b"b0VIM 9.1\0\0 junk",
    "a.txt.swp": b"junk",
    "#a.txt#": b"junk",
}


@pytest.mark.parametrize("count", [1, 40])  # the planner inspects only the first files
@pytest.mark.parametrize("name", BINARY)
def test_text_readers_skip_swap_files_and_binary_files_of_a_directory(name, count, capsys):
    for number in range(count):
        put(f"in/!{number}.txt", b"word\n")
    put(f"in/{name}", BINARY[name])
    text = mr.read_text("in")
    assert words("in") == words("in/**") == [(b"word", count)]
    said = capsys.readouterr().err
    assert said.count("skipped as not text") == said.count(f"in/{name}") == 2 and "all_files=True" in said
    assert text.map(len).collect(HERE) == [4] * count
    assert text.size(executor=HERE) == mr.read_text("in", encoding="utf-8", errors="replace").size() == count
    assert len(words("in", all_files=True)) > 1
    assert mr.read_whole_files("in", encoding=None).size(executor=HERE) == count + 1


def test_nul_bytes_backups_and_named_images_are_read(capsys):
    put("in/a", b"a\0b c\n")
    put("in/b", b"\0\0\0\0 c\n")
    put("in/b~", b"c\n")
    assert dict(words("in"))[b"c"] == 3
    put("images/logo.png", BINARY["logo.png"])
    assert dict(words(["images", "images/logo.png"]))[b"junk"] == 1
    assert capsys.readouterr().err == ""
    assert words(["in", "images"]) == words("in")
    with pytest.raises(mr.InputError, match=r"a binary file, not text: images/logo\.png"):
        words("images")


@pytest.mark.parametrize("data", [PAGE, POINTER])
def test_a_failed_download_among_good_files_is_refused(data):
    put("in/a.jsonl.gz", gzip.compress(b'{"a": 1}\n'))
    put("in/b.jsonl.gz", data)
    for read in (words, mr.read_jsonl, lambda path: mr.read_parquet(put("a.parquet", data))):
        with pytest.raises(mr.InputError, match=r"(HTML page|LFS pointer).*(b\.jsonl\.gz|a\.parquet): "):
            read("in")
    with pytest.raises(mr.InputError, match=r"b\.jsonl\.gz"):
        followed(mr.read_jsonl("in", schema="a int", follow=True).select("a"))


def test_files_of_several_formats_name_what_works(shell):
    shell.write("a.csv", b'{"v": 1}\n')
    shell.write("b.jsonl", b'{"v": 2}\n')
    assert shell.run("aggregate", "--agg", "sum:v", ".").failed(2, "with a pattern", "--format")
    assert shell.run("aggregate", "--agg", "sum:v", "./**/*.jsonl").out == b"sum_v\n2\n"
    assert shell.run("aggregate", "--agg", "sum:v", "--format", "jsonl", ".").out == b"sum_v\n3\n"


@pytest.mark.slow
def test_the_advice_for_other_formats_works_in_a_stream(shell):
    shell.write("a", PDF)
    assert b"--compression none" in shell.run("wordcount", "--follow", "a").err
    with shell.start("wordcount", "--follow", "--compression", "none", "a") as stream:
        first = stream.stdout.readline()
        stream.terminate()
    assert first == b"%PDF-1.7\t1\n"


def test_content_that_contradicts_a_compressed_extension_is_noted_or_refused(shell):
    shell.write("a.jsonl.gz", b'{"a": 1}\n')
    done = shell.run("aggregate", "--agg", "sum:a", "a.jsonl.gz")
    assert (done.out, done.err.count(b"not compressed")) == (b"sum_a\n1\n", 1)
    with pytest.raises(mr.InputError, match="without the magic bytes of the compression"):
        words(put("b.gz", gzip.compress(b"a b c")[2:]))
    for inner in (table(pq.write_table), gzip.compress(b"a")):
        with pytest.raises(mr.InputError, match="data inside gzip data: c: decompress it first"):
            words(put("c", gzip.compress(inner)))


# ---- compression ------------------------------------------------------------------------------------


def hadoop(text, compress):
    """Blocks of two chunks, and the empty block with which Hadoop may end a file."""
    made = b""
    for at in range(0, len(text), 600):
        block = text[at : at + 600]
        chunks = [compress(part) for part in (block[:400], block[400:]) if part]
        made += len(block).to_bytes(4, "big") + b"".join(len(one).to_bytes(4, "big") + one for one in chunks)
    return made + bytes(4)


CODECS = {
    "snappy": lambda text: hadoop(text, lambda part: pa.compress(part, "snappy", asbytes=True)),
    "lz4": lambda text: hadoop(text, lambda part: lz4.block.compress(part, store_size=False)),
    "deflate": zlib.compress,
}


@pytest.mark.parametrize("ending", CODECS)
def test_the_codecs_of_hadoop_are_read(ending):
    data = CODECS[ending](b"k,v\n" + b"a,1\n" * 500)
    path = put(f"part-00000.{ending}", data)
    assert words(path) == [(b"a,1", 500), (b"k,v", 1)]
    assert mr.read_csv(path).collect(HERE) == [{"k": "a", "v": 1}] * 500
    assert words(put(f"empty.{ending}", CODECS[ending](b""))) == []
    with pytest.raises(mr.InputError, match="truncated"):
        words(put(path, data[:-7]))
    with pytest.raises(mr.InputError, match="damaged"):
        words(put(path, data[:4] + b"\0\0\0\x02\xff\xff" + data[10:]))


@pytest.mark.parametrize("ending", ["snappy", "lzo", "lzo_deflate"])
def test_other_framings_are_refused(ending):
    with pytest.raises(mr.InputError, match="data, by its name"):
        words(put(f"a.{ending}", b"\x10\x3c\x01\x02" + bytes(range(20))))


def test_bgzf_without_its_last_block_was_cut(shell):
    whole = bgzip(b"v\n" + b"1\n" * 3000, 1000)
    cut = put("a.csv.gz", whole[:-28])
    for read in (words, words_in_pieces, lambda path: mr.read_csv(path).collect(HERE)):
        with pytest.raises(mr.InputError, match=r"without its end-of-file block: a\.csv\.gz.*zcat"):
            read(cut)
    assert shell.run("top", "1", stdin_bytes=whole[:-28]).failed(3, "BGZF")
    assert shell.run("top", "1", stdin_bytes=gzip.decompress(whole[:-28])).out == b"1\t3000\n"
    assert len(mr.read_csv(cut).collect(mr.Local(workers=0, skip_bad=1))) == 3000
    assert words(put("b.gz", whole[:-28] + gzip.compress(b"1\n")))[0] == (b"1", 3001)


def long_zstd(text, log=28):
    made = zstd.ZstdCompressor(options={zstd.CompressionParameter.window_log: log})
    return made.compress(text) + made.flush()


def long_xz(text):
    """The header of the block says 256 MiB; to compress with that would take gigabytes."""
    data = bytearray(lzma.compress(text, preset=0))
    data[16] = 32
    data[20:24] = zlib.crc32(data[12:20]).to_bytes(4, "little")
    return bytes(data)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("pack", "verb", "out"),
    [(long_zstd, ["top", "1"], b"1\t2\n"), (long_xz, ["aggregate", "--agg", "sum:v"], b"sum_v\n2\n")],
)
@pytest.mark.parametrize("path", ["a", "-"])
def test_a_large_window_is_read_with_the_memory_that_the_error_names(shell, pack, verb, out, path):
    shell.write("a", data := pack(b"v\n1\n1\n"))
    done = shell.run(*verb, "--memory", "200MiB", path, stdin_bytes=data)
    assert done.failed(5, "window of 256MiB") and b"damaged" not in done.err
    advice = re.search(r"(-j 1 and )?--memory \w+", done.err.decode())[0].replace(" and", "").split()
    assert shell.run(*verb, *advice, path, stdin_bytes=data)[1:3] == (out, b"")


def test_a_large_zstd_window_is_budgeted_in_later_frames_and_in_streams():
    with pytest.raises(mr.BudgetError, match=r"window of 256MiB.*zstd -dc --long=31"):
        words(put("a.zst", zstd.compress(b"a\n") + long_zstd(b"b\n")))
    changes = mr.read_text(put("b.zst", long_zstd(b"b\n")), follow=True).words().count().changes()
    with pytest.raises(mr.BudgetError, match=r"window of 256MiB.*--memory 528MiB"):
        followed(changes)
    assert followed(changes, mr.Local(workers=1, memory="528MiB")) == [(b"b", 1)]

"""Records that end with a delimiter are those of ``split``, and whole files are as they are on the disk."""

import gzip
import os
import random
import re

import pytest

import mrcore as mr
from mrcore.engine.scan import text_feed

HERE = mr.Inline()


def records_of(data, delimiter):
    records = data.split(delimiter)
    return records if records[-1] else records[:-1]


@pytest.mark.parametrize("delimiter", [b"\0", b"\n\n", b"aba", b"aa\naa", b"\r\n"])
def test_records_do_not_depend_on_the_splits(delimiter, tmp_path, monkeypatch):
    monkeypatch.setattr(text_feed, "ALIGN_BYTES", 16)
    monkeypatch.setattr(text_feed, "STREAM_BUFFER", 8)
    draw = random.Random(delimiter)
    data = b"".join(draw.choices([delimiter, delimiter[:1], delimiter[:-1], b"\n", b"b", b"x" * 20], k=60))
    (tmp_path / "a").write_bytes(data)
    records = mr.read_text(tmp_path / "a", delimiter=delimiter)
    for split in None, 7, 50:
        assert list(records.run(split=split, executor=HERE).read()) == records_of(data, delimiter), split


@pytest.mark.parametrize("delimiter", [b"\n\n", b"\n%\n", b";\n", b"\n\n\n"])
def test_a_file_with_crlf_has_the_records_of_the_same_file_with_lf(delimiter, tmp_path, monkeypatch):
    monkeypatch.setattr(text_feed, "ALIGN_BYTES", 16)
    monkeypatch.setattr(text_feed, "STREAM_BUFFER", 8)
    data = b"".join(random.Random(delimiter).choices([delimiter, delimiter[:-1], b"\n", b"b", b"x" * 20], k=60))
    (tmp_path / "a").write_bytes(data.replace(b"\n", b"\r\n"))
    records = mr.read_text(tmp_path / "a", delimiter=delimiter)
    expected = [record.replace(b"\n", b"\r\n") for record in records_of(data, delimiter)]
    for split in None, 5, 7, 50:
        assert list(records.run(split=split, executor=HERE).read()) == expected, split


def test_mixed_line_ends_end_paragraphs_and_what_split_found_stays(tmp_path):
    (tmp_path / "a").write_bytes(b"a\r\n\r\nb\n\r\nc\r\n\nd\n\ne\r\n#f")
    for split in None, 1, 2, 3:
        paragraphs = mr.read_text(tmp_path / "a", delimiter="\n\n").run(split=split, executor=HERE)
        assert list(paragraphs.read()) == [b"a", b"b", b"c\r", b"d", b"e\r\n#f"]
    for delimiter in b"\n#", b"\r\n\r\n":
        expected = records_of((tmp_path / "a").read_bytes(), delimiter)
        assert mr.read_text(tmp_path / "a", delimiter=delimiter).collect(HERE) == expected


def test_records_of_compressed_and_empty_files_are_text_for_later_steps(tmp_path):
    (tmp_path / "a.gz").write_bytes(gzip.compress("é b\nc¶d¶".encode() * 50))
    (tmp_path / "b.txt").write_bytes(b"")
    (tmp_path / "c.txt").write_text("¶last")
    records = mr.read_text(tmp_path, encoding="utf-8", delimiter="¶")
    assert list(records.run(split=20, executor=HERE).read()) == [*["é b\nc", "d"] * 50, "", "last"]
    assert records.size(HERE) == 102
    assert records.count().top(2).collect(HERE) == [("d", 50), ("é b\nc", 50)]
    assert records.words().distinct().collect(HERE) == ["b", "c", "d", "last", "é"]
    assert records.sort(reverse=True).take(1, HERE) == ["é b\nc"]
    assert "records(delimiter=b'\\xc2\\xb6')" in records.explain(HERE)
    assert "é b" not in repr(records)  # a preview of lines would be wrong


def test_a_record_that_is_no_text_is_located(tmp_path):
    (tmp_path / "a").write_bytes(b"one;t\xffo;three")
    with pytest.raises(mr.MrcoreError, match=r"not utf-8: byte 1 of a record.*errors='replace'.*a, byte 4"):
        mr.read_text(tmp_path / "a", encoding="utf-8", delimiter=";").collect(HERE)
    assert mr.read_text(tmp_path / "a", errors="replace", delimiter=";").collect(HERE) == ["one", "t\ufffdo", "three"]


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({"delimiter": ""}, "1 to 1,024 bytes"),
        ({"delimiter": None}, "delimiter=None"),
        ({"delimiter": ";", "follow": True}, "remove follow=True"),
        ({"delimiter": "¶", "encoding": "ascii"}, "pass it as bytes"),
    ],
)
def test_a_wrong_delimiter_is_refused(arguments, said, tmp_path):
    with pytest.raises(mr.UsageError, match=re.escape(said)):
        mr.read_text(tmp_path, **arguments)


def test_whole_files_keep_their_paths_and_all_bytes(tmp_path):
    contents = {
        "a/x": bytes(range(256)),
        "b/x": b"",
        os.fsdecode(b"c\xff"): b"\xef\xbb\xbf\r\n",
        "d.gz": "é\n".encode(),
    }
    for name, content in contents.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(gzip.compress(content) if name.endswith(".gz") else content)
    files = mr.read_whole_files(tmp_path, encoding=None)
    assert files.collect(HERE) == [(str(tmp_path / name), content) for name, content in contents.items()]
    assert mr.read_whole_files(tmp_path / "d.gz").values().collect(HERE) == ["é\n"]
    with pytest.raises(mr.MrcoreError, match=r"not utf-8: byte 128 of .*a/x: .*encoding=None"):
        mr.read_whole_files(tmp_path).collect(HERE)


@pytest.mark.slow
def test_workers_read_the_records_of_a_large_file(tmp_path):
    draw = random.Random(5)
    data = b"".join(draw.choices([b"\n", b"word " * 9], k=400_000))
    (tmp_path / "a").write_bytes(data)
    (tmp_path / "a.gz").write_bytes(gzip.compress(data, 1))
    for name in "a", "a.gz":
        assert mr.read_text(tmp_path / name, delimiter="\n\n").collect(mr.Local(3)) == records_of(data, b"\n\n")

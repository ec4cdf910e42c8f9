"""A function that fails on bytes and works on str, or the other way round, gets an error that names ``encoding=``."""

import csv
import datetime
import decimal
import hashlib
import html
import ipaddress
import json
import pathlib
import re
import shlex
import string
import textwrap
import unicodedata
import urllib.parse
import zlib

import pytest

import mrcore as mr

LINE = "20260131"
NEED_STR = [
    str.split,
    json.dumps,
    html.unescape,
    shlex.split,
    textwrap.wrap,
    decimal.Decimal,
    pathlib.Path,
    datetime.date.fromisoformat,
    re.compile(r"\w+").findall,
    {LINE: 1}.__getitem__,
    lambda line: {LINE: 1}[line],
    lambda line: {line: 1}[LINE],
    lambda line: [LINE].index(line),
    lambda line: line < "a",
    lambda line: line in string.digits,
    lambda line: line.endswith(("a", "b")),
    lambda line: line.casefold(),
    lambda line: line.ljust(9, "."),
    lambda line: line.translate(str.maketrans("", "", ",")),
    lambda line: f"{line:>20}",
    lambda line: "".join(sorted(line)),
    lambda line: line[0].isupper(),
    lambda line: [letter for letter in line if letter in "aeiou"],
    lambda line: sum(map(ord, line)),
    lambda line: json.dumps({line: 1}),
    lambda line: next(csv.reader([line])),
    lambda line: unicodedata.normalize("NFC", line),
    lambda line: urllib.parse.urljoin("a/", line),
    lambda line: ipaddress.ip_address(line[:1] + (b".0.0.1" if type(line) is bytes else ".0.0.1")),
]
NEED_BYTES = [
    bytes.split,
    zlib.crc32,
    lambda line: line.decode(),
    lambda line: str(line, "utf-8"),
    lambda line: line.split(b","),
    lambda line: b"a" in line,
    lambda line: line + b"\n",
    lambda line: re.findall(rb"\w", line),
    lambda line: hashlib.md5(line).digest(),
]


@pytest.fixture
def path(tmp_path):
    (tmp_path / "a.txt").write_text(LINE)
    return tmp_path / "a.txt"


@pytest.mark.parametrize("workers", [0, pytest.param(2, marks=pytest.mark.soak)])
@pytest.mark.parametrize("function", NEED_STR)
def test_using_bytes_records_as_str_gets_encoding_advice(path, function, workers):
    function(LINE)
    with pytest.raises(mr.UserCodeError, match="records are bytes without encoding='utf-8'"):
        mr.read_text(path).map(function).collect(workers=workers)


@pytest.mark.parametrize("function", NEED_BYTES)
def test_using_str_records_as_bytes_gets_encoding_advice(path, function):
    function(LINE.encode())
    with pytest.raises(mr.UserCodeError, match="read with encoding= is str"):
        mr.read_text(path, encoding="utf-8").map(function).collect(workers=0)


def test_using_shuffled_bytes_keys_as_str_gets_encoding_advice(path):
    with pytest.raises(mr.UserCodeError, match="without encoding="):
        mr.read_text(path).count().map(lambda pair: {LINE: 1}[pair[0]]).collect(workers=0)


@pytest.mark.parametrize("function", [lambda line: int(line + b"x"), lambda line: line.split()[5], lambda line: {}[1]])
def test_other_mistakes_do_not_blame_the_encoding(path, function):
    with pytest.raises(mr.UserCodeError) as raised:
        mr.read_text(path).map(function).collect(workers=0)
    assert "encoding=" not in str(raised.value)

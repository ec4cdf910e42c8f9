"""``read_text().extract()`` as a native scan, against the Python function that it replaces."""

from __future__ import annotations

import gzip
import random
import re
from pathlib import Path
from typing import Any

import pytest
from regex_cases import random_pattern, random_texts

import mrcore as mr
from mrcore.engine.regex.syntax import python_pattern

HERE = mr.Inline()
LOG = r'^(?P<client>\S+) \[(?P<time>[^\]]+)\] "(?P<path>[^"]*)" (?P<size>\S+)(?: (?P<rest>.*))?$'
TYPES = {"time": "timestamp(%d/%b/%Y:%H:%M:%S %z)", "size": int}


def log_lines(count: int) -> list[str]:
    rng = random.Random(count)
    odd = ["", "no match", 'é [soon] "" -', '\ufeffb [01/Mar/2026:00:00:00 +0100] "/\t,\\" 1 x\r']
    return [
        rng.choice(odd)
        if rng.random() < 0.1
        else f'{rng.choice("abc")} [01/Mar/2026:00:{at // 60 % 60:02}:{at % 60:02} +0000] "/{rng.choice("xé中")}" {at}'
        for at in range(count)
    ]


def both(path: Any, pattern: str = LOG, types: Any = TYPES, **options: Any) -> list[Any]:
    """The native rows, and those of ``re``, to which an empty comment leaves the pattern."""
    return [mr.read_text(path, **options).extract(pattern + end, types) for end in ("", "(?#)")]


@pytest.mark.parametrize("name", ["log", "log.gz"])
def test_the_rows_are_those_of_re(tmp_path: Path, name: str) -> None:
    data = ("\ufeff" + "\n".join(log_lines(3000))).encode()
    (tmp_path / name).write_bytes(gzip.compress(data) if name.endswith("gz") else data)
    native, python = both(tmp_path / name)
    parts = native.write_jsonl(tmp_path / "parts", split=20_000, executor=mr.Local(2))
    assert list(parts.read()) == list(python.write_jsonl(tmp_path / "others", executor=HERE).read())
    assert native.collect(HERE) == python.collect(HERE)
    minute = mr.col("time").dt.truncate("1m")
    for query in (
        lambda rows: rows.where(mr.col("size") > 9).group_by("client", minute).agg(n=mr.count()),
        lambda rows: rows.sort_by("path", "size").limit(5),
        lambda rows: rows.map(lambda row: row["rest"]),
        lambda rows: rows.field("path").count(),
        lambda rows: rows.sample(0.1, seed=1),
        lambda rows: rows.union(rows),
    ):
        assert query(native).collect(HERE) == query(python).collect(HERE)
    assert native.size(HERE) == python.size(HERE)
    for at, rows in enumerate((native, python)):
        rows.write_csv(tmp_path / f"{at}.csv", single=True, executor=HERE)
    assert (tmp_path / "0.csv").read_bytes() == (tmp_path / "1.csv").read_bytes()


def test_native_extract_agrees_with_python_on_random_patterns(tmp_path: Path) -> None:
    rng = random.Random(4)
    (tmp_path / "text").write_text("\n".join(random_texts(rng, 1500)), "utf-8")
    for _ in range(20):
        flags, body = re.fullmatch(r"(?s)(\(\?.\))?(.*)", random_pattern(rng, is_python=True)).groups("")
        if python_pattern(pattern := f"{flags}(?P<a>{body})(?P<b>\\d)?"):
            native, python = both(tmp_path / "text", pattern, {})
            assert native.collect(HERE) == python.collect(HERE), pattern


@pytest.mark.parametrize("kind", ["int", "float", "bool", "date", "timestamp", "decimal(2)", "binary", "date(DMY)"])
def test_types_take_the_same_texts(tmp_path: Path, kind: str) -> None:
    texts = ["", "1", "+01", " 1", "1.5", "1e3", "nan", "T", "NA", "2026-01-31", "2026-01-31 10:00:00", "31.01.26"]
    (tmp_path / "text").write_text("\n".join([*texts, "9" * 18]), "utf-8")
    native, python = both(tmp_path / "text", "(?P<v>.*)", {"v": kind})
    assert repr(native.collect(HERE)) == repr(python.collect(HERE))


def test_explain_names_the_library(tmp_path: Path) -> None:
    pytest.importorskip("pyarrow")
    (tmp_path / "log").write_text("\n".join(log_lines(9)), "utf-8")
    native, python = [rows.group_by("client").agg(n=mr.count()).explain() for rows in both(tmp_path / "log")]
    assert "python:" not in native and "by RE2 ▸ client string" in native
    assert "python: only re can match the pattern of extract()" in python


def test_the_same_lines_and_values_are_counted(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "log").write_text("\n".join(log_lines(3000)), "utf-8")
    notes = []
    for rows in both(tmp_path / "log"):
        rows.collect(HERE)
        notes.append(sorted(capfd.readouterr().err.splitlines()))
    assert notes[0] == notes[1] and len(notes[0]) == 3


@pytest.mark.parametrize("errors", ["replace", "ignore"])
def test_native_extract_agrees_with_python_on_invalid_utf8(tmp_path: Path, errors: str) -> None:
    (tmp_path / "text").write_bytes(b"a 1\n\xff\xc3 2\n\xff\nb\xe4\xb8 3")
    native, python = both(tmp_path / "text", r"(?P<k>.*) (?P<n>\d)", {"n": int}, encoding="utf-8", errors=errors)
    assert "python:" not in native.group_by("k").agg(n=mr.count()).explain()
    assert native.collect(HERE) == python.collect(HERE) != []


def test_faulty_lines_are_named_or_skipped(tmp_path: Path) -> None:
    (tmp_path / "text").write_bytes(b"1\n" + b"9" * 20 + b"\n\xff\n2\n")
    rows = mr.read_text(tmp_path / "text").extract("(?P<n>.+)", {"n": int})
    with pytest.raises(mr.BadRecordError, match=r"out of range for int64: .*text, byte 2, column n: read it as text"):
        rows.collect(HERE)
    assert rows.collect(mr.Local(1, skip_bad=2)) == [{"n": 1}, {"n": 2}]

"""What a benchmark says about the output of a peer, and about the size of compressed input."""

import gzip
import json
import lzma
import shlex
import tracemalloc
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.bench import fingerprint
from mrcore.bench.comparison import compare_outputs
from mrcore.bench.corpus import Corpus
from mrcore.bench.fingerprint import fingerprint_of
from mrcore.cli.main import main
from mrcore.formats.discovery.paths import copied_paths

TEXTS = [f"text {number % 6}" for number in range(10)]
LINES = b"".join(b'{"text":"%b"}\n' % text.encode() for text in TEXTS)
WET = b"".join(
    b"WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Target-URI: http://%d.example/\r\nContent-Length: 6\r\n\r\n%b\r\n\r\n"
    % (number, text.encode())
    for number, text in enumerate(TEXTS)
)


def fingerprint_in(folder, files):
    Path(folder).mkdir()
    for name, content in files.items():
        Path(folder, name).write_bytes(content)
    return fingerprint_of([Path(folder, name) for name in sorted(files)])


def bench(words):
    assert main(["bench", "--repeat=1", "-j1", "-o", "r", *shlex.split(words)]) == 0
    return json.loads(Path("r/bench.json").read_text())


@pytest.mark.parametrize(
    ("ours", "theirs", "expected"),
    [
        ({"a": b"1\n", "b": b"2\n"}, {"x": b"1\n2\n"}, "same"),
        ({"a.gz": gzip.compress(b"1\n2\n")}, {"x": lzma.compress(b"1"), "y": b"2", ".y.crc": b"\0"}, "same"),
        ({"a": b'{"a":1,"b":"\xc3\xa9"}\n'}, {"x": b'{"b": "\\u00e9", "a": 1}\n'}, "same"),
        ({"a.csv": b"k\n1\n", "b.csv": b"k\n2\n"}, {"x": b"k\n1\n2\n"}, "same"),
        ({"a": b"1\n2\n"}, {"x": b"2\n1\n"}, "same, in another order"),
        ({"a": b"1\n1\n2\n2\n"}, {"x": b"3\n3\n2\n2\n"}, "differs: 4 lines each, with other content"),
        ({"a": b"12\n3\n"}, {"x": b"1\n23\n"}, "differs: 2 lines each, with other content"),
        ({"a": b'{"a":1}\n'}, {"x": b'{"a":2}\n'}, "differs: 1 line each, with other content"),
        ({"a": b"1\n", "b": b"1\n"}, {"x": b"1\n"}, "differs: 1 line, against mrcore's 2"),
        ({"a": b'{"a":1}\n'}, {}, "differs: 0 lines, against mrcore's 1"),
        ({"a": b'{"a":1}\n'}, {"x": b"a\n1\n"}, "not compared: mrcore wrote JSON lines, and the other text"),
        ({"a": b"PAR1\0a"}, {"x": b"PAR1\0a"}, "same"),
        ({"a": b"PAR1\0a"}, {"x": b"PAR1\0b"}, "not compared: both wrote Parquet, whose records are not read"),
        ({"a": b"1\n"}, {"x": b"\0"}, "not compared: mrcore wrote text, and the other binary data"),
        ({"a": b"1\n"}, {"x": gzip.compress(b"1\n")[:-6]}, "not compared: mrcore wrote text, and the other damaged"),
        ({"a.bin": b"1\0", "a.idx": b"\0", "b.bin": b"2\0"}, {"x": b"1\x002\0"}, "same"),
        ({"a.ds": b"1\0"}, {"x.ds": b"1\x002\0"}, "differs: 4 bytes of token ids, against mrcore's 2"),
        ({"a.ds": b"1\0"}, {"x.ds": b"2\0"}, "differs: 2 bytes of token ids each, with other ids or in another order"),
    ],
)
def test_outputs_are_compared_by_their_records(ours, theirs, expected):
    said = str(compare_outputs(fingerprint_in("ours", ours), fingerprint_in("theirs", theirs), is_sorted=False))
    assert said.startswith(expected) if "not compared" in expected else said == expected


def test_sorted_outputs_are_compared_in_order():
    ours = fingerprint_in("ours", {"a": b"1\n2\n"})
    theirs = fingerprint_in("theirs", {"a": b"2\n1\n"})
    assert str(compare_outputs(ours, theirs, is_sorted=True)) == "differs: the same 2 lines, in another order"


def test_a_long_line_is_compared_without_being_held(monkeypatch):
    monkeypatch.setattr(fingerprint, "LINE_BYTES_MAX", 1 << 16)
    text = b"".join(b"%d\n" % number for number in range(50_000)) + b"x" * (20 << 20)
    files = {"a": gzip.compress(text + b"a", 1)}
    tracemalloc.start()
    try:
        ours = fingerprint_in("ours", files)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert ours.lines == 50_001 and peak_bytes < 10 << 20
    assert ours == fingerprint_in("same", {"a": text + b"a"}) != fingerprint_in("other", {"a": text + b"b"})


def test_a_corpus_job_is_compared_with_its_peers(capsys):
    Path("a.jsonl.gz").write_bytes(gzip.compress(LINES))
    peers = "--peer 'right=zcat {input} | sort -ru | gzip >{output}' --peer 'wrong=zcat {input} | head -n 7'"
    report = bench(f"{peers} -- dedup a.jsonl.gz")
    ours, right, wrong = report["results"]
    assert [result["runs"][0]["records_out"] for result in report["results"]] == [6, 6, 7]
    assert "comparison" not in ours and right["comparison"]["verdict"] == "reordered"
    assert wrong["comparison"] == {"verdict": "differs", "detail": "7 lines, against mrcore's 6"}
    for result in report["results"]:
        (run,) = result["runs"]
        assert run["uncompressed_mb_per_s"] * run["seconds"] == pytest.approx(len(LINES) / 1e6)
        assert run["mb_per_s"] * run["seconds"] == pytest.approx(Path("a.jsonl.gz").stat().st_size / 1e6)
    out, err = capsys.readouterr()
    assert out.splitlines()[2].split()[-2:] == ["10", "6"] and out.splitlines()[4].split()[-2:] == ["7", "differs"]
    for text in err, Path("r/bench.html").read_text():
        assert "differs: 7 lines, against mrcore" in text


def test_a_peer_must_agree_in_every_round():
    Path("a.txt").write_text("1\n2\n")
    report = bench("--repeat=3 --peer 'p=echo >>runs; sort {input}; [ $(wc -l <runs) != 2 ] || echo 3' -- sort a.txt")
    assert report["results"][1]["comparison"]["detail"] == "3 lines, against mrcore's 2"


def test_statistics_are_not_compared():
    Path("a.jsonl").write_bytes(LINES)
    ours, theirs = bench("--peer 'p=wc {input}' -- stats a.jsonl")["results"]
    assert theirs["comparison"]["verdict"] == "unknown"
    assert "records_out" not in ours["runs"][0] | theirs["runs"][0]


def test_a_wet_benchmark_reports_documents_and_uncompressed_bytes():
    Path("a.wet.gz").write_bytes(gzip.compress(WET))
    ours, theirs = mr.read_warc("a.wet.gz").dedup().bench("r", workers=1, repeat=1, peers={"p": "echo {}"})["results"]
    assert (ours["uncompressed_bytes"], ours["runs"][0]["documents"]) == (len(WET), 10)
    assert theirs["comparison"]["detail"] == "1 line, against mrcore's 6" and "cpu_ratio" in theirs["summary"]


@pytest.mark.parametrize(
    ("job", "content"), [("extract", WET), ("extract --whole-files", b"a\n" * 9)], ids=["wet", "files"]
)
def test_a_fraction_cuts_no_document(job, content):
    Path("in").mkdir()
    for name in "abc":
        Path("in", name).write_bytes(content)
    assert bench(f"--fraction 0.4 -- {job} in")["results"][0]["input_bytes"] == len(content)


@pytest.mark.parametrize(
    ("name", "content"), [("a.gz", gzip.compress(LINES)[:-9]), ("a.parquet", b"PAR1\0PAR1")], ids=["cut", "table"]
)
def test_an_unknown_uncompressed_size_is_none(name, content):
    Path(name).write_bytes(content)
    assert Corpus(copied_paths([name])).uncompressed_bytes() is None


def test_jobs_side_by_side_compare_their_outputs(capsys):
    Path("a.txt").write_text("a b, B\nb\n")
    jobs = "--job space=wordcount --job 'unicode=mrcore wordcount --tokenizer unicode' --job 'same=wordcount -R2 a.txt'"
    report = bench(f"{jobs} a.txt")
    first, unicode, same = report["results"]
    assert "comparison" not in first and same["comparison"]["verdict"] in ("same", "reordered")
    assert unicode["comparison"] == {"verdict": "differs", "detail": "3 lines, against space's 4"}
    lines = capsys.readouterr().out.splitlines()
    assert lines[1] == "unicode: wordcount --tokenizer unicode" and "this/space" in lines[3]


def test_binary_outputs_of_two_jobs_differ_if_their_record_counts_do():
    Path("a.jsonl").write_bytes(LINES)
    report = bench("--job 'unique=convert --to parquet --unique' -- convert --to parquet a.jsonl")
    assert report["results"][1]["comparison"]["verdict"] == "differs"


def test_an_output_that_names_the_copy_of_a_fraction_is_no_false_alarm():
    Path("a.txt").write_text("a\nb\nc\nd\n")
    bench("--fraction 0.5,1 -- index a.txt")
    checks = "--overwrite --baseline r/bench.json --require-same-output --tolerance 100000000%"
    results = bench(f"{checks} --fraction 0.5,1 -- index a.txt")["results"]
    assert [result["baseline"]["output"]["verdict"] for result in results] == ["unknown", "same"]
    assert main(shlex.split(f"bench --repeat=1 -j1 {checks} --fraction 0.5 -- index a.txt")) == 1  # nothing is checked


def test_a_dataset_is_checked_against_its_baseline():
    Path("a.txt").write_text("a\nb\n")
    counts = mr.read_text("a.txt").words().count()
    counts.filter(lambda pair: True).bench("base", workers=1, repeat=1)
    checks = {"baseline": "base/bench.json", "tolerance": "100000000%", "require_same_output": True}
    report = counts.filter(lambda pair: pair[0] != b"a").bench("r", workers=1, repeat=1, **checks)
    (failure,) = report["failures"]
    assert failure.endswith("1 record in 4 bytes, against 2 records in 8 bytes")


def test_a_dataset_matches_the_title_that_0_12_0_gave_it():
    Path("a.csv").write_text("day\n2024-01-02\n2024-01-01\n")
    rows = mr.read_csv("a.csv").sort_by("day")
    report = rows.bench("base", workers=1, repeat=1)
    report["results"][0]["setting"]["job"] = "read_csv.sort_by"
    Path("base/bench.json").write_text(json.dumps(report))
    (result,) = rows.bench("r", workers=1, repeat=1, baseline="base/bench.json")["results"]
    assert result["baseline"]["output"]["verdict"] == "same"

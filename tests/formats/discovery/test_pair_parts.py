"""An output of pairs, counts or an index, read back as a table, has as many rows as its job wrote."""

import glob
import gzip
import json
import random
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

import mrcore as mr

INLINE = mr.Inline()
# Each of these misleads some guess about CSV, or about the format of a file.
WORDS = [
    *["name", "count", "Total", "NA", "7", "2026", "1,5", "a,b", "a;b", "a|b", "é", "\ufeffa", "\0", "\\", '\\"'],
    *['"', '""', '"a', 'a"', '"a"', "'", "#", "#a", "sep=", "sep=;", '{"a":', "{", "[", "[{", "[]"],
    *["<html", "<?xml", "%PDF-1.4", "404"],
]


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def text_of(dice, separators):
    words = dice.sample(WORDS, dice.choice([1, 2, 4, len(WORDS)]))
    return lambda: "".join(dice.choice(words) + dice.choice(separators) for _ in range(dice.randrange(4)))


def write_output(kind, dice):
    """Writes random input, and a job's output to ``out``. Returns the number of records that it has."""
    text = text_of(dice, ["", " ", " ", "\t", "\r"])
    Path("in").mkdir()
    for name in "a", 'b, "c':
        Path("in", name).write_text("start\n" * dice.randrange(2) + "".join(f"{text()}\n" for _ in range(20)))
    lines = mr.read_text("in", encoding="utf-8", compression="none")
    dataset = {
        "words": lines.words().count(),
        "top": lines.words().count().top(3),
        "lines": lines.count(),
        "regex": lines.words(tokenizer="regex:[^ ]+").count(),
        "ngrams": lines.ngrams(2).count(),
        "index": lines.words().index(counts=dice.random() < 0.5),
        "texts": mr.from_items([(text(), text()) for _ in range(dice.randrange(1, 20))]),
        "objects": mr.from_items([({text(): 1}, [text(), None]) for _ in range(5)]),
        "sums": lines.map(lambda line: (line, 0.5)).reduce_by_key(mr.Sum()),
    }[kind]
    compression = dice.choice(["none", "none", "gzip"])
    sinks = [dataset.write_tsv("out/", reducers=dice.choice([1, 3]), compression=compression, run=False)]
    if dice.random() < 0.3:  # the manifest of a job with several stages has no verb of its own
        sinks.append(lines.size(run=False))
    return mr.run(sinks, executor=INLINE)[0].counters["records_out"]


@pytest.mark.sampled(5)
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("kind", ["words", "top", "lines", "regex", "ngrams", "index", "texts", "objects", "sums"])
def test_the_table_has_a_row_for_each_record(kind, seed):
    records = write_output(kind, random.Random(f"{kind} {seed}"))
    parts = json.loads(Path("out/_manifest.json").read_text())["parts"]
    assert sum(part["records"] for part in parts) == records
    assert len(mr.read_csv("out").collect(INLINE)) == records
    assert mr.read_files("out/part-*").size(INLINE) == records
    assert mr.read_csv("out", header=["key", "value"]).size(INLINE) == records
    for part in parts:
        assert mr.read_files(f"out/{part['file']}").size(INLINE) == part["records"]


def rows_of(path="out", **options):
    return [tuple(row.values()) for row in mr.read_csv(path, **options).collect(INLINE)]


def count_lines(text, **options):
    Path("in.txt").write_text(text)
    mr.read_text("in.txt").count().write_tsv("out/", executor=INLINE, **options)


def write_pairs(pairs, path="out/"):
    mr.from_items([pairs]).flat_map(list).write_tsv(path, executor=INLINE)  # one element gives one part


def test_the_columns_are_the_key_and_its_count_whatever_the_key_contains():
    count_lines('"a\nb"\n#c\nd\te\tf\n\n\t\nb"\n')
    assert mr.read_csv("out").schema == {"c1": "string", "c2": "int"}
    assert rows_of() == [(None, 1), ("\t", 1), ('"a', 1), ("#c", 1), ('b"', 2), ("d\te\tf", 1)]


def test_counted_lines_of_tsv_keep_a_column_for_each_field():
    count_lines("a\t1\nb\t2\na\t1\n")
    assert rows_of() == [("a", 1, 2), ("b", 2, 1)]
    assert rows_of(header=["line", "n"]) == [("a\t1", 2), ("b\t2", 1)]


def test_several_workers_read_each_row_once():
    dice = random.Random(1)
    text = text_of(dice, [" ", "\t"])
    lines = [f"x{text()}{dice.randrange(9000)}" for _ in range(30_000)]
    count_lines("".join(f"{line}\n" for line in lines), reducers=2)
    mr.read_csv("out").write_jsonl("rows.jsonl", executor=mr.Local(workers=2), split="64KiB")
    rows = map(json.loads, Path("rows.jsonl").read_text().split("\n")[:-1])
    assert sorted((row["c1"], row["c2"]) for row in rows) == sorted(Counter(lines).items())


def test_the_options_of_the_user_win():
    write_pairs([("name", "city"), ("#ann", '"Oslo"'), ("bob", "Rome")])
    assert rows_of() == [("name", "city"), ("#ann", '"Oslo"'), ("bob", "Rome")]
    with_header = [{"name": "#ann", "city": "Oslo"}, {"name": "bob", "city": "Rome"}]
    for options in {"header": True}, {"types": {"city": str}}, {"schema": "name string, city string"}:
        assert mr.read_csv("out", **options).collect(INLINE) == with_header
    assert rows_of(skip_lines=1) == [("#ann", '"Oslo"'), ("bob", "Rome")]
    assert rows_of(comment="#") == [("name", "city"), ("bob", "Rome")]
    assert rows_of(quote='"')[1] == ("#ann", "Oslo")
    assert rows_of(delimiter="m", fill=True)[0] == ("na", "e\tcity")
    assert len(rows_of(detect=False, delimiter="\t")) == 3
    assert mr.read_csv("out", schema="name string, b string").take(1, INLINE) == [{"name": "name", "b": "city"}]


def test_outputs_in_partition_directories_and_compressed_parts_are_read_whole():
    for day in 1, 2:
        write_pairs([("ann", "Oslo"), ("bob", "Rome")], f"days/day={day}/")
    part = Path("days/day=2/part-00000")
    part.with_suffix(".gz").write_bytes(gzip.compress(part.read_bytes()))
    part.unlink()
    assert rows_of("days") == [(name, city, day) for day in (1, 2) for name, city in [("ann", "Oslo"), ("bob", "Rome")]]


@pytest.mark.parametrize("compression", ["none", "gzip"])
def test_a_manifest_of_an_earlier_release_tells_counts_from_rows_by_the_number_of_lines(compression):
    Path("in.txt").write_text('"a b" c\n')
    sinks = [
        mr.read_text("in.txt").words().count().write_tsv("out/", compression=compression, run=False),
        mr.from_dict({"country": ["DE"], "2026": [5]}).write_tsv("rows/", run=False),
    ]
    mr.run(sinks, executor=INLINE)
    manifest = json.loads(Path("out/_manifest.json").read_text())
    assert manifest["job"].pop("content") == "pairs"
    Path("out/_manifest.json").write_text(json.dumps(manifest))
    assert rows_of() == [('"a', 1), ('b"', 1), ("c", 1)]
    assert mr.read_csv("rows").collect(INLINE) == [{"country": "DE", "2026": 5}]


def test_lines_and_edited_parts_may_have_a_header():
    Path("in.tsv").write_text("Name\tCity\nann\tOslo\nbob\tRome\n")
    lines = mr.read_text("in.tsv")
    lines.write_text("text/", executor=INLINE)
    lines.sort().write_text("sorted/", executor=INLINE)
    write_pairs([("ann", "Oslo"), ("bob", "Rome")], "edited/")
    Path("edited/part-00000").write_text(Path("in.tsv").read_text())
    for output in "text", "sorted", "edited":
        assert mr.read_csv(output).columns == ["Name", "City"]


@pytest.mark.parametrize("text", ["", "[]", '{"format": "mrcore-output", "job": {"verb": 1}, "parts": 2}', "[" * 5000])
def test_a_corrupt_manifest_says_nothing(text):
    write_pairs([("Name", "City"), ("ann", "Oslo")])
    Path("out/_manifest.json").write_text(text)
    assert mr.read_csv("out").columns == ["Name", "City"]


def test_a_stream_reads_the_first_pair_too():
    write_pairs([("ann", "Oslo"), ('"bob', "Rome")])
    sink = mr.read_csv("out/", follow=True).write_jsonl("copy/", run=False)
    assert mr.submit(sink, state="state/", executor=INLINE).drain().rows == 2


def test_the_commands_read_an_index_whole():
    Path("a.txt").write_text("apple banana\n")
    Path("b.txt").write_text("banana cherry\n")

    def mrcore(*arguments):
        return subprocess.run(
            [sys.executable, "-P", "-m", "mrcore", *arguments], capture_output=True, check=True
        ).stdout

    mrcore("index", "-o", "out/", "a.txt", "b.txt")
    assert mrcore("convert", *glob.glob("out/part-*")) == b'c1,c2\napple,a.txt\nbanana,"a.txt,b.txt"\ncherry,b.txt\n'
    assert mrcore("aggregate", "--agg", "count", "--has-header", "out/") == b"count\n2\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a\t1\nb\t2\nc\t3\n", [("a", 1), ("b", 2), ("c", 3)]),
        ("a,b\t1\nc,d\t2\ne,f\t3\n", [("a,b", 1), ("c,d", 2), ("e,f", 3)]),
        ("1,2\t1\n1,3\t1\n2,4\t1\n", [("1,2", 1), ("1,3", 1), ("2,4", 1)]),
        ("a name\tn\nb\t2\nc\t3\n", [("b", 2), ("c", 3)]),
    ],
)
def test_only_the_header_of_a_streaming_job_is_detected(text, expected):
    Path("in.txt").write_text(text)
    options = ["-mapper", "cat", "-reducer", "cat", "-input", "in.txt", "-output", "out"]
    subprocess.run([sys.executable, "-P", "-m", "mrcore", "streaming", *options], capture_output=True, check=True)
    assert rows_of() == expected


def test_a_late_key_with_fewer_tabs_gets_a_remedy_that_works():
    count_lines("".join(f"key{number}\tv\n" for number in range(150_000)) + "z\n", reducers=1)
    with pytest.raises(mr.BadRecordError, match="read whole keys with"):
        rows_of()
    assert rows_of(header=["key", "value"])[-1] == ("z", 1)

"""Words in a column of rows: as if the text of the column were a file, for every format, split and tier."""

import csv
import gzip
import io
import json
import random
from collections import Counter

import pytest
from each import thinned

import mrcore as mr

WAYS = [("-j", "0"), ("-j", "2"), ("-j", "2", "--split", "30KB")]


@pytest.fixture(scope="module")
def values():
    rng = random.Random(2)
    return [
        None if rng.random() < 0.1 else " ".join(rng.choices(["a", "bé", "c\nd", 'e"f', "g,h", ""], k=rng.randrange(5)))
        for _ in range(9000)
    ]


@pytest.fixture
def files(shell, values):
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows([("id", "t"), *enumerate(values)])
    shell.write("x.csv", text.getvalue().encode())
    lines = [json.dumps({"u": {"t": value}, "id": n}, ensure_ascii=n % 2 == 0) + "\n" for n, value in enumerate(values)]
    shell.write("x.jsonl", "".join(lines).encode())
    shell.write("x.gz", gzip.compress("".join(lines).encode()))


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("source", "way"), thinned([("x.csv", "t"), ("x.jsonl", "u.t"), ("x.gz", "u.t")], WAYS))
def test_wordcount_counts_the_words_of_a_field(shell, files, values, source, way):
    name, field = source
    words = Counter(word for value in values for word in (value or "").split())
    wanted = "".join(f"{word}\t{count}\n" for word, count in sorted(words.items(), key=lambda pair: pair[0].encode()))
    assert shell.run("wordcount", "--field", field, *way, name).out.decode() == wanted


def test_other_verbs_accept_the_field_option_and_report_its_misuse(shell, files):
    assert shell.run("distinct", "--field", "t", "x.csv").out == b"6\n"
    assert shell.run("index", "--field", "t", "x.csv").out.startswith(b"a\tx.csv\n")
    assert shell.run("top", "2", "--field", "id", "x.jsonl").out.count(b"\t1\n") == 2  # a number as it is written
    assert shell.run("top", "2", "--field", "w", "x.csv").failed(2, "no column 'w': the columns are id, t")
    assert shell.run("top", "2", "--format", "csv", "x.csv").failed(2, "a text column: add --field COLUMN")
    shell.write("bad.csv", b"id,t\n1,a\n2\n3,b\n")
    assert shell.run("wordcount", "--field", "t", "bad.csv").failed(3, "bad.csv, row 2, byte 10")
    assert shell.run("wordcount", "--field", "t", "--skip-bad", "1", "bad.csv").out == b"a\t1\nb\t1\n"


def test_the_field_method_gives_non_null_values_and_native_word_counts(shell, files, values, monkeypatch):
    monkeypatch.chdir(shell.folder)
    field = mr.read_jsonl("x.jsonl").field("u.t")
    here = mr.Inline()
    assert field.collect(here) == [value for value in values if value is not None]
    counts = field.words().count()
    assert "native" in counts.explain()
    assert counts.collect(here) == mr.read_csv("x.csv").map(dict).field("t").words().count().collect(here)
    assert sum(field.words().map(len).collect(here)) == sum(len(word) * count for word, count in counts.collect(here))
    with pytest.raises(mr.UsageError, match="no column 't'"):
        mr.read_jsonl("x.jsonl").field("t")


@pytest.mark.slow
def test_a_parquet_field_gives_the_same_words_as_csv(shell, files, values, monkeypatch):
    pytest.importorskip("pyarrow")
    import pyarrow as pa
    import pyarrow.parquet as pq

    monkeypatch.chdir(shell.folder)
    raw = [None if value is None else value.encode() for value in values]
    pq.write_table(pa.table({"t": values, "n": range(len(values)), "b": raw}), "x.parquet", row_group_size=1000)
    wanted = shell.run("wordcount", "--field", "t", "x.csv").out
    assert shell.run("wordcount", "--field", "t", "-j", "2", "--split", "9KB", "x.parquet").out == wanted
    assert shell.run("wordcount", "--field", "b", "x.parquet").out == wanted
    assert shell.run("distinct", "--field", "n", "x.parquet").out == b"%d\n" % len(values)
    pq.write_table(pa.table({"f": [0.5]}), "y.parquet")
    assert shell.run("wordcount", "--field", "f", "y.parquet").failed(2, "column f has type float, but --field needs")

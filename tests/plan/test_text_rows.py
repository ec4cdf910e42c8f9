"""Lines, words, counts and indexes convert, join and write like rows, and stay pairs for every other call."""

import csv
import os
import random
from collections import Counter

import pytest

import mrcore as mr
from mrcore.plan.nodes import ends_of
from mrcore.plan.physical.lower import graph_of

INLINE = mr.Inline()
ODD = ["", "a\tb", '"q"', "x,y", "back\\slash", "\\N", "é日本", "\r", "7"]
word = mr.col("word")
count = mr.col("count")


@pytest.fixture
def corpus(tmp_path):
    rng = random.Random(4)
    texts = {}
    (tmp_path / "in").mkdir()
    for name in "a.txt", "b,\\\té:1.txt":
        words = [f"w{int(rng.paretovariate(0.2)) % 3000}" for _ in range(9000)]
        texts[str(tmp_path / "in" / name)] = "\n".join([*ODD, " ".join(words), *ODD[:3], ""])
    for path, text in texts.items():
        with open(path, "w", newline="") as file:
            file.write(text)
    return mr.read_text(tmp_path / "in"), texts


def counted(texts):
    return sorted(Counter(word for text in texts.values() for word in text.split()).items())


def values(rows):
    return [tuple(row.values()) for row in rows.collect(INLINE)]


def assert_native(rows, tmp_path):
    plan = rows.write_csv(tmp_path / "unused", run=False).explain()
    assert "python" not in plan, plan


def test_counts_and_indexes_have_columns_in_both_tiers(corpus, tmp_path):
    text, texts = corpus
    pairs = counted(texts)
    lines = Counter(line for one in texts.values() for line in one.split("\n")[:-1])
    postings = sorted((w, path, n) for path, one in texts.items() for w, n in Counter(one.split()).items())
    for elements, names, wanted in (
        (text.words().count(), ("word", "count"), pairs),
        (text.words().count(min_count=3), ("word", "count"), [pair for pair in pairs if pair[1] >= 3]),
        (text.words().top(1500), ("word", "count"), sorted(pairs, key=lambda pair: -pair[1])[:1500]),
        (text.words().distinct(), ("word",), [pair[:1] for pair in pairs]),
        (text.count(), ("line", "count"), sorted(lines.items())),
        (text.words().index(counts=True), ("word", "file", "count"), postings),
        (text.words().index(), ("word", "file"), [posting[:2] for posting in postings]),
        (text.words(), ("word",), [(w,) for one in texts.values() for w in one.split()]),
    ):
        assert elements.columns == list(names)
        assert values(elements.select(*names)) == values(elements.filter(lambda _: True).select(*names)) == wanted
        assert_native(elements, tmp_path)


@pytest.mark.parametrize("reducers", [1, 3])
def test_files_of_rows_do_not_depend_on_the_workers(corpus, tmp_path, monkeypatch, reducers):
    monkeypatch.setattr("mrcore.stages.text.distribution.TASK_BYTES_MIN", 1000)
    found = []
    for number, executor in enumerate([INLINE, mr.Local(workers=2)]):
        folder = tmp_path / str(number)
        corpus[0].words().count().write_csv(folder, reducers=reducers, executor=executor, split=9000)
        found.append([path.read_bytes() for path in sorted(folder.glob("part-*"))])
    assert found[0] == found[1] and len(found[0]) == reducers
    rows = [row for part in found[0] for row in csv.DictReader(part.decode().splitlines())]
    assert sorted((row["word"], int(row["count"])) for row in rows) == counted(corpus[1])


def test_counts_filter_sort_and_join_on_either_side(corpus, tmp_path):
    counts = corpus[0].words().count()
    wanted = dict(counted(corpus[1]))
    (tmp_path / "kinds.csv").write_text("word,kind\nw1,one\nnone,zero\né日本,far\n")
    kinds = mr.read_csv(tmp_path / "kinds.csv")
    joined = [("w1", wanted["w1"], "one"), ("é日本", 2, "far")]
    frequent = sorted([pair for pair in wanted.items() if pair[1] > 50], key=lambda pair: pair[1])
    for rows, expected in (
        (counts.join(kinds, on="word").sort_by("word"), joined),
        (kinds.join(counts, on="word").select("word", "count", "kind").sort_by("word"), joined),
        (counts.where(count > 50).sort_by("count", "word"), frequent),
        (
            counts.join(corpus[0].words().top(2), on="word", how="anti").group_by(one=mr.lit(1)).agg(n=mr.count()),
            [(1, len(wanted) - 2)],
        ),
        (corpus[0].words().where(word != "w1").count(), [pair for pair in wanted.items() if pair[0] != "w1"]),
    ):
        assert values(rows) == expected
        assert_native(rows, tmp_path)
    assert values(counts.union(counts, counts.union(counts)).where(word == "w1")) == [("w1", wanted["w1"])] * 4
    assert values(counts.where(count > 50).top(2)) == sorted(frequent, key=lambda pair: -pair[1])[:2]


def test_text_results_convert_to_data_frames_and_parquet(corpus, tmp_path):
    pyarrow = pytest.importorskip("pyarrow")
    counts = corpus[0].words().count()
    table = counts.to_arrow(INLINE)
    assert table.schema == pyarrow.schema({"word": pyarrow.string(), "count": pyarrow.int64()})
    assert [tuple(row.values()) for row in table.to_pylist()] == counted(corpus[1])
    counts.write_parquet(tmp_path / "a.parquet", executor=INLINE)
    assert mr.read_parquet(tmp_path / "a.parquet").to_arrow(INLINE) == table
    (tmp_path / "empty.txt").touch()
    for nothing in (empty := mr.read_text(tmp_path / "empty.txt").words()).count(), empty.top(3):
        assert nothing.to_arrow(INLINE) == table.slice(0, 0)


def test_calls_on_pairs_keep_their_pairs_and_bytes(tmp_path):
    (tmp_path / "a.txt").write_bytes(b"a \xff a\n")
    counts = mr.read_text(tmp_path / "a.txt").words().count()
    pairs = [(b"a", 2), (b"\xff", 1)]
    assert counts.collect(INLINE) == counts.limit(2).take(2, INLINE) == counts.map(tuple).collect(INLINE) == pairs
    assert counts.filter(lambda pair: pair[1] > 1).named("w", "n").collect(INLINE) == [{"w": "a", "n": 2}]
    counts.write_tsv(tmp_path / "a.tsv", executor=INLINE)
    counts.top(1).write_jsonl(tmp_path / "a.jsonl", executor=INLINE)
    assert (tmp_path / "a.tsv").read_bytes() == b"a\t2\n\xff\t1\n"
    assert (tmp_path / "a.jsonl").read_bytes() == b'["a",2]\n'


def test_bytes_that_are_not_utf8_get_one_error_with_a_remedy(tmp_path):
    (tmp_path / "a.txt").write_bytes(b"a caf\xe9 a\n")
    words = mr.read_text(tmp_path / "a.txt").words()
    for elements in words.count(), words.top(2), words.index(), words.count().filter(bool):
        with pytest.raises(mr.MrcoreError, match=r"a word is not UTF-8.*caf\\xe9.*errors='replace'"):
            elements.select("word").collect(INLINE)
    for how, wanted in ({"encoding": "latin-1"}, "café"), ({"encoding": "utf-8", "errors": "replace"}, "caf\ufffd"):
        counts = mr.read_text(tmp_path / "a.txt", **how).words().count()
        assert values(counts.where(count > 0)) == [("a", 2), (wanted, 1)]
    os.rename(tmp_path / "a.txt", path := os.fsencode(tmp_path) + b"/\xff.txt")
    with pytest.raises(mr.MrcoreError, match=r"a file is not UTF-8.*rename it"):
        mr.read_text(path).words(tokenizer="ascii").index().select("file").collect(INLINE)


def test_other_pairs_and_values_have_fitting_columns(tmp_path):
    sums = mr.from_items([(b"a", 1.5), (b"b", 1), (b"a", 2.0)]).reduce_by_key(mr.Sum())
    assert sums.where(mr.col("value") > 2).collect(INLINE) == [{"key": "a", "value": 3.5}]
    sums.write_csv(tmp_path / "sums.csv", executor=INLINE)
    assert (tmp_path / "sums.csv").read_text() == "key,value\na,3.5\nb,1\n"
    with pytest.raises(mr.UsageError, match="named"):
        sums.write_parquet(tmp_path / "sums.parquet")
    assert mr.from_items([3, 3, 4]).count().where(count > 1).collect(INLINE) == [{"key": 3, "count": 2}]
    (tmp_path / "a.csv").write_text("n,count\n5,1\n5,1\n,1\n")
    table = mr.read_csv(tmp_path / "a.csv")
    assert table.field("n").count().where(count > 0).collect(INLINE) == [{"n": 5, "count": 2}]
    assert table.field("count").count().columns == ["count", "count_right"]
    assert table.field("n").top(1).select("n", "count").collect(INLINE) == [{"n": 5, "count": 2}]
    assert_native(table.field("n").count(), tmp_path)
    texts = table.select(text=mr.col("n").cast(str) + " x").field("text")
    assert values(texts.words().count().select("word", "count")) == [("5", 2), ("x", 2)]
    assert_native(texts.words().count(), tmp_path)


def test_rows_of_counts_call_no_code_of_the_user(corpus):
    assert not graph_of(corpus[0].words().count().select("word").collect(run=False).end).calls_user


def test_one_job_reads_the_text_once_for_pairs_and_rows(corpus, tmp_path):
    counts = corpus[0].words().count()
    sinks = counts.collect(run=False), counts.select("word", "count").collect(run=False)
    assert len(graph_of(ends_of([sink.end for sink in sinks])).inputs) == 1
    pairs, rows = mr.run(sinks, executor=INLINE)
    assert [(row["word"].encode(), row["count"]) for row in rows.elements] == pairs.elements

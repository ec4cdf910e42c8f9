"""Words by document, against plain Python: counts, indexes and TF-IDF of tables in every format."""

import itertools
import json
import math
import random
import re
from collections import Counter

import pytest

import mrcore as mr

INLINE = mr.Inline()
PIECES = ["the", "The", "cat", "Über", "über", 'q"', "back\\", "日本", "\n", ",", *[f"w{n}" for n in range(9)]]
HOW = {"tokenizer": "unicode", "lower": True, "stop_words": ["the"]}
rng = random.Random(5)
DOCUMENTS = [
    {"id": number, "lang": rng.choice(["de", "en", None]), "text": " ".join(rng.choices(PIECES, k=rng.randrange(6)))}
    for number in range(1100)
]
DOCUMENTS[7]["text"] = None
DOCUMENTS[8]["text"] = "cat " * 1100


def lines_of(document):
    lines = (document["text"] or "").lower().split("\n")
    return [[word for word in re.findall(r"\w+", line) if word != "the"] for line in lines]


WORDS = [(one["id"], word) for one in DOCUMENTS for line in lines_of(one) for word in line]
COUNTS = sorted((*key, n) for key, n in Counter(WORDS).items())


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("documents")
    (folder / "a.jsonl").write_text("".join(json.dumps(one) + "\n" for one in DOCUMENTS))
    return folder


@pytest.fixture(scope="module", params=["jsonl", "csv", "parquet", "items"])
def documents(request, folder):
    rows = mr.read_jsonl(folder / "a.jsonl")
    if request.param == "parquet":
        pytest.importorskip("pyarrow")
    if request.param in ("csv", "parquet"):
        rows.write_files(path := folder / f"a.{request.param}", format=request.param, executor=INLINE)
        return mr.read_files(path, format=request.param)
    return rows if request.param == "jsonl" else mr.from_items(DOCUMENTS)


def values(rows):
    return [tuple(row.values()) for row in rows.collect(INLINE)]


def test_words_are_counted_and_indexed_by_document(documents):
    words = documents.words("text", by="id", **HOW)
    assert words.take(1, INLINE) == [dict(zip(("id", "word"), WORDS[0], strict=True))]
    assert values(words) == WORDS
    assert words.size(INLINE) == len(WORDS)
    assert values(words.count()) == COUNTS
    assert values(words.count(min_count=3)) == [row for row in COUNTS if row[2] >= 3]
    assert values(words.top(4)) == sorted(COUNTS, key=lambda row: -row[2])[:4]
    assert values(words.index(counts=True)) == (index := sorted((word, number, n) for number, word, n in COUNTS))
    assert values(words.index()) == [row[:2] for row in index]
    assert values(documents.words("text", **HOW).count()) == sorted(Counter(word for _, word in WORDS).items())


def test_ngrams_are_grouped_by_several_columns(documents):
    wanted = [
        (one["lang"], one["id"], " ".join(pair))
        for one in DOCUMENTS
        for line in lines_of(one)
        for pair in itertools.pairwise(line)
    ]
    assert values(documents.ngrams(2, column="text", by=["lang", "id"], **HOW)) == wanted
    assert values(documents.words("text", by=("lang", "id"), **HOW).ngrams(2)) == wanted


def test_tf_idf_is_native(folder):
    documents = mr.read_jsonl(folder / "a.jsonl")
    counts = documents.words("text", by="id", **HOW).count()
    idf = counts.group_by("word").len().select("word", idf=(len(DOCUMENTS) / mr.col("len")).log())
    scores = counts.join(idf, on="word").select("id", "word", score=mr.col("count") * mr.col("idf"))
    having = Counter(word for _, word, _ in COUNTS)
    wanted = {(number, word): n * math.log(len(DOCUMENTS) / having[word]) for number, word, n in COUNTS}
    assert {(number, word): score for number, word, score in values(scores)} == pytest.approx(wanted)
    plan = scores.write_csv(folder / "unused", run=False).explain()
    assert "python" not in plan


def test_words_by_document_work_on_nested_columns_and_filtered_lines(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"user": {"id": 1}, "post": {"text": "a b a"}}\n{"user": {"id": 2}}\n')
    counts = mr.read_jsonl(tmp_path / "a.jsonl").words("post.text", by="user.id").count()
    assert counts.collect(INLINE) == [{"user.id": 1, "word": "a", "count": 2}, {"user.id": 1, "word": "b", "count": 1}]
    (tmp_path / "a.txt").write_text("a b\nskip\na\n")
    assert values(mr.read_text(tmp_path / "a.txt").where(mr.col("line") != "skip").words().top(1)) == [("a", 2)]


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda rows: rows.words(), r"as in words\('text', by='id'\)"),
        (lambda rows: rows.ngrams(2, by="id"), "column='text'"),
        (lambda rows: rows.words(mr.col("text")), "names of columns"),
        (lambda rows: rows.words("txet"), "text"),
        (lambda rows: rows.words("id"), "'id' is int"),
        (lambda rows: rows.words("text", by="nope"), "nope"),
        (lambda rows: rows.words("text", by=["id", "id"]), "duplicate"),
        (lambda rows: rows.words("text").index(), "by='id'"),
        (lambda rows: rows.words("text").count().count(), "sum that column"),
        (lambda rows: rows.ngrams(2, column="text").ngrams(2), "once"),
        (lambda rows: rows.words("text").where(mr.col("word") != "a").ngrams(2), "stop_words="),
        (lambda rows: mr.read_text("a.txt").words("unicode"), "tokenizer="),
        (lambda rows: rows.words("text", tokenizer="regex:(?a).").collect(INLINE), "part of a character"),
    ],
)
def test_mistakes_say_what_to_write(folder, call, message):
    with pytest.raises(mr.MrcoreError, match=message):
        call(mr.read_jsonl(folder / "a.jsonl"))

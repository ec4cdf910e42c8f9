"""mix gives each source its share of a token budget, in whole epochs and a seeded rest."""

import collections
import itertools
import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents, listed, report, write_corpus
from crawl_reference import rows_in, shards_in, texts_in, write_crawl, write_tokenizer

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
WEB = [f"web {number:03} " + "x" * (number % 30) for number in range(300)]  # 6,750 tokens
CODE = [f"code {number:02}" for number in range(40)]  # 280 tokens


@pytest.fixture
def tokenizer(here):
    write_corpus("web", WEB)
    write_corpus("code", CODE, files=2)
    return write_tokenizer()


@pytest.mark.parametrize("to", [[], ["--to", "megatron"]])
def test_a_mix_gives_each_source_its_share_of_tokens(shell, tokenizer, to):
    words = "mix", "web/=0.7", "code/=0.3", "--tokens", "3K", "--tokenizer", tokenizer, *to, "-o"
    assert shell.run(*words, "out", "-j", "0").status == shell.run(*words, "two", "--split", "1K").status == 0
    assert contents("out") == contents("two")
    texts = texts_in("out") if to else [row["text"] for row in rows_in("out")]
    end_tokens = 1 if to else 0
    for source, share, wanted in zip((WEB, CODE), (2100, 900), report("out")["mix"], strict=True):
        taken = [text for text in texts if text in source]
        tokens = sum(len(text) + end_tokens for text in taken)
        available = sum(len(text) + end_tokens for text in source)
        assert share <= tokens <= share + max(map(len, source))
        counts = collections.Counter(taken)
        assert {counts[text] for text in source} == {share // available, share // available + 1}
        assert (wanted["tokens"], wanted["documents"]) == (tokens, len(taken))
        assert wanted["epochs"] == pytest.approx(tokens / available, abs=1e-6)
    assert sorted(WEB[one["id"]] for one in listed("out")) == sorted(set(WEB) - set(texts))
    assert sum(first == second for first, second in itertools.pairwise(texts)) < 6  # epochs are shuffled apart
    assert shell.run(*words, "other", "--seed", "1").status == 0 and listed("other") != listed("out")
    if to:
        assert {file.partition("/")[0] for _, _, file, _ in shards_in("out")[0]} == {"web", "code"}


def test_sources_are_any_datasets(tokenizer):
    short = mr.read_warc(write_crawl("crawl", WEB * 2)).dedup().score(lambda texts: list(map(len, texts)), max=8)
    upper = mr.read_jsonl("code").map(lambda row: {"text": row["text"].upper()})
    mr.mix([short, upper], [9, 32], tokens=410).write_tokens("out", tokenizer, html=True, executor=INLINE)
    assert sorted(texts_in("out")) == sorted([*WEB[::30], *map(str.upper, CODE)])
    mixed = mr.mix({"code": 1}, tokens=560, tokenizer=tokenizer)
    assert sorted(mixed.field("text").collect(INLINE)) == sorted(CODE * 2)
    write_corpus("other", ["abcdefg"], files=1, rank=[1])
    rows = mr.mix({"code": 40, "other": 1}, tokens=287, tokenizer=tokenizer).collect(INLINE)
    assert {"id": 0, "text": "abcdefg", "rank": 1} in rows and len(rows) == 41
    assert mixed.stats(executor=INLINE).collect()[0]["documents"] == 80


def test_the_values_of_partitions_outlast_a_mix_or_a_shuffle(tokenizer):
    write_corpus("hive/lang=en", ["a", "b", "a"], files=1)
    docs = mr.read_jsonl("hive")
    for shuffled in mr.mix([docs.dedup()], [1], tokens=2, tokenizer=tokenizer), docs.select("text", "lang").shuffle():
        assert set(shuffled.field("lang").collect(INLINE)) == {"en"}


def test_tables_are_mixed(tokenizer):
    for name, texts in ("a", WEB[:1]), ("b", CODE):
        pq.write_table(pa.table({"text": texts}), f"{name}.parquet")
    mr.mix({"a.parquet": 16, "b.parquet": 280}, tokens=296, tokenizer=tokenizer).write_like("out", executor=INLINE)
    assert sorted(pq.read_table("out")["text"].to_pylist()) == sorted(WEB[:1] * 2 + CODE)


def test_each_text_is_tokenized_once(tokenizer, monkeypatch):
    from mrcore.formats.text.token_ids import TokenEncoder

    texts = []
    encode = TokenEncoder.encode
    monkeypatch.setattr(TokenEncoder, "encode", lambda self, text: texts.append(text) or encode(self, text))
    mr.mix({"web": 2, "code": 1}, tokens=3000).write_tokens("out", tokenizer, html=True, executor=INLINE)
    assert texts == WEB + CODE


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        (
            "web=1 code=1 --tokens 4K",
            3,
            "code has 280 tokens, so its share needs 7.14 epochs, and at most 4 are allowed",
        ),
        ("web code=1 --tokens 1K", 2, "source has no weight: web"),
        ("web=0 code=1 --tokens 1K", 2, "the weight of web must be a positive number"),
        ("web=1 --tokens many", 2, "500M or 10B"),
        ("web=1 empty=1 --tokens 1K", 3, "a source of the mix has no tokens: empty"),
        ("web=1 a.parquet=1 --tokens 1K", 2, "convert them to one format"),
    ],
)
def test_mix_refuses_bad_input_and_commits_no_output(shell, tokenizer, words, status, said):
    write_corpus("empty", [""], files=1)
    pq.write_table(pa.table({"text": CODE}), "a.parquet")
    assert shell.run("mix", *words.split(), "--tokenizer", tokenizer, "-o", "out").failed(status, said)
    assert not os.path.exists("out/_SUCCESS")


def test_the_remedies_for_too_many_epochs_work(shell, tokenizer):
    words = "mix", "web=1", "code=1", "--tokenizer", tokenizer, "--tokens"
    assert shell.run(*words, "4K").failed(3, "(max_epochs=) to 8", "--tokens to 2238")
    assert shell.run(*words, "4K", "--max-epochs", "8").status == shell.run(*words, "2238").status == 0

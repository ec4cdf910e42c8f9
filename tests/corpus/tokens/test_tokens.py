"""Token counts are those of the library, by the name of a model or from a file."""

import json
import sys

import pytest
from corpus_reference import write_corpus

import mrcore as mr

pytestmark = pytest.mark.usefixtures("here")


@pytest.mark.slow  # it downloads the tokenizer
def test_gpt2_token_counts_match_the_tokenizers_library(shell, here):
    tokenizers = pytest.importorskip("tokenizers")
    name = "openai-community/gpt2"
    texts = ["Hello world", "", "中文 \U0001f600 " * 900]
    docs = mr.read_jsonl(write_corpus("in", texts))
    tokenizer = tokenizers.Tokenizer.from_pretrained(name)
    wanted = [len(one) for one in map(tokenizer.compile().encode, texts)]
    truncation = {"direction": "Right", "max_length": 8, "strategy": "LongestFirst", "stride": 0}
    (here / "tokenizer.json").write_text(json.dumps(json.loads(tokenizer.to_str()) | {"truncation": truncation}))
    assert wanted[:2] == [2, 0] and docs.select(n=mr.col("text").tokens(here)).field("n").collect() == wanted
    assert json.loads(shell.run("stats", "--json", "--tokens", name, "in").out)["result"][0]["tokens"] == sum(wanted)
    assert shell.run("stats", "--tokens", "other.json", "in").failed(3, "cannot load the tokenizer", "other.json")


def test_the_missing_extra_is_named(monkeypatch):
    monkeypatch.setitem(sys.modules, "tokenizers", None)
    with pytest.raises(mr.UsageError, match=r"\[tokens\]"):
        mr.read_jsonl(write_corpus("in", ["a"])).stats(tokens="tokenizer.json")

"""The benchmark of the steps from a crawl to shards, small: its jobs run, and it notices a peer that does less.

The job ``whole`` needs datatrove, so only mrcore's side of it runs here.
"""

import importlib
import json
import os
import random
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ENGLISH = "the of and with that have be to server network package system kernel install change read write small large"
GERMAN = "der die das und nicht mit ein eine wird werden Datei Rechner Paket schnell langsam lesen schreiben"
# fastText leaves a part of its matrix uninitialized if it has fewer than ten threads.
TRAIN = "import fasttext; fasttext.train_supervised('train.txt', dim=8, epoch=50, thread=12).save_model('model.bin')"


@pytest.fixture
def bench(monkeypatch, tmp_path):
    pytest.importorskip("fastwarc")
    monkeypatch.syspath_prepend(str(Path(__file__).resolve().parents[2] / "benchmarks" / "corpus"))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(os, "sync", lambda: None)  # it would wait for the writes of all other tests
    module = importlib.import_module("bench_crawl")
    chance = random.Random(1)
    labelled = []
    for kind in "wet", "warc":
        Path("crawl", kind).mkdir(parents=True)
    with open("crawl/wet/a.wet.gz", "wb") as wet, open("crawl/warc/a.warc.gz", "wb") as warc:
        for number in range(30):
            label, words = ("en", ENGLISH) if number % 3 else ("de", GERMAN)
            text = " ".join(chance.choices(words.split(), k=120))
            labelled.append(f"__label__{label} {text}\n")
            url = f"https://host-{number % 5}.example/{number}"
            page = f"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n<html><body><p>{text}</p></body></html>"
            wet.write(module.warc_record("conversion", number, url, text.encode()))
            warc.write(module.warc_record("response", number, url, page.encode()))
    Path("train.txt").write_text("".join(labelled * 20))
    return module


def run(bench, *words):
    return bench.main(["crawl", "--pairs=1", "--touch-mib=0", *words])


def test_crawl_benchmarks_without_models_agree_with_their_peers(bench, capsys):
    pytest.importorskip("resiliparse")
    assert run(bench, "wet", "wet-read", "html", "--json=runs.json") == 0
    assert [entry["case"] for entry in json.loads(Path("runs.json").read_text())] == ["wet", "wet-read", "html"]
    printed = capsys.readouterr().out
    for detail in "the same 30 documents", "both read 30", "30 are the same":
        assert detail in printed


def test_crawl_benchmarks_with_models_run(bench, capsys):
    for library in "fasttext", "tokenizers":
        pytest.importorskip(library)
    subprocess.run([sys.executable, "-P", "-c", TRAIN], check=True, capture_output=True)
    vocabulary = {word: number for number, word in enumerate(["?", *ENGLISH.split(), "<|endoftext|>"])}
    end = {"id": len(vocabulary) - 1, "content": "<|endoftext|>", "special": True, "normalized": False}
    definition = {
        "version": "1.0",
        "added_tokens": [end | {"single_word": False, "lstrip": False, "rstrip": False}],
        "pre_tokenizer": {"type": "WhitespaceSplit"},
        "model": {"type": "WordLevel", "vocab": vocabulary, "unk_token": "?"},
    }
    Path("tokenizer").mkdir()
    Path("tokenizer/tokenizer.json").write_text(json.dumps(definition))
    assert run(bench, "classify", "tokenize", "--model=model.bin", "--tokenizer=tokenizer") == 0
    printed = capsys.readouterr().out
    for detail in "the same 20 of 30 documents", f"the same {30 * 121:,} ids":
        assert detail in printed
    job = Path(bench.__file__).with_name("crawl_job.py")
    subprocess.run([sys.executable, "-P", job, "crawl/wet", "shards", "model.bin", "tokenizer", "1"], check=True)
    assert json.loads(Path("shards.report/_report.json").read_text())["input"]["documents"] == 30


def test_a_peer_that_does_less_is_a_failure(bench, monkeypatch, capsys):
    words = ["sh", "-c", 'mkdir "$0"; echo {} >"$0/documents.jsonl"', "{output}"]
    monkeypatch.setattr(bench.Bench, "peer", lambda *_: bench.Side("peer", words, "wet"))
    assert run(bench, "wet") == 1
    assert "FAILED: the peer's output: differs: 1 line, against mrcore's 30" in capsys.readouterr().out

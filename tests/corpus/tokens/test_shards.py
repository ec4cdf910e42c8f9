"""Token shards have the bytes that trainers read, and decode to the kept documents."""

import array
import json
import os
import random
import re
import struct
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from corpus_reference import contents, lines_of, listed, report, write_corpus
from crawl_reference import END, END_ID, multilingual, shards_in, texts_in, write_tokenizer

import mrcore as mr
from mrcore.base.config import parse_size

pytestmark = pytest.mark.usefixtures("here")
INLINE = mr.Inline()
GOLDEN = Path(__file__).with_name("golden")
GOLDEN_TEXTS = ["Hello, world", "a", "Straße 中\n" * 90]


@pytest.fixture
def tokenizer(here):
    return write_tokenizer()


@pytest.mark.parametrize(
    ("to", "entries", "names"),
    [
        ("megatron", 257, {"part-00000.bin": "uint16.bin", "part-00000.idx": "uint16.idx"}),
        ("megatron", 65_500, {"part-00000.bin": "int32.bin", "part-00000.idx": "int32.idx"}),
        ("nanotron", 65_536, {"part-00000.ds": "uint16.bin", "part-00000.ds.index": "ds.index"}),
        ("nanotron", 65_537, {"part-00000.ds": "int32.bin", "part-00000.ds.index": "ds.index"}),
        ("npy", 65_536, {"part-00000.npy": "uint16.bin"}),
    ],
)
def test_the_bytes_are_those_of_the_trainers_own_writers(here, to, entries, names):
    """benchmarks/corpus/check_shards.py has made the golden files with Megatron's and datatrove's writers."""
    docs = mr.read_jsonl(write_corpus("in", GOLDEN_TEXTS))
    docs.write_tokens("out", write_tokenizer(entries=entries), to=to, executor=INLINE)
    written = contents("out")
    assert {name: written[name] for name in names} == {name: (GOLDEN / own).read_bytes() for name, own in names.items()}
    if to == "nanotron":
        width = 2 if entries <= 65_536 else 4
        assert written["part-00000.ds.metadata"] == f"{here}/tokenizer|{width}\n1096\n1.10 kT".encode()


def test_the_map_names_each_document(shell, tokenizer):
    rows = [{"id": 'a,"b"\n', "text": "x"}, {"id": 7, "text": ""}, {"text": "yz"}, {"id": "é", "text": "w"}]
    shell.write("a,b.jsonl", lines_of(rows))
    done = shell.run("tokenize", "--tokenizer", tokenizer, "a,b.jsonl", "-o", "out")
    assert b"7 tokens of 3 documents written, and 1 removed" in done.err
    assert shards_in("out") == [
        [
            ([120, END_ID], 'a,"b"\n', "a,b.jsonl", 1),
            ([121, 122, END_ID], "", "a,b.jsonl", 3),
            ([119, END_ID], "é", "a,b.jsonl", 4),
        ]
    ]
    assert listed("out") == [{"file": "a,b.jsonl", "row": 2, "id": 7, "rule": "no_tokens"}]
    facts = report("out")["tokens"]
    assert (facts["dtype"], facts["eos"], facts["tokens"]) == ("uint16", {"token": END, "id": END_ID}, 7)


def test_text_that_spells_a_special_token_stays_text(shell, tokenizer):
    texts = [f"a{END}b", END, "\ud800 \0"]
    shell.write("a.jsonl", "".join([json.dumps({"text": text}) + "\n" for text in texts]).encode())
    docs = mr.read_jsonl("a.jsonl")
    docs.write_tokens("out", tokenizer, executor=INLINE)
    assert texts_in("out") == [f"a{END}b", END, "\ufffd \0"]
    counts = [docs.stats(tokens=tokenizer, special_as_text=flag, executor=INLINE).collect() for flag in (False, True)]
    assert [rows[0]["tokens"] for rows in counts] == [9, 33]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", [None, 5])
@pytest.mark.parametrize("limit", [1, 700, 20_000])
def test_shards_end_with_the_document_that_fills_them_for_any_tasks(tokenizer, seed, limit):
    chance = random.Random(limit)
    texts = [f"{number} " + "é" * chance.choice([0, 9, 300, 3000]) for number in range(120)]
    docs = mr.read_jsonl(write_corpus("in", texts))
    docs.write_tokens("one", tokenizer, seed=seed, shard_tokens=limit, executor=INLINE)
    docs.write_tokens("many", tokenizer, seed=seed, shard_tokens=limit, split=9000, executor=mr.Local(workers=3))
    assert contents("one") == contents("many")
    in_order = docs if seed is None else docs.shuffle(seed)
    assert texts_in("one") == [row["text"] for row in in_order.collect(INLINE)]
    lengths = [[len(ids) for ids, *_ in shard] for shard in shards_in("one")]
    assert all(sum(shard[:-1]) < limit for shard in lengths) and all(sum(shard) >= limit for shard in lengths[:-1])
    assert all(texts[int(name)].encode() == bytes(ids[:-1]) for shard in shards_in("one") for ids, name, *_ in shard)


def test_a_document_larger_than_a_block_is_tokenized_whole(tokenizer):
    texts = ["a", "word " * 200_000, "b"]
    mr.read_jsonl(write_corpus("in", texts, files=1)).write_tokens("out", tokenizer, shard_tokens=5, executor=INLINE)
    assert texts_in("out") == texts and [len(shard) for shard in shards_in("out")] == [2, 1]


def test_tokenize_writes_a_single_file_for_nanogpt(shell, here, tokenizer):
    write_corpus("in", ["ab", "", "c"])
    words = "tokenize", "--tokenizer", tokenizer, "in", "-o"
    assert shell.run(*words, "train.bin", "--bos", "!", "--report", "why").status == 0
    assert (here / "train.bin").read_bytes() == struct.pack("<7H", 33, 97, 98, END_ID, 33, 99, END_ID)
    assert {"part-00000.csv.gz", "_removed.jsonl", "_report.json"} < set(os.listdir("why"))
    assert shell.run(*words, "plain.bin", "--no-eos", "--dtype", "uint32").status == 0
    assert array.array("I", (here / "plain.bin").read_bytes()).tolist() == [97, 98, 99]
    result = mr.read_jsonl("in").write_tokens("own.npy", tokenizer, eos=10, executor=INLINE)
    assert list(result.read()) == [97, 98, 10, 99, 10]


def test_a_single_file_gets_wide_ids_only_on_request(shell, here):
    corpus = mr.read_jsonl(write_corpus("in", ["ab"]))
    wide = write_tokenizer("wide", entries=65_537)
    words = "tokenize", "--tokenizer", wide, "--no-eos", "in", "-o", "train.bin"
    assert shell.run(*words).failed(2, "IDs up to 65,536", "train.bin", "--dtype uint32")
    for name, options in ("TRAIN.BIN", {"to": "npy"}), ("tokens", {"single": True}):
        with pytest.raises(mr.UsageError, match="reads it as uint16"):
            corpus.write_tokens(name, wide, executor=INLINE, **options)
    assert sorted(os.listdir()) == ["in", "wide"]

    assert shell.run(*words, "--dtype", "uint32").status == 0
    corpus.write_tokens("olmo.npy", wide, eos=False, executor=INLINE)
    assert (here / "train.bin").read_bytes() == (here / "olmo.npy").read_bytes() == struct.pack("<2I", 97, 98)
    corpus.write_tokens("narrow.bin", write_tokenizer("narrow", entries=65_536), eos=False, executor=INLINE)
    assert (here / "narrow.bin").read_bytes() == struct.pack("<2H", 97, 98)


def test_token_ids_are_not_written_under_the_name_of_a_table(shell, tokenizer):
    done = shell.run("tokenize", "--tokenizer", tokenizer, write_corpus("in", ["ab"]), "-o", "ids.jsonl")
    assert done.failed(2, "token ids cannot be written as jsonl", "*.bin") and not os.path.exists("ids.jsonl")


def test_any_documents_can_be_tokenized(shell, tokenizer):
    texts, languages = multilingual(12)
    pq.write_table(pa.table({"body": texts, "lang": languages}), "a.parquet", row_group_size=5)
    english = mr.read_parquet("a.parquet").where(mr.col("lang") == "en")
    english.write_tokens("tables", tokenizer, field="body", executor=INLINE)
    assert texts_in("tables") == texts[::2]
    english.map(lambda row: {"text": row["body"].upper()}).write_tokens("mapped", tokenizer, executor=INLINE)
    assert texts_in("mapped") == [text.upper() for text in texts[::2]]
    done = shell.run("tokenize", "--tokenizer", tokenizer, "--format", "text", "-o", "lines", stdin_bytes=b"a\n\nb\n")
    assert done.status == 0 and texts_in("lines") == ["a", "b"]
    docs = mr.read_jsonl(write_corpus("in", ["a\nb", "b\nc"]))
    docs.dedup(of="lines").write_tokens("cut", tokenizer, executor=INLINE)
    assert texts_in("cut") == ["a\nb", "c"]


def test_an_empty_corpus_gives_no_shards(shell, tokenizer):
    done = shell.run("tokenize", "--tokenizer", tokenizer, write_corpus("in", ["", ""]), "-o", "out")
    assert b"no token shard" in done.err and shards_in("out") == [] and len(listed("out")) == 2
    assert os.path.exists("out/_SUCCESS")


@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("--tokenizer wide --dtype uint16", 2, "too small for a tokenizer with 65,537 entries: write --dtype int32"),
        ("--tokenizer bare", 2, "no end token: {here}/bare/tokenizer.json does not define one in a tokenizer_config"),
        ("--tokenizer bare", 2, f"--eos '{END}'"),
        ("--tokenizer tokenizer --eos </s>", 2, f"its added tokens include {END}"),
        ("--tokenizer tokenizer --dtype uint32", 2, "write uint16 or int32"),
        ("--tokenizer tokenizer --shard-tokens 0", 2, "a positive number of tokens"),
        ("--tokenizer tokenizer --field txet", 3, "did you mean 'text'"),
        ("--tokenizer in/0000.jsonl", 3, "cannot load the tokenizer"),
        ("", 2, "--tokenizer"),
    ],
)
def test_tokenize_refuses_bad_input_and_leaves_no_output(shell, here, tokenizer, words, status, said):
    write_tokenizer("wide", entries=65_537 if "wide" in words else 257)
    write_tokenizer("bare", eos=None)
    done = shell.run("tokenize", *words.split(), write_corpus("in", ["a", "b", "c"]), "-o", "out")
    assert done.failed(status, said.format(here=here)) and not os.path.exists("out")


def test_a_changed_tokenizer_is_another_job(shell, here, tokenizer):
    words = "tokenize", "--tokenizer", tokenizer, write_corpus("in", ["a", "b", "c"]), "-o", "out", "--resume"
    assert shell.run(*words).status == shell.run(*words).status == 0
    os.replace(f"{write_tokenizer('other', entries=300)}/tokenizer.json", "tokenizer/tokenizer.json")
    assert shell.run(*words).failed(4, "--overwrite")


def test_the_manifest_covers_all_files_of_a_shard(shell, here, tokenizer):
    assert shell.run("tokenize", "--tokenizer", tokenizer, write_corpus("in", ["a"] * 3), "-o", "out").status == 0
    assert shell.run("inspect", "out").status == 0
    (here / "out/part-00000.idx").write_bytes(b"")
    done = shell.run("inspect", "out")
    assert done.status == 1 and b"part-00000.idx" in done.out.splitlines()[-1]


@pytest.mark.slow  # it downloads the tokenizers
@pytest.mark.parametrize(("name", "eos"), [("openai-community/gpt2", END), ("google-t5/t5-small", "</s>")])
def test_published_tokenizers_give_the_ids_of_their_library(name, eos):
    tokenizers = pytest.importorskip("tokenizers")
    texts = [*multilingual(8)[0], f"one {eos} two"]
    mr.read_jsonl(write_corpus("in", texts)).write_tokens("out", name, eos=eos, executor=INLINE)
    end = report("out")["tokens"]["eos"]["id"]
    encode = tokenizers.Tokenizer.from_pretrained(name).compile().encode
    *ordinary, spelled = [ids for ids, *_ in shards_in("out")[0]]
    assert ordinary == [[*encode(text, add_special_tokens=False).ids, end] for text in texts[:-1]]
    assert spelled.count(end) == 1 and len(spelled) > 4


def test_the_memory_of_the_tokenizer_and_of_a_long_document_is_planned(shell, tokenizer):
    write_corpus("in", ["a" * 3_000_000], files=1)
    words = "tokenize", "in", "-j", "1", "-o", "out", "--memory"
    done = shell.run(*words, "160M", "--tokenizer", write_tokenizer("wide", entries=100_000))
    assert done.failed(5, "not enough memory for this job")
    done = shell.run(*words, "160M", "--tokenizer", tokenizer)
    assert done.failed(5, "a document of 3,000,000 characters: in/0000.jsonl, line 1: raise --memory by")
    more = parse_size(re.search(rb"by (\S+) for", done.err)[1].decode())
    assert shell.run(*words, str(more + (160 << 20)), "--tokenizer", tokenizer, "--overwrite").status == 0


@pytest.mark.parametrize("written", ["256.0", '"256"', "null", "-1"])
def test_a_tokenizer_with_a_damaged_id_is_refused(shell, here, tokenizer, written):
    path = here / tokenizer / "tokenizer.json"
    path.write_text(path.read_text().replace('"id": 256', f'"id": {written}'))
    done = shell.run("tokenize", "--tokenizer", tokenizer, write_corpus("in", ["a", "b", "c"]), "-o", "out")
    assert done.failed(3, "the tokenizer", "tokenizer.json")

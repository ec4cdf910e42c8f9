"""Hard and bad input gives the right answer or a clear error, and is never changed."""

import gzip
import json
import os
import random
import sys

import pytest
from corpus_reference import causes, contents, lines_of, listed, near_copies, report, write_corpus

import mrcore as mr
from mrcore.bench.measure import measure

pytestmark = pytest.mark.usefixtures("here")


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("words", "status", "said"),
    [
        ("dedup --field txet a", 3, "a/0000.jsonl, line 1, column txet"),
        ("quality --field txet a", 3, "did you mean 'text'"),
        ("dedup --field txet --skip-bad 100 a", 3, "no document has a text"),
        ("dedup --keep max:scroe a", 3, "no document has the column 'scroe'"),
        ("dedup --within crawl a", 3, "no document has the column 'crawl'"),
        ("quality --by sorce a", 3, "no document has the column 'sorce'"),
        ("dedup --against empty.jsonl a", 3, "no document has a text: empty.jsonl"),
        ("decontaminate --against empty.jsonl a", 3, "no document has a text: empty.jsonl"),
        ("decontaminate --against b a", 3, "no reference example has 8 words"),
        ("decontaminate --against b --against-field text,answer a", 3, "--against-field"),
        ("dedup --mark id a", 3, "column 'id' exists already"),
        ("dedup a b", 4, "both be written to 0000.jsonl"),
        ("dedup cut.jsonl", 3, "not a JSON object: cut.jsonl, line 2"),
        ("shuffle cut.jsonl", 3, "not a JSON object: cut.jsonl, line 2"),
        ("dedup cut.jsonl.gz", 3, "cut.jsonl.gz"),
        ("dedup --normalize latin.txt", 3, "not UTF-8: latin.txt, line 1"),
        ("dedup --field body latin.txt", 2, "no column 'body'"),
        ("dedup a.csv", 2, "mrcore convert"),
        ("dedup --near 80 a", 2, "near out of range: 80"),
        ("dedup --near --of lines a", 2, "whole documents"),
        ("dedup --bands 9 a", 2, "add --near"),
        ("quality --set min_wrods=3 a", 2, "min_words"),
    ],
)
def test_corpus_commands_refuse_bad_input_and_change_no_files(shell, words, status, said):
    write_corpus("a", ["cat", "dog", "cat"]), write_corpus("b", ["owl"])
    files = {
        "empty.jsonl": b"",
        "cut.jsonl": b'{"text":"a"}\n{"text":"b',
        "latin.txt": b"caf\xe9\n",
        "a.csv": b"text\na\n",
    }
    for name, data in {**files, "cut.jsonl.gz": gzip.compress(b'{"text":"a"}\n' * 9)[:-9]}.items():
        shell.write(name, data)
    before = contents(".")
    assert shell.run(*words.split(), "-o", "out").failed(status, said)
    assert contents(".") == before and not os.path.exists("out")


def test_no_output_replaces_an_input_or_a_foreign_file(shell):
    write_corpus("in/deep", ["a", "a"]), write_corpus("theirs/deep", ["b"])
    assert shell.run("dedup", "-o", "out", "in").status == 0
    before = contents(".")
    for words in "-o out out/deep", "-o out --against out in", "-o theirs in", "-o in/deep/0001.jsonl in":
        assert shell.run("dedup", "--overwrite", *words.split()).failed(4)
    assert contents(".") == before


@pytest.mark.parametrize("mark", [None, "m"])
def test_bad_records_are_skipped_once(shell, mark):
    shell.write("a.jsonl", b'{"text":"a"}\n\n{"text":null}\n{"text":"a"\n{"text":"a"}\n{}\n')
    shell.write("b.jsonl.gz", gzip.compress(b'{"text":"b"}\n{"text":"cut here"}\n', 0)[:-14])
    docs = mr.read_jsonl(["a.jsonl", "b.jsonl.gz"]).dedup().dedup(of="lines")
    result = docs.write_like("out/", mark=mark, split=20, executor=mr.Local(workers=0, skip_bad=4))
    assert [row["text"] for row in result.read()] == list("aab" if mark else "ab")
    assert [(one["file"][0], one["line"]) for one in result.skipped] == [("a", 3), ("a", 4), ("a", 6), ("b", 2)]
    with pytest.raises(mr.BadRecordError, match="4 malformed rows"):
        docs.write_like("no/", split=20, executor=mr.Local(workers=0, skip_bad=3))


@pytest.mark.parametrize("verb", ["dedup --near", "quality", "shuffle"])
def test_an_empty_corpus_gives_an_empty_output(shell, verb):
    assert shell.run(*verb.split(), "-j", "1", "-o", "out", shell.write("part-00000.jsonl", b"")).status == 0
    assert contents("out")["part-00000.jsonl"] == b""


def test_near_dedup_works_in_scripts_without_spaces():
    chance = random.Random(1)
    texts = []
    for first, count in (0x4E00, 2000), (0x3041, 80), (0xE01, 45), (0xE99, 7), (0x1000, 33), (0x1780, 35):
        sentences = ["".join(chr(first + chance.randrange(count)) for _ in range(15)) for _ in range(81)]
        texts += ["".join(some) for some in (sentences[:40], [*sentences[:20], *sentences[21:41]], sentences[41:])]
    mr.read_jsonl(write_corpus("in", texts)).dedup(near=0.8).write_like("out/")
    assert causes("out") == {first + 1: first for first in range(0, 18, 3)}


def test_template_pages_stay_unless_components_are_asked_for(shell):
    template = " ".join(f"t{at}" for at in range(300))
    chance = random.Random(1)
    write_corpus("in", [template + "".join([f" w{chance.getrandbits(40)}" for _ in range(100)]) for _ in range(5000)])
    assert b" 0 of 5,000" in shell.run("dedup", "--near", "-o", "out", "in").err
    assert b"one cluster of" in shell.run("dedup", "--near", "--clusters", "components", "-o", "all", "in").err
    assert report("all")["components"]["largest"] > 1000


def test_a_group_that_loses_nearly_all_is_named(shell):
    write_corpus("in", ["one two", "一二"] * 5, lang=["en", "zh"] * 5)
    err = shell.run("quality", "--rules", "", "--set", "min_words=2", "--by", "lang", "-o", "out", "in").err
    assert b"5 of 5 documents with lang = 'zh'" in err and b"'en'" not in err
    assert listed("out")[0] == {"file": "0000.jsonl", "row": 2, "id": 1, "rule": "min_words", "value": 1, "limit": 2}


def test_fields_of_examples_are_joined(shell):
    shell.write("e.jsonl", lines_of([{"q": "One two three four?", "choices": ["five", "six", "seven"], "a": 8}]))
    lines = b"so one two three four: five six seven 8\none two three four five six seven\n"
    done = shell.run("decontaminate", "--against", "e.jsonl", "--against-field", "q,choices,a", stdin_bytes=lines)
    assert done.out == lines.partition(b"\n")[2]
    turns = [{"role": "user", "content": text} for text in ("one two three four", "five six seven 8")]
    shell.write("chat.jsonl", lines_of([{"text": turns}]))
    assert shell.run("decontaminate", "--against", "chat.jsonl", stdin_bytes=lines).out == done.out


def test_a_lack_of_disk_space_is_an_error_and_leaves_no_files(shell, small_disk):
    write_corpus("in", [f"{at} " * 20 for at in range(30_000)])
    assert shell.run("dedup", "--near", "--tmp-limit", "1M", "-o", "out", "in").failed(5, "would take about 15MiB")
    for verb, said in ("shuffle", "not enough space"), ("dedup --near", "not enough space"), ("dedup", "no space"):
        assert shell.run(*verb.split(), "-o", f"{small_disk}/out", "in").failed(mr.DiskFullError.exit_code, said)
        assert os.listdir(small_disk) == []


@pytest.mark.parametrize(
    "files", [pytest.param(150, marks=pytest.mark.slow), pytest.param(5000, marks=pytest.mark.soak)]
)
def test_dedup_handles_many_files_with_few_descriptors(shell, files):
    write_corpus("in", near_copies(2 * files), files)
    done = shell.sh("mrcore dedup --near -o a in && ulimit -n 64 && mrcore dedup --near -j 2 --split file -o b in", 280)
    assert done.status == 0 and contents("a") == contents("b"), done.err


def in_budget(shell, *words):
    """Runs a command in 64 MiB, beside the interpreter, and returns its counters."""
    command = [sys.executable, "-P", "-m", "mrcore", *words, "--json", "-j", "0", "--memory", "64MiB", "in"]
    with open("job.json", "w+") as out:
        usage = measure(
            command + (["--overwrite", "-o", "out"] if words[0] != "stats" else []),
            env=shell.env,
            sampling=0.2,
            stdout=out,
        )
        assert usage.status == 0 and usage.memory_bytes < 100 << 20, words
        return json.loads(os.pread(out.fileno(), 1 << 20, 0))["counters"]


@pytest.mark.parametrize(
    "megabytes", [pytest.param(16, marks=pytest.mark.slow), pytest.param(100, marks=pytest.mark.soak)]
)
def test_giant_documents_stay_within_the_memory_budget(shell, megabytes):
    giant = random.Random(1).randbytes(megabytes * 450_000).hex(" ", 4).replace("0 ", "\n")
    write_corpus("in", [giant, "word " * 1_000_000, giant]), write_corpus("evals", ["word " * 13])
    jobs = {
        "dedup --near": 2,
        "dedup --of lines": 2,
        "quality": 0,
        "decontaminate --against evals": 2,
        "shuffle": 3,
        "stats": 1,
    }
    assert {job: in_budget(shell, *job.split())["records_out"] for job in jobs} == jobs


@pytest.mark.soak
def test_dedup_of_a_million_copies_and_a_long_chain_stays_within_the_budget(shell):
    chain = [" ".join([f"w{at}" for at in range(start, start + 80)]) for start in range(100_000)]
    write_corpus("in", ["the same"] * 1_000_000 + chain)
    assert in_budget(shell, "dedup")["records_out"] == 100_001
    assert in_budget(shell, "dedup", "--near", "--clusters", "components")["records_out"] == 2
    assert 5000 < in_budget(shell, "dedup", "--near")["records_out"] < 20_000

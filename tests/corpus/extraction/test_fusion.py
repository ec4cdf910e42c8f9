"""Filters that run inside the extraction give the bytes of those that run after it, and need less space."""

import gzip
import importlib.util
import os
import random
import re
from pathlib import Path

import pytest
from corpus_reference import contents, listed
from crawl_reference import prose, record, response, rows_in, url_of, write_crawl, write_model, write_tokenizer
from document_functions import by_batch, counted, crashing, failing, shortened

import mrcore as mr
from mrcore.base.config import parse_size
from mrcore.corpus.extraction import stored_batches
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.corpus import fusion_plan

pytestmark = pytest.mark.usefixtures("here")

READS_PAGES = all(map(importlib.util.find_spec, ["fastwarc", "resiliparse"]))


@pytest.fixture
def steps(monkeypatch):
    names = []
    run = StageSteps.run
    monkeypatch.setattr(StageSteps, "run", lambda *args, **more: names.append(args[2].name) or run(*args, **more))
    return names


def write_mixed_crawl(chance):
    """Writes files of several frames, with pages that the extraction removes and a frame of several scan batches."""
    Path("in/lang=xx").mkdir(parents=True)
    number = 0
    for name, count, length in ("a", 60, 60), ("empty", 0, 0), ("lang=xx/long", 50, 5000), ("short", 4300, 0):
        records = []
        for _ in range(count):
            number += 1
            text = (
                prose(chance.choice(["en", "en", "de", "ru"]), number % 150, length) if length else f"w{number % 997}"
            )
            text += chance.choice(["", "", "\nWrite to ann@mail.org now.", "\nmenu", ' "é\\'])
            records.append(record("conversion", text.encode(), url_of(number)))
            if chance.random() < 0.05 and READS_PAGES:
                records.append(response(b"gone", url_of(number), "404 Not Found"))
        Path(f"in/{name}.warc.gz").write_bytes(gzip.compress(b"".join(records), 1))


FILTERS = [
    lambda docs: docs.block(["site3.example"]),
    lambda docs: docs.where(~mr.col("url").str.ends_with("5")),
    lambda docs: docs.where(mr.col("text").str.len_chars() != 4),
    lambda docs: docs.rewrite(shortened, columns="url"),
    lambda docs: docs.rewrite(str.lower),
    lambda docs: docs.classify("languages.bin", column="language"),
    lambda docs: docs.classify("languages.bin", keep="en,de"),
    lambda docs: docs.score(by_batch, columns="url", min=2, batch_size=50),
    lambda docs: docs.score(by_batch, columns="url", column="padded", batch_size=7),
    lambda docs: docs.quality([], line_min_words=2),
    lambda docs: docs.quality([], max_words=3000),
    lambda docs: docs.mask(),
]
BARRIERS = [
    lambda docs: docs.dedup(),
    lambda docs: docs.dedup(near=0.8, keep="longest"),
    lambda docs: docs.dedup(of="sentences"),
    lambda docs: docs.sample(0.7, seed=3),
]
ENDS = [
    lambda docs, path, **more: docs.write_like(path, **more),
    lambda docs, path, **more: docs.write_like(path, html=True, by="date", **more),
    lambda docs, path, **more: docs.shuffle(5).write_like(path, html=True, **more),
    lambda docs, path, **more: docs.write_like(path, partition_by="date", **more),
    lambda docs, path, **more: docs.write_tokens(path, "tokenizer", seed=1, html=True, **more),
    lambda docs, path, **more: docs.map(lambda row: row).sample(0.5).write_jsonl(path, **more),
]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", range(48))
def test_random_chains_give_the_same_bytes(seed, steps, monkeypatch):
    chance = random.Random(seed)
    write_mixed_crawl(chance)
    write_model()
    end = ENDS[seed // 4 % len(ENDS)]
    if end is ENDS[4]:
        write_tokenizer()
    chain = chance.sample(FILTERS, chance.randint(1, 7))
    for barrier in chance.sample(BARRIERS, chance.randint(0, 2)):
        chain.insert(chance.randint(1, len(chain)), barrier)
    docs = mr.read_warc("in")
    for step in chain:
        docs = step(docs)
    executor = mr.Local(2 if seed % 8 == 3 else 0, skip_bad=10_000)
    fused = end(docs, "fused/", executor=executor, split=1 << 20)
    assert "filter pages" in steps
    steps.clear()
    monkeypatch.setattr(fusion_plan, "has_enough_files", lambda *given: False)
    stored = end(docs, "stored/", executor=executor, split=1 << 20)
    assert "filter pages" not in steps
    assert contents("fused") == contents("stored")
    for name in "bytes_in", "records_in", "records_out", "records_skipped", "documents_removed", "documents_changed":
        assert fused.counters.get(name) == stored.counters.get(name), name


def test_whole_files_are_filtered_as_they_are_read(steps):
    Path("in").mkdir()
    for number in range(20):
        Path(f"in/{number:02}.txt").write_text(prose("en", number, 10 * number + 4))
    mr.read_documents("in").quality("gopher").write_like("out/", workers=1)
    assert "filter pages" in steps
    assert [line["id"] for line in listed("out")][:5] == [f"{number:02}.txt" for number in range(5)]


@pytest.mark.parametrize(
    ("write", "expected"),
    [
        (lambda docs: docs.quality().write_like("out/", workers=2), True),
        (lambda docs: docs.quality().write_like("out/", workers=4), False),
        (lambda docs: docs.quality().write_like("out/", workers=2, mark="verdict"), False),
        (lambda docs: docs.mask().write_like("out/", workers=2, by="text"), False),
        (lambda docs: docs.mask("url").write_like("out/", workers=2), False),
        (lambda docs: docs.dedup().quality().write_like("out/", workers=2), False),
    ],
)
def test_filters_run_after_the_extraction_if_they_must(write, expected, steps):
    write(mr.read_warc(write_crawl("in", [prose("en", number) for number in range(9)])))
    assert ("filter pages" in steps) == expected


def test_a_model_that_does_not_fit_beside_the_others_has_its_own_pass(steps):
    docs = mr.read_warc(write_crawl("in", ["One", "Two"], files=1))
    docs = docs.rewrite(str.lower, memory="600MiB").rewrite(str.upper, memory="600MiB")
    docs.write_like("out/", workers=1, memory="1GiB")
    assert steps == ["filter pages", "rewrite", "write"]
    assert [row["text"] for row in rows_in("out")] == ["ONE", "TWO"]


def write_heavy_pages():
    Path("in").mkdir()
    for file in range(4):
        pages = [f"<title>Page {file} {page}</title><script>{'a = 1;' * 30_000}</script><p>Text." for page in range(25)]
        Path(f"in/{file}.warc.gz").write_bytes(gzip.compress(b"".join([response(page.encode()) for page in pages])))


def test_only_the_texts_that_remain_take_space(shell):
    pytest.importorskip("resiliparse")
    write_heavy_pages()
    shell.write("title.py", b"def title(html):\n    open('called', 'w').close()\n    return html[7:15]\n")
    words = "rewrite", "title.py", "--keep-html", "-o", "out/", "in"
    plan = shell.run(*words, "-j", "2", "--dry-run").out.decode()
    assert "runs rewrite as it reads" in plan and not os.path.exists("called")
    assert parse_size(re.search(r"tmp +about (\S+)", plan)[1]) < 50_000
    # A task reads several of these small files, so their 18 MB of HTML are stored and then copied.
    assert 35e6 < parse_size(re.search(r"it is (\S+) if the HTML stays", plan)[1]) < 38e6
    assert "fewer tasks than workers" in shell.run(*words, "-j", "5", "--dry-run").out.decode()
    refused = shell.run(*words, "-j", "5", "--tmp-limit", "100KiB")
    assert refused.status and b"lower -j" in refused.err
    assert shell.run(*words, "-j", "2", "--tmp-limit", "100KiB").status == 0
    assert len(rows_in("out")) == 100


def test_a_dry_run_estimates_what_the_filters_leave(shell):
    write_crawl("in", [prose("en", number % 40, 800 if number % 4 else 2000) for number in range(4000)], files=2)
    words = "quality", "--rules", "", "--set", "max_words=1000", "-j", "2", "-o", "out/", "in"
    estimate = parse_size(re.search(r"tmp +about (\S+)", shell.run(*words, "--dry-run").out.decode())[1])
    peak = int(re.search(rb'"peak": (\d+)', shell.run(*words, "--json").out)[1])
    assert 0.8 < estimate / peak < 1.25


@pytest.mark.parametrize("workers", [1, 4])
def test_an_edit_after_the_fused_steps_keeps_their_pass(workers):
    texts = [prose("en", number) for number in range(9)]
    docs = mr.read_warc(write_crawl("in", texts)).rewrite(counted).dedup()
    with pytest.raises(mr.UserCodeError, match="not yet"):
        docs.rewrite(failing).write_like("out/", resume=True, workers=2)
    docs.rewrite(str.strip).write_like("out/", resume=True, workers=workers)
    assert Path("calls").read_text() == "." * 9
    assert [row["text"] for row in rows_in("out")] == list(map(str.upper, texts))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("workers", [2, 4], ids=["fused", "stored"])
@pytest.mark.parametrize(
    "edit", [lambda docs: docs, lambda docs: docs.rewrite(str.title).mask()], ids=["removed", "edited"]
)
def test_an_edit_of_a_fused_step_repeats_their_pass(workers, edit):
    docs = mr.read_warc(write_crawl("in", [prose("en", number) for number in range(9)]))
    with pytest.raises(mr.UserCodeError, match="not yet"):
        docs.rewrite(counted).rewrite(str.lower).dedup().rewrite(failing).write_like(
            "out/", resume=True, workers=workers
        )
    job = edit(docs.rewrite(counted)).dedup().rewrite(str.strip)
    job.write_like("out/", resume=True, workers=2)
    assert len(Path("calls").read_text()) == (18 if workers == 2 else 9)
    job.write_like("fresh/")
    assert contents("out") == contents("fresh")


@pytest.mark.slow
def test_a_crash_of_one_model_does_not_change_the_batches_of_another():
    docs = mr.read_warc(write_crawl("in", [prose("en", number) for number in range(12)], files=2))
    docs = docs.score(lambda texts: [len(texts)] * len(texts), column="first").score(crashing, columns="url")
    docs.write_like("out/", executor=mr.Local(2, skip_bad=1))
    assert [(row["first"], row["score"]) for row in rows_in("out")] == [(6, 5)] * 5 + [(6, 6)] * 6


def test_the_extraction_and_the_filters_each_have_the_limit_on_skipped_rows():
    write_crawl("in", ["one", "two", "three"], files=1)
    with open("in/0000.warc.wet.gz", "ab") as file:
        file.write(gzip.compress(record("conversion", b"cut", length=999)))
    docs = mr.read_warc("in").rewrite(lambda text: text[3])
    with pytest.raises(mr.UserCodeError):
        docs.write_like("out/", executor=mr.Local(1, skip_bad=1))
    docs.write_like("out/", executor=mr.Local(1, skip_bad=2))
    assert len(listed("out", "_skipped.jsonl")) == 3


@pytest.mark.parametrize("documents", [6, 3000], ids=["all are listed", "the list is full"])
def test_skipped_documents_are_listed_by_step_in_both_plans(documents, monkeypatch):
    docs = mr.read_warc(write_crawl("in", ["x" * (number % 3) for number in range(3, 3 + documents)], files=2))
    docs = docs.rewrite(lambda text: text[0] + text[1:]).rewrite(lambda text: text[1])
    docs.write_like("fused/", executor=mr.Local(0, skip_bad=documents))
    monkeypatch.setattr(fusion_plan, "has_enough_files", lambda *given: False)
    docs.write_like("stored/", executor=mr.Local(0, skip_bad=documents))
    assert len(listed("fused", "_skipped.jsonl")) >= 4
    assert listed("fused", "_skipped.jsonl") == listed("stored", "_skipped.jsonl")


@pytest.mark.parametrize("at", [0, 5, 12, 24, 27, 33, -1])
def test_a_damaged_batch_is_refused(at, monkeypatch):
    write = stored_batches.SavedBatch.write

    def damaging(saved, out, **more):
        pieces = []
        write(saved, lambda data: pieces.append(bytes(data)), **more)
        data = bytearray(b"".join(pieces))
        data[at] = ord("f") if data[at] != ord("f") else ord("e")
        out(data)

    monkeypatch.setattr(stored_batches.SavedBatch, "write", damaging)
    with pytest.raises(mr.CorruptionError, match="an intermediate file is damaged"):
        mr.read_warc(write_crawl("in", ["a", "b"], files=1)).mask().write_like("out/", workers=0)

"""Exact deduplication: tables that overflow, output at final offsets, and the kept text of compressed files."""

import gzip
import os
import random
from pathlib import Path

import pytest
from corpus_reference import contents, listed, write_corpus

import mrcore as mr
from mrcore.corpus import exact_dedup, kept_text
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.corpus import deduplication, passes, text_cache

pytestmark = pytest.mark.usefixtures("here")


@pytest.fixture
def steps(monkeypatch):
    names = []
    run = StageSteps.run
    monkeypatch.setattr(StageSteps, "run", lambda *args, **more: names.append(args[2].name) or run(*args, **more))
    return names


def write_lines(seed, suffix=""):
    """Writes files of short lines; returns the text of each that a dedup keeps, and the list of removals."""
    chance = random.Random(seed)
    first = {}
    kept = {}
    removed = []
    os.mkdir("in")
    for stem, count in ("a", 30), ('b"\u00e9', chance.randrange(3000)), ("c", 0), ("d", 12_000):
        name = f"{stem}.txt{suffix}"
        lines = [
            b"%x" % chance.randrange(9000) * chance.choice([0, 1, 1, 1, 30 if not suffix else 200])
            for _ in range(count)
        ]
        endings = chance.choices([b"\n", b"\n", b"\r\n"], k=count)
        text = b"".join(map(bytes.__add__, lines, endings))
        text = text.removesuffix(b"\n") if seed % 2 and lines and lines[-1] else text
        Path("in", name).write_bytes(gzip.compress(text) if suffix else text)
        kept[name] = b""
        for row, (line, ending) in enumerate(zip(lines, endings, strict=True), 1):
            place = {"file": name, "row": row}
            if first.setdefault(line, place) is place:
                kept[name] += line + ending
            else:
                removed.append(place | {"rule": "duplicate", "kept": first[line]})
    return kept, removed


@pytest.mark.parametrize("seed", range(3))
def test_tasks_write_lines_and_removals_at_their_final_offsets(steps, monkeypatch, seed):
    monkeypatch.setattr(deduplication, "HASH_BUCKET_BYTES", 5000)
    monkeypatch.setattr(passes, "PARTITION_BYTES", 100_000)
    kept, removed = write_lines(seed)
    docs = mr.read_text("in").dedup()
    docs.write_like("out/", split=40_000, executor=mr.Local(workers=[0, 0, 4][seed]))
    assert steps == ["hash", "compare", "write"]
    assert {name: Path("out", name).read_bytes() for name in kept} == kept
    assert listed("out") == removed

    monkeypatch.setattr(deduplication, "SIZES_MAX", 0)
    docs.write_like("joined/", split=70_000, executor=mr.Inline())
    assert steps[-1] == "join" and contents("joined") == contents("out")


@pytest.mark.parametrize("options", [{}, {"keep": "max:score", "within": "group"}, {"of": "lines", "keep": "longest"}])
def test_hashes_that_overflow_a_table_are_compared_in_further_rounds(monkeypatch, options):
    chance = random.Random(4)
    texts = [f"{chance.randrange(900)}\n{chance.randrange(3)}" for _ in range(2500)]
    columns = {"score": chance.choices(range(5), k=2500), "group": chance.choices("ab", k=2500)}
    against = write_corpus("old", texts[::90], group=columns["group"][::90])
    docs = mr.read_jsonl(write_corpus("in", texts, **columns)).dedup(against=against, **options)
    docs.write_like("whole/", executor=mr.Inline())
    opened = []
    open_overflow = exact_dedup._Overflow.open
    monkeypatch.setattr(exact_dedup._Overflow, "open", lambda self: opened.append(self) or open_overflow(self))
    monkeypatch.setattr(exact_dedup, "TABLE_SHARE", 1 << 60)
    docs.write_like("out/", executor=mr.Inline(), split=30_000)
    assert len(opened) > 1 and contents("out") == contents("whole") and len(listed("out")) > 300


@pytest.fixture
def decompressed(monkeypatch):
    """The names of the files that tasks have decompressed."""
    names = []
    sequential = kept_text.sequential

    def recorded(span, *arguments, **options):
        names.append(os.path.basename(span.path))
        return sequential(span, *arguments, **options)

    monkeypatch.setattr(kept_text, "sequential", recorded)
    return names


@pytest.mark.parametrize("obstacle", [None, "memory", "full disk", "tmp limit"])
def test_a_compressed_file_is_decompressed_once_if_there_is_room(decompressed, monkeypatch, obstacle):
    def write_to_full_disk(*arguments):
        raise OSError(28, "No space left on device")

    kept, removed = write_lines(5, ".gz")
    if obstacle == "memory":
        monkeypatch.setattr(text_cache.resources, "available_memory", lambda: 1000)
    if obstacle == "full disk":
        monkeypatch.setattr(kept_text, "write_fully", write_to_full_disk)
    executor = mr.Local(workers=0, memory="256MiB", tmp_limit="1GiB" if obstacle == "tmp limit" else None)
    mr.read_text("in").dedup().write_like("out/", executor=executor)
    assert decompressed.count(b"d.txt.gz") == (2 if obstacle else 1)
    assert {name: gzip.decompress(Path("out", name).read_bytes()) for name in kept} == kept
    assert listed("out") == removed and not os.path.exists("out/_work")


def interrupt(monkeypatch, docs, split, step_name, task_count):
    """Runs a job until this many tasks of a step have ended."""
    execute = StageSteps._execute

    def interrupted(self, step, upload):
        for number, result in enumerate(execute(self, step, upload), 1):
            if (step.name, number) == (step_name, task_count):
                raise KeyboardInterrupt
            yield result

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(StageSteps, "_execute", interrupted)
        patch.setattr(text_cache.KeptText, "remove", lambda self: None)  # as after kill -9
        docs.write_like("out/", split=split, executor=mr.Local(workers=1))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("damage", ["none", "zeros", "cut", "removed"])
@pytest.mark.parametrize(
    ("suffix", "pattern", "point"), [("", "output-*", ("write", 4)), (".gz", "kept-*", ("compare", 1))]
)
def test_a_resumed_job_trusts_no_file_that_was_not_synced(monkeypatch, damage, suffix, pattern, point):
    write_lines(6, suffix)
    docs = mr.read_text("in").dedup()
    docs.write_like("whole/", executor=mr.Inline())
    split = "file" if suffix else 40_000
    interrupt(monkeypatch, docs, split, *point)
    files = list(Path("out/_work").glob(pattern))
    assert files
    for file in files:
        if damage == "removed":
            file.unlink()
        elif damage != "none":
            file.write_bytes(bytes(file.stat().st_size if damage == "zeros" else 10))
    docs.write_like("out/", split=split, resume=True, executor=mr.Local(workers=2))
    assert contents("out") == contents("whole")

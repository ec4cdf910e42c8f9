"""Jobs with the distribution shuffle: reduce tasks follow the workers, and the bytes of the parts do not."""

import gzip
import random
from collections import Counter
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from xxhash import xxh3_64_intdigest

import mrcore as mr
from mrcore.cli.main import main
from mrcore.engine.shuffle import bucket_sampling
from mrcore.executors.local.executor import LocalExecutor
from mrcore.runtime.stages import appended_parts
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.text import distribution


@pytest.fixture
def lines(tmp_path, monkeypatch):
    """Half of them are equal, and the others have a long prefix."""
    monkeypatch.setattr(bucket_sampling, "BUCKET_BYTES", 4 << 10)
    monkeypatch.setattr(distribution, "TASK_BYTES_MIN", 4 << 10)
    draw = random.Random(9)
    made = [b"p" * 40 + b"%x" % draw.getrandbits(16) if draw.random() < 0.5 else b"half" for _ in range(30_000)]
    (tmp_path / "in").write_bytes(b"\n".join(made))
    return made


def parts_of(result):
    return [Path(path).read_bytes() for path in result.outputs]


def counted(lines, parts):
    counts = sorted(Counter(lines).items())
    return [
        b"".join(b"%s\t%d\n" % pair for pair in counts if xxh3_64_intdigest(pair[0]) % parts == part)
        for part in range(parts)
    ]


@pytest.mark.parametrize(("workers", "tasks"), [(0, 2), (3, 4)])
def test_a_word_count_has_a_task_for_each_worker_and_its_parts_by_hash(tmp_path, lines, workers, tasks):
    counts = mr.read_text(tmp_path / "in").words().count()
    result = counts.write_tsv(tmp_path / "out", reducers=2, executor=mr.Local(workers=workers))
    assert (parts_of(result), result.counters["reduce_tasks"]) == (counted(lines, 2), tasks)


def test_ordered_parts_are_even_and_the_same_for_any_workers_splits_and_memory(tmp_path, lines):
    ordered = mr.read_text(tmp_path / "in").sort()
    found = []
    for name, split, executor in [("a", None, mr.Local(workers=0)), ("b", 50_000, mr.Local(4, memory="32MiB"))]:
        found.append(parts_of(ordered.write_text(tmp_path / name, reducers=3, split=split, executor=executor)))
    assert found[0] == found[1]
    assert b"".join(found[0]) == b"".join(line + b"\n" for line in sorted(lines))
    assert max(map(len, found[0])) < 1.4 * sum(map(len, found[0])) / 3


@pytest.mark.parametrize("done", [3, 41], ids=["between map tasks", "between reduce tasks"])
def test_a_resumed_job_keeps_its_buckets_with_other_workers_and_memory(tmp_path, lines, monkeypatch, done):
    counts = mr.read_text(tmp_path / "in").words().count()
    run = LocalExecutor.run
    split = (tmp_path / "in").stat().st_size // 40 + 1

    def interrupted(*arguments):
        for number, result in enumerate(run(*arguments)):
            if number == done:
                raise KeyboardInterrupt
            yield result

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(LocalExecutor, "run", interrupted)
        counts.write_tsv(tmp_path / "out", split=split, executor=mr.Local(workers=3))
    result = counts.write_tsv(tmp_path / "out", split=split, resume=True, executor=mr.Local(1, memory="8MiB"))
    assert (parts_of(result), result.counters["reduce_tasks"]) == (counted(lines, 1), 3)


ODD_LINES = [b"", b"\t", b"a\t1", b"a\r", b"\\n", b"\0", b"\xff\xfe", b"\xef\xbb\xbfa", b"long" * 80_000]


@pytest.mark.parametrize(("workers", "name"), [(0, "out.txt"), (3, "out.txt"), (0, "out.txt.gz")])
def test_reduce_tasks_write_distinct_lines_to_a_single_file(tmp_path, lines, workers, name):
    (tmp_path / "odd").write_bytes(b"\n".join(ODD_LINES * 2))
    distinct = mr.read_text([tmp_path / "in", tmp_path / "odd"], compression="none").distinct()
    result = distinct.write_text(tmp_path / name, single=True, split="file", executor=mr.Local(workers=workers))
    [written] = parts_of(result)
    expected = b"".join(line + b"\n" for line in sorted({*lines, *ODD_LINES}))
    assert (gzip.decompress(written) if name.endswith(".gz") else written) == expected
    assert result.counters["map_tasks"] == 2  # a second stage would have further ones


def test_distinct_lines_and_their_counts_can_share_a_shuffle(tmp_path, lines):
    words = mr.read_text(tmp_path / "in").words()
    distinct = words.distinct().write_text(tmp_path / "distinct.txt", single=True, run=False)
    mr.run([distinct, words.count().write_tsv(tmp_path / "counts", reducers=2, run=False)])
    assert (tmp_path / "distinct.txt").read_bytes().splitlines() == sorted(set(lines))


@pytest.mark.parametrize("workers", [0, 3])
def test_distinct_lines_are_counted_without_a_sample(tmp_path, lines, workers, monkeypatch):
    monkeypatch.delattr(distribution, "buckets_of_words")
    executor = mr.Local(workers=workers)
    (tmp_path / "odd").write_bytes(b"\n".join(ODD_LINES * 2))
    text = mr.read_text([tmp_path / "in", tmp_path / "odd"], compression="none")
    assert text.distinct().size(executor=executor) == len({*lines, *ODD_LINES})

    documents = [b"\n".join(lines[start : start + 50]) for start in range(0, len(lines), 50)]
    (tmp_path / "in.csv").write_bytes(b"id,text\n" + b"".join(b'1,"%b"\n' % document for document in documents))
    of_field = mr.read_csv(tmp_path / "in.csv").field("text").lines()
    assert of_field.distinct().size(executor=executor) == len(set(lines))


@pytest.fixture
def steps(monkeypatch):
    """The steps that have run."""
    finished = []
    run = StageSteps.run
    monkeypatch.setattr(StageSteps, "run", lambda *args, **more: finished.append(args[2]) or run(*args, **more))
    return finished


@pytest.mark.parametrize(("workers", "parts", "is_joined"), [(2, 1, False), (3, 2, False), (4, 1, False), (4, 2, True)])
def test_the_driver_appends_the_pieces_of_few_parts(tmp_path, lines, steps, monkeypatch, workers, parts, is_joined):
    monkeypatch.setattr(appended_parts, "TASK_BYTES_MIN", 4 << 10)
    counts = mr.read_text(tmp_path / "in").words().count()
    result = counts.write_tsv(tmp_path / "out", reducers=parts, executor=mr.Local(workers=workers))
    assert [step.name for step in steps] == ["map", "join"][: 1 + is_joined]
    assert result.counters["reduce_tasks"] == (workers if is_joined else 4 * workers)
    assert parts_of(result) == counted(lines, parts)
    counts.write_tsv(tmp_path / "whole", reducers=parts, executor=mr.Inline())
    assert (tmp_path / "out/_manifest.json").read_bytes() == (tmp_path / "whole/_manifest.json").read_bytes()


def test_a_resumed_job_appends_its_pieces_again(tmp_path, lines, monkeypatch):
    def interrupted(self, piece, *, is_last):
        if piece.task == 5:
            raise KeyboardInterrupt
        append(self, piece, is_last=is_last)

    append = appended_parts.PartAppender.append
    monkeypatch.setattr(appended_parts, "TASK_BYTES_MIN", 4 << 10)
    counts = mr.read_text(tmp_path / "in").words().count()
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(appended_parts.PartAppender, "append", interrupted)
        counts.write_tsv(tmp_path / "out", executor=mr.Local(workers=2))
    result = counts.write_tsv(tmp_path / "out", resume=True, executor=mr.Local(workers=5))
    assert (parts_of(result), result.counters["reduce_tasks"]) == (counted(lines, 1), 8)


@pytest.mark.parametrize("is_sorted", [False, True])
@pytest.mark.parametrize("name", ["in.jsonl", "in.jsonl.gz", "in.parquet"])
def test_the_keys_of_a_column_use_buckets_unless_its_sample_is_poor(tmp_path, lines, steps, name, is_sorted):
    texts = [line.decode() for line in (sorted(set(lines)) if is_sorted else lines)]
    if name.endswith("parquet"):
        pq.write_table(pa.table({"text": texts}), tmp_path / name, compression="none", use_dictionary=False)
    else:
        data = "".join(f'{{"text":"{text}"}}\n' for text in texts).encode()
        (tmp_path / name).write_bytes(gzip.compress(data) if name.endswith("gz") else data)
    words = "wordcount", "--field", "text", tmp_path / name, "-o", f"{tmp_path}/out/", "-R", "2", "-j", "2"
    assert main(list(map(str, words))) == 0
    parts = [path.read_bytes() for path in sorted(tmp_path.glob("out/part-*"))]
    assert parts == counted([text.encode() for text in texts], 2)
    assert (steps[0].tasks[0].target.buckets is None) == (is_sorted and name != "in.jsonl")

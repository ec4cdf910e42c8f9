"""Reduce tasks through their one door: merge, add, select, write."""

import functools
import os
import random
from collections import Counter

import pytest
import reference
import xxhash
from task_specs import map_spec, reduce_spec, run_spec

from mrcore.engine.environment import TaskEnv
from mrcore.engine.minimum_memory import MERGE_LEAST
from mrcore.engine.shuffle import merging, reduce_input
from mrcore.engine.spec import Span
from mrcore.errors import BudgetError, CorruptionError, DiskFullError, InputError, MrcoreError, OutputExistsError
from mrcore.kernels.shuffle.merge import decode
from mrcore.stages.text import tasks
from mrcore.storage.intermediate.budget import DiskBudget
from mrcore.storage.intermediate.runfile import RunReader, RunWriter

MIB = 1 << 20
LEAST = MERGE_LEAST


@pytest.fixture
def fan_in(monkeypatch):
    """Sets how many runs a merge takes."""

    def set_most(most):
        monkeypatch.setattr(reduce_input, "Limits", lambda memory, files: merging.Limits(memory, files, most))

    return set_most


def make_runs(folder, texts, reducers=1):
    """A run file for each text; their paths."""
    env = TaskEnv()
    runs = []
    for index, text in enumerate(texts):
        source = folder / "text"
        run = os.fsencode(folder / f"run-{index}")
        source.write_bytes(text)
        span = Span(os.fsencode(source), 0, len(text), len(text))
        run_spec(map_spec((span,), partitions=reducers, task=index), run, env)
        source.unlink()
        runs.append(run)
    return tuple(runs)


def reduce(folder, runs, task=0, memory=64 * MIB, disk=None, **options):
    """Runs a reduce task; its result and what it wrote."""
    path = folder / f"part-{task}"
    result = run_spec(reduce_spec(task, memory, is_result=True, **options), path, runs=runs, disk=disk)
    written = path.read_bytes()
    path.unlink()
    assert result.bytes_out == len(written)
    assert result.check == xxhash.xxh3_64_hexdigest(written)
    assert result.records_out == written.count(b"\n")
    return result, written


def words_of(index):
    rng = random.Random(index)
    return b" ".join(b"w%d" % min(rng.randrange(1, 300), rng.randrange(1, 300)) for _ in range(200))


@pytest.mark.parametrize(("count", "passes"), [(1, 1), (3, 1), (4, 1), (5, 2), (8, 2), (16, 2), (17, 3), (65, 4)])
def test_more_runs_than_one_merge_takes_are_first_merged_into_fewer(tmp_path, count_lines, fan_in, count, passes):
    fan_in(4)
    texts = [words_of(index) for index in range(count)]
    runs = make_runs(tmp_path, texts)
    result, written = reduce(tmp_path, runs)
    assert written == count_lines(b" ".join(texts))
    assert result.passes == passes
    assert (result.merged_bytes > 0) == (passes > 1)
    assert sorted(os.listdir(os.fsencode(tmp_path))) == sorted(map(os.path.basename, runs))


def test_each_partition_is_merged_correctly_in_several_passes(tmp_path, count_lines, fan_in):
    fan_in(3)
    texts = [words_of(index) for index in range(28)]
    runs = make_runs(tmp_path, texts, reducers=2)
    both = b"".join(reduce(tmp_path, runs, task)[1] for task in range(2))
    assert b"".join(sorted(both.splitlines(keepends=True))) == count_lines(b" ".join(texts))


BLOCK_RECORDS = 8000


@functools.cache
def blocks_and_lines(count):
    rng = random.Random(1)
    total = Counter()
    blocks = []
    for _ in range(count):
        pairs = [(b"%05d" % key, 1 + key % 7) for key in sorted(rng.sample(range(20_000), BLOCK_RECORDS))]
        blocks.append(reference.encode_records(pairs))  # about 55 KiB
        total.update(dict(pairs))
    return blocks, reference.encode_lines(sorted(total.items()))


def spilled(folder, count):
    """A run file of so many runs, as a map task with little memory writes it; the sum of them."""
    path = os.fsencode(folder / "run-0")
    blocks, lines = blocks_and_lines(count)
    with RunWriter(path, 1, sync=False) as run:
        for block in blocks:
            run.segment(0, [block], lambda: BLOCK_RECORDS)
    return (path,), lines


@pytest.mark.sampled(3)
@pytest.mark.parametrize(("memory", "passes"), [(LEAST, 2), (5 * MIB, 1), (2048 * MIB, 1)])
def test_the_lines_are_the_same_whatever_the_memory(tmp_path, memory, passes):
    runs, expected = spilled(tmp_path, 40)
    result, written = reduce(tmp_path, runs, memory=memory)
    assert written == expected
    assert result.passes == passes


def test_a_task_reports_its_bytes_and_records(tmp_path):
    runs, expected = spilled(tmp_path, 3)
    with RunReader(runs[0]) as reader:
        segments = reader.segments(0)
        records = sum(len(decode(block)) for segment in segments for block in reader.blocks(segment))
    result, _ = reduce(tmp_path, runs)
    assert result.bytes_in == sum(segment.size for segment in segments)
    assert (result.records_in, result.records_out) == (records, expected.count(b"\n"))
    assert (result.passes, result.merged_bytes) == (1, 0)


def test_a_task_that_only_counts_keys_writes_no_file(tmp_path):
    runs, expected = spilled(tmp_path, 30)
    result = run_spec(reduce_spec(memory=LEAST, number=True), tmp_path / "part", runs=runs)
    assert (result.records_out, result.bytes_out, result.check) == (expected.count(b"\n"), 0, "")
    assert os.listdir(tmp_path) == ["run-0"]


def test_no_runs_give_an_empty_part(tmp_path):
    result, written = reduce(tmp_path, ())
    assert (written, result.records_in) == (b"", 0)


@pytest.mark.parametrize("least", [1, 2, 5, 1000, (1 << 63) - 1])
def test_a_minimum_counts_the_sum_over_all_runs(tmp_path, count_lines, least):
    texts = [words_of(index) for index in range(5)]
    _, written = reduce(tmp_path, make_runs(tmp_path, texts), least=least)
    assert written == count_lines(b" ".join(texts), min_count=least)


@pytest.mark.parametrize("top", [1, 2, 10, 100, 299, 300, 5000, (1 << 63) - 1])
@pytest.mark.parametrize("least", [1, 30])
def test_top_is_by_count_then_word(tmp_path, top, least):
    texts = [words_of(index) for index in range(20)]
    counts = Counter(b" ".join(texts).split())
    best = sorted(((-n, word) for word, n in counts.items() if n >= least))[:top]
    _, written = reduce(tmp_path, make_runs(tmp_path, texts), top=top, least=least)
    assert written == b"".join(b"%s\t%d\n" % (word, -n) for n, word in best)


def test_top_over_many_chunks_drops_keys_that_cannot_qualify(tmp_path, monkeypatch):
    monkeypatch.setattr(tasks, "TOP_BUFFER_BYTES", 64)
    texts = [b" ".join(b"%d" % i for i in range(5000)), b"4999 4999 0 0 77"]
    _, written = reduce(tmp_path, make_runs(tmp_path, texts), top=4)
    assert written == b"0\t3\n4999\t3\n77\t2\n1\t1\n"


def test_a_line_longer_than_every_buffer_is_written_whole(tmp_path):
    text = b"x" * 3_000_000 + b" a"
    runs = make_runs(tmp_path, [text, text])
    assert reduce(tmp_path, runs)[1] == b"a\t2\n" + b"x" * 3_000_000 + b"\t2\n"
    assert reduce(tmp_path, runs, top=1)[1] == b"a\t2\n"


def test_another_attempts_output_is_not_overwritten(tmp_path):
    (tmp_path / "part-0").write_bytes(b"theirs")
    with pytest.raises(OutputExistsError, match="file exists"):
        reduce(tmp_path, make_runs(tmp_path, [b"a"]))
    assert (tmp_path / "part-0").read_bytes() == b"theirs"


@pytest.mark.parametrize("count", [2, 6])
def test_a_damaged_run_is_named_and_nothing_is_left(tmp_path, fan_in, count):
    fan_in(4)
    runs = make_runs(tmp_path, [words_of(index) for index in range(count)])
    with open(runs[1], "r+b") as file:
        file.seek(60)
        file.write(b"\xff\xff")
    before = sorted(os.listdir(tmp_path))
    with pytest.raises(CorruptionError, match="run-1, byte 16: a block fails its checksum"):
        reduce(tmp_path, runs)
    assert sorted(os.listdir(tmp_path)) == before


def test_a_run_that_is_gone_is_an_input_error(tmp_path):
    runs = make_runs(tmp_path, [b"a", b"b"])
    os.unlink(runs[1])
    with pytest.raises(InputError, match="run-1: no such file"):
        reduce(tmp_path, runs)
    assert os.listdir(tmp_path) == ["run-0"]


@pytest.mark.parametrize("limit", [0, 50_000])
def test_an_exceeded_disk_budget_is_reported_and_released(tmp_path, limit):
    runs, _ = spilled(tmp_path, 40)
    counter = os.fsencode(tmp_path / "counter")
    budget = DiskBudget.create(counter, limit)
    with pytest.raises(BudgetError, match=f"temporary files would take more than {limit:,} bytes"):
        reduce(tmp_path, runs, memory=LEAST, disk=budget)
    assert (budget.held, sorted(os.listdir(tmp_path))) == (0, ["counter", "run-0"])


def test_intermediate_files_are_counted_and_given_back(tmp_path):
    runs, _ = spilled(tmp_path, 40)
    counter = os.fsencode(tmp_path / "counter")
    budget = DiskBudget.create(counter, None)
    result, _ = reduce(tmp_path, runs, memory=LEAST, disk=budget)
    assert result.passes == 2
    assert budget.peak >= result.merged_bytes > 0
    assert budget.held == 0


def test_records_too_large_for_the_memory_are_reported_and_leave_no_files(tmp_path):
    runs = make_runs(tmp_path, [b"a " + b"x" * 700_000, b"b"])
    with pytest.raises(BudgetError, match=r"not enough memory to merge: .*run-0 and other sorted runs"):
        reduce(tmp_path, runs, memory=LEAST)
    assert sorted(os.listdir(tmp_path)) == ["run-0", "run-1"]


def test_the_progress_callback_can_stop_the_task(tmp_path):
    class Stop(MrcoreError):
        pass

    def stop(count):
        raise Stop

    runs, _ = spilled(tmp_path, 30)
    with pytest.raises(Stop):
        run_spec(reduce_spec(memory=LEAST), tmp_path / "part", TaskEnv(stop), runs=runs)
    assert os.listdir(tmp_path) == ["run-0"]


@pytest.mark.parametrize("count", [2, 6])
def test_a_full_disk_in_a_merge_is_reported_and_leaves_no_files(tmp_path, small_disk, fan_in, count):
    fan_in(4)
    rng = random.Random(1)
    texts = [b" ".join(b"%x" % rng.getrandbits(64) for _ in range(400_000 // count)) for _ in range(count)]
    runs = make_runs(tmp_path, texts)
    with pytest.raises(DiskFullError):
        reduce(small_disk, runs)
    assert os.listdir(small_disk) == []


@pytest.mark.parametrize("top", [1, 6, 6549, 6550, 6551, 7000])
def test_top_is_exact_wherever_a_chunk_of_lines_ends(tmp_path, top):
    # Rare words first, so that the kept ones are many and equal when the frequent ones come.
    counts = {b"w%06d" % i: 1 for i in range(6549)} | {b"w006549": 100} | {b"x%06d" % i: 5 for i in range(100)}
    (tmp_path / "text").write_bytes(b" ".join(word for word, count in counts.items() for _ in range(count)))
    size = (tmp_path / "text").stat().st_size
    span = Span(os.fsencode(tmp_path / "text"), 0, size, size)
    run = os.fsencode(tmp_path / "run")
    run_spec(map_spec((span,)), run)
    run_spec(reduce_spec(memory=LEAST, top=top), tmp_path / "part", runs=(run,))
    wanted = sorted(counts.items(), key=lambda pair: (-pair[1], pair[0]))[:top]
    assert (tmp_path / "part").read_bytes() == b"".join(b"%s\t%d\n" % pair for pair in wanted)

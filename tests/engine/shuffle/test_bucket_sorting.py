"""Map and reduce tasks of the distribution shuffle within a small budget, also with splitters that divide nothing."""

import os
import random
from collections import Counter

import pytest
from task_specs import LINES, WORDS, run_spec

from mrcore.cli.tools.inspect import run_lines
from mrcore.engine.shuffle import bucket_sorting
from mrcore.engine.spec import (
    Buckets,
    CountKeys,
    PartWrite,
    RunSource,
    ShuffleWrite,
    SortLines,
    Span,
    TaskSpec,
    TextSource,
)
from mrcore.errors import BudgetError
from mrcore.formats.text.sort_options import line_order
from mrcore.storage.intermediate.budget import DiskBudget

MIB = 1 << 20
GOOD = tuple([b"%02x" % at for at in range(4, 256, 4)])
LATE = (b"2", b"4", b"z")  # the third bucket has most keys
MISLEADING = (b"x", b"y", b"z")
CASES = {  # splitters, map tasks, whether the reduce task has to merge
    "good sample": (GOOD, 3, False),
    "one large bucket": (LATE, 3, True),
    "misleading sample": (MISLEADING, 3, True),
    "many runs": (GOOD, 20, True),
}


@pytest.fixture(autouse=True)
def few_runs(monkeypatch):
    monkeypatch.setattr(bucket_sorting, "RUNS_MAX", 12)


def shuffled(tmp_path, text, operator, splitters, maps, memory=4 * MIB, top=None, disk=None):
    """Returns the output of the only reduce task, and its result."""
    path = os.fsencode(tmp_path / "in")
    step = -(-len(text) // maps)
    (tmp_path / "in").write_bytes(text)
    target = ShuffleWrite(1, buckets=Buckets(1, splitters, (), (), MIB))
    runs = []
    for task, at in enumerate(range(0, len(text), step)):
        span = Span(path, at, min(len(text), at + step), len(text), raw=True)
        source = TextSource((span,), LINES if isinstance(operator, SortLines) else WORDS)
        result = run_spec(TaskSpec(task, source, (operator,), target, memory, False), tmp_path / f"run-{task}")
        assert result.memory <= memory
        runs.append(result.output)
    spec = TaskSpec(0, RunSource(is_unsorted=True), (operator,), PartWrite(top=top, is_result=True), memory, False)
    result = run_spec(spec, tmp_path / "out", runs=tuple(runs), disk=disk)
    assert result.memory <= memory
    assert len(os.listdir(tmp_path)) == len(runs) + 2, "no temporary file is left"
    return (tmp_path / "out").read_bytes(), result


@pytest.fixture(scope="module")
def keys():
    draw = random.Random(5)
    return [b"%05x" % draw.getrandbits(20) if at % 9 else b"7777" for at in range(150_000)]


@pytest.mark.parametrize("case", CASES)
def test_a_bucket_shuffle_gives_sorted_counts(tmp_path, keys, case):
    splitters, maps, is_merged = CASES[case]
    text, result = shuffled(tmp_path, b" ".join(keys), CountKeys(2), splitters, maps)
    expected = [b"%s\t%d\n" % pair for pair in sorted(Counter(keys).items()) if pair[1] >= 2]
    assert (text, result.records_out, result.passes > 1) == (b"".join(expected), len(expected), is_merged)


def test_a_merged_bucket_gives_the_correct_top_counts(tmp_path, keys):
    text, _ = shuffled(tmp_path, b" ".join(keys), CountKeys(), LATE, 3, top=50)
    best = sorted(Counter(keys).items(), key=lambda pair: (-pair[1], pair[0]))[:50]
    assert text == b"".join(b"%s\t%d\n" % pair for pair in best)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("unique", [False, True], ids=["stable", "unique"])
@pytest.mark.parametrize("case", CASES)
def test_lines_with_equal_keys_keep_their_order(tmp_path, keys, case, unique):
    splitters, maps, is_merged = CASES[case]
    pairs = [(key, b"%d" % (at * 7919 % 1000)) for at, key in enumerate(keys)]
    operator = SortLines(line_order(["1,1"], stable=True, unique=unique))
    text, result = shuffled(tmp_path, b"\n".join(map(b" ".join, pairs)), operator, splitters, maps)
    expected = sorted(dict(reversed(pairs)).items() if unique else pairs, key=lambda pair: pair[0])
    assert text == b"".join(b"%s %s\n" % pair for pair in expected)
    assert (result.records_in, result.records_out, result.passes > 1) == (len(pairs), len(expected), is_merged)


@pytest.mark.parametrize("operator", [CountKeys(), SortLines(line_order())], ids=["counts", "lines"])
def test_keys_as_long_as_the_budget_allows_are_sorted(tmp_path, operator):
    lines = [letter * size for letter in (b"c", b"a", b"b") for size in (1_500_000, 3, 5000, 1_400_000)]
    text, _ = shuffled(tmp_path, b"\n".join(lines), operator, (b"b",), 4, 8 * MIB)
    assert text == b"".join(line + (b"\t1\n" if operator == CountKeys() else b"\n") for line in sorted(lines))


def test_a_longer_line_is_refused_with_its_place(tmp_path):
    with pytest.raises(BudgetError, match=r"a line of 2,000,000 bytes .*: .*in, byte 2: .* raise --memory"):
        shuffled(tmp_path, b"a\n" + b"x" * 2_000_000 + b"\nb\n", SortLines(line_order()), (), 1)


def test_records_are_not_cut_by_splits(tmp_path):
    records = [random.Random(at).randbytes(7) for at in range(100)]
    text, _ = shuffled(tmp_path, b"".join(records), SortLines(line_order(record_size=7)), GOOD, 9)
    assert text == b"".join(sorted(records))


def test_temporary_runs_count_against_the_disk_budget_and_are_given_back(tmp_path, tmp_path_factory, keys):
    disk = DiskBudget.create(os.fsencode(tmp_path_factory.mktemp("budget") / "counter"), 100 * MIB)
    shuffled(tmp_path, b" ".join(keys), CountKeys(), MISLEADING, 3, disk=disk)
    assert disk.peak > 0 and disk.held == 0
    disk.close()


@pytest.mark.parametrize(("operator", "record"), [(CountKeys(), "  b\t2"), (SortLines(line_order()), "  b\t")])
def test_inspect_shows_unsorted_runs(tmp_path, operator, record):
    shuffled(tmp_path, b"b\na\nb\n", operator, (), 1)
    lines = list(run_lines(os.fsencode(tmp_path / "run-0"), blocks=False, records=-1))
    assert lines[0].startswith("run file, version 4, kind unsorted") and record in lines

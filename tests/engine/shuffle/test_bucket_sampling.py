"""Splitters from a sample: balanced on skewed input, and a function of the input alone."""

import bisect
import gzip
import os
import random
from collections import Counter

import pytest
from xxhash import xxh3_64_hexdigest

from mrcore.engine.shuffle import bucket_sampling
from mrcore.engine.shuffle.bucket_sampling import Layout, buckets_of_lines, buckets_of_words
from mrcore.engine.spec import KeyExtraction
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.text.sort_options import line_order
from mrcore.runtime.identity import TEXT_REVISION

COUNT = 40_000
TASKS = 4
SHAPES = {
    "random": lambda draw, at: b"%x" % draw.getrandbits(120),
    "sorted": lambda draw, at: b"%030d" % at,
    "half equal": lambda draw, at: b"8" * 30 if draw.random() < 0.5 else b"%x" % draw.getrandbits(120),
    "all equal": lambda draw, at: b"e" * 30,
    "long prefix": lambda draw, at: b"p" * 200 + b"%x" % draw.getrandbits(40),
    "long lines": lambda draw, at: b"%x" % draw.getrandbits(40) * 2000 if at < 150 else None,
}


@pytest.fixture(autouse=True)
def small_buckets(monkeypatch):
    monkeypatch.setattr(bucket_sampling, "BUCKET_BYTES", 8 << 10)
    monkeypatch.setattr(bucket_sampling, "PLACE_EVERY", 8 << 10)


def made(tmp_path, shape):
    draw = random.Random(3)
    lines = [line for at in range(COUNT) if (line := SHAPES[shape](draw, at))]
    (tmp_path / "in").write_bytes(b"\n".join(lines) + b"\n")
    return lines, find_inputs([os.fsencode(tmp_path / "in")])


def largest_share(buckets, lines):
    """Returns the share of the lines in the largest partition, times the number of partitions."""
    splitters = list(zip(buckets.splitters, buckets.positions or [(0, 0)] * len(buckets.splitters), strict=True))
    sizes = Counter()
    offset = 0
    for line in lines:
        sizes[bisect.bisect_right(buckets.cuts, bisect.bisect_right(splitters, (line, (0, offset))))] += 1
        offset += len(line) + 1
    return max(sizes.values()) / len(lines) * TASKS


@pytest.mark.parametrize("shape", SHAPES)
def test_the_tasks_of_a_sort_get_similar_shares(tmp_path, shape):
    lines, inputs = made(tmp_path, shape)
    buckets = buckets_of_lines(inputs, line_order(), Layout(1, False, TASKS))
    assert buckets.partitions == TASKS
    assert largest_share(buckets, lines) < 1.35


def test_equal_keys_of_a_unique_sort_stay_together(tmp_path):
    _, inputs = made(tmp_path, "half equal")
    assert buckets_of_lines(inputs, line_order(unique=True), Layout(1, False, TASKS)).positions == ()


def test_the_boundaries_of_parts_do_not_depend_on_the_tasks(tmp_path):
    _, inputs = made(tmp_path, "half equal")
    one, many = [buckets_of_lines(inputs, line_order(), Layout(3, False, tasks)) for tasks in (1, 5)]
    assert (one.splitters, one.positions, one.cuts) == (many.splitters, many.positions, many.cuts[4::5])


@pytest.mark.parametrize("text", [b"", b"a", b"b\na\n"])
def test_a_tiny_input_has_all_parts(tmp_path, text):
    (tmp_path / "in").write_bytes(text)
    inputs = find_inputs([os.fsencode(tmp_path / "in")])
    assert buckets_of_lines(inputs, line_order(), Layout(7, False, 2)).partitions == 7
    assert buckets_of_words(inputs, KeyExtraction(), Layout(7, True, 2)).partitions == 7


def test_small_compressed_files_are_sampled_by_their_text(tmp_path):
    lines, _ = made(tmp_path, "random")
    (tmp_path / "packed").mkdir()
    for at in range(0, COUNT, 1000):
        (tmp_path / "packed" / str(at)).write_bytes(gzip.compress(b"\n".join(lines[at : at + 1000]), 1))
    inputs = find_inputs([os.fsencode(tmp_path / "packed")])
    assert largest_share(buckets_of_words(inputs, KeyExtraction(), Layout(1, False, TASKS)), lines) < 1.35


def test_splitters_stay_small_enough_for_a_spec(tmp_path, monkeypatch):
    monkeypatch.setattr(bucket_sampling, "SPLITTERS_BYTES", 10_000)
    buckets = buckets_of_lines(made(tmp_path, "long prefix")[1], line_order(), Layout(1, False, TASKS))
    assert 4000 < sum(map(len, buckets.splitters)) <= 10_000


def test_another_sample_needs_another_revision(tmp_path, monkeypatch):
    """A resumed job reuses run files, whose buckets must be those of the tasks that it still has to run."""
    monkeypatch.undo()
    _, inputs = made(tmp_path, "long prefix")
    words = buckets_of_words(inputs, KeyExtraction(), Layout(2, True, 3))
    lines = buckets_of_lines(inputs, line_order(["1.190"]), Layout(2, False, 3))
    assert (TEXT_REVISION, xxh3_64_hexdigest(repr((words, lines)).encode())) == (0, "0649740682ac2fb1")

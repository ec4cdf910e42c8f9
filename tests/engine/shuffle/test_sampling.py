"""Splitters decide how even the partitions are, never what the output is."""

import gzip
import os

import pytest
from each import some
from xxhash import xxh3_64_hexdigest

from mrcore.engine.shuffle.sampling import plan_splitters
from mrcore.engine.spec import KeyExtraction
from mrcore.formats.discovery.inputs import Input, find_inputs
from mrcore.runtime.identity import TEXT_REVISION


@pytest.fixture
def inputs(tmp_path, text):
    for index in range(3):
        (tmp_path / f"in-{index}").write_bytes(text[index * 100_000 : (index + 1) * 100_000])
    return find_inputs([os.fsencode(tmp_path)])


@pytest.mark.parametrize("partitions", [2, 3, 16, 64, 10_000])
def test_splitters_ascend_and_are_fewer_than_the_partitions(inputs, text, partitions):
    splitters = plan_splitters(inputs, partitions, KeyExtraction())
    assert 0 < len(splitters) < partitions
    assert list(splitters) == sorted(set(splitters))
    assert all(splitter in text and not splitter.split()[1:] for splitter in splitters), "words, or pieces of words"


def test_splitters_divide_distinct_words_about_evenly(inputs, text):
    cuts = plan_splitters(inputs, 4, KeyExtraction())
    words = set(text.split())
    borders = zip((b"", *cuts), (*cuts, b"\xff" * 99), strict=True)
    shares = [sum(low <= word < high for word in words) for low, high in borders]
    assert max(shares) < 3 * len(words) / 4


def test_splitters_are_deterministic(inputs):
    assert len({plan_splitters(inputs, 8, KeyExtraction("ascii", True)) for _ in range(3)}) == 1


def test_splitters_are_case_folded_like_the_keys(tmp_path):
    (tmp_path / "in").write_bytes(b"ALPHA Beta gamma DELTA " * 1000)
    splitters = plan_splitters(find_inputs([os.fsencode(tmp_path)]), 4, KeyExtraction(lower=True))
    assert splitters
    assert all(splitter == splitter.lower() for splitter in splitters)


@pytest.mark.parametrize("content", [b"", b" " * 1000])
def test_text_without_words_has_one_partition(tmp_path, content):
    (tmp_path / "in").write_bytes(content)
    assert plan_splitters(find_inputs([os.fsencode(tmp_path)]), 4, KeyExtraction()) == ()


@pytest.mark.parametrize("content", [b"x", b"x" * 100_000, b"x y"])
def test_text_of_few_words_has_few_partitions(tmp_path, content):
    (tmp_path / "in").write_bytes(content)
    assert len(plan_splitters(find_inputs([os.fsencode(tmp_path)]), 1000, KeyExtraction())) <= 2


@pytest.mark.parametrize(
    "keys",
    some(
        [
            KeyExtraction("unicode", True),
            KeyExtraction("regex:[a-f]+"),
            KeyExtraction("whitespace", n_max=3),
            KeyExtraction("unicode", n_min=2, n_max=2),
            KeyExtraction("lines"),
            KeyExtraction("ascii", True, 2, 3, True),
            KeyExtraction("regex:.", n_max=8, cross_lines=True),
        ],
        0,
        1,
        2,
        3,
        4,
        5,
        rest="slow",
    ),
    ids=str,
)
def test_every_kind_of_key_is_sampled(inputs, keys):
    splitters = plan_splitters(inputs, 16, keys)
    assert 0 < len(splitters) < 16
    assert list(splitters) == sorted(set(splitters))
    assert not any(b"\n" in splitter for splitter in splitters)


def test_streams_are_not_looked_at():
    assert plan_splitters([Input(b"/dev/zero", None)], 4, KeyExtraction()) == ()


def test_small_compressed_files_give_keys_of_their_text(tmp_path):
    words = [b"word%03d" % number for number in range(400)]
    (tmp_path / "in").write_bytes(gzip.compress(b" ".join(words)))  # the planner does not look at a small file
    splitters = plan_splitters(find_inputs([os.fsencode(tmp_path)]), 4, KeyExtraction())
    assert splitters == (b"word100", b"word200", b"word300")


def test_another_sample_needs_another_revision(tmp_path):
    """A resumed index reuses run files, whose partitions must be those of the tasks that it still has to run."""
    for index, count in enumerate((70_000, 0, 11, 30_000)):
        (tmp_path / f"in-{index}").write_bytes(b" ".join([b"%d" % (at * 7919 % 100_003) for at in range(count)]))
    splitters = plan_splitters(find_inputs([os.fsencode(tmp_path)]), 16, KeyExtraction())
    assert (TEXT_REVISION, xxh3_64_hexdigest(b" ".join(splitters))) == (0, "b923df65c7cc60f3")

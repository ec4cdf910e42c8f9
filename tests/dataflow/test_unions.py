"""Datasets of several branches: unions, loops over them, and what is kept between."""

import contextlib
import math
import os
import signal
import sys
import time

import cloudpickle
import pytest
from each import each

import mrcore as mr
from mrcore.runtime.stages import merged_parts

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()
BOTH = pytest.mark.parametrize("executor", [HERE, mr.Local(2)], ids=["inline", "workers"])


@pytest.fixture
def words(tmp_path):
    (tmp_path / "in").write_bytes(b"to be or\nnot to be\n")
    return mr.read_text(tmp_path / "in").words()


@pytest.fixture
def calls(tmp_path):
    """A file to which functions write what they were called with."""
    (tmp_path / "calls").touch()
    return tmp_path / "calls"


def noting(path, function):
    def noted(element):
        with open(path, "a") as file:
            file.write(f"{element}\n")
        return function(element)

    return noted


# ---- unions -----------------------------------------------------------------------------------------


@pytest.mark.sampled(2)
@BOTH
def test_a_union_has_the_elements_of_its_branches_one_after_the_other(words, executor, tmp_path):
    items = mr.from_items([b"be", b"it", b"so"])
    both = words.union(items, words.distinct())
    wanted = [b"to", b"be", b"or", b"not", b"to", b"be", b"be", b"it", b"so", b"be", b"not", b"or", b"to"]
    assert both.collect(executor) == wanted
    assert both.size(executor) == 13 and both.take(8, executor) == wanted[:8]
    assert both.count().top(2).collect(executor) == [(b"be", 4), (b"to", 3)]
    assert list(both.write_text(tmp_path / "out", executor=executor).read()) == wanted
    assert words.count().union(words.map(len).count()).collect(executor)[3:] == [(b"to", 2), (2, 5), (3, 1)]


@each(
    ("step", "said"),
    [
        (lambda words: words.union([b"be"]), r"union\(\) needs a dataset, .* got"),
        (lambda words: words.union(words.distinct(approx=True)), r"call size\(\)"),
        (lambda words: words.iterate(lambda it: None, 2), "must return a dataset, got NoneType"),
        (lambda words: words.iterate(lambda it: it, -1), "rounds must be .* got -1"),
    ],
)
def test_a_step_with_invalid_arguments_is_refused(words, step, said):
    with pytest.raises(mr.UsageError, match=said):
        step(words)


# ---- loops ------------------------------------------------------------------------------------------


def ranked(links, rounds):
    """Ranks of pages, whose links stand beside them in each round."""

    def receive(group):
        page = group[0]
        told = list(group[1])
        targets = [value for value in told if isinstance(value, str)]
        rank = 0.15 + 0.85 * math.fsum(value for value in told if isinstance(value, float))
        return page, (rank, targets)

    def send(node):
        page, (rank, targets) = node
        return [(page, 0.0), *((target, rank / len(targets)) for target in targets)]

    ranks = links.map(lambda link: (link[0], 1.0)).distinct()
    return ranks.iterate(lambda it: links.union(it).group_by_key().map(receive).flat_map(send), rounds)


@BOTH
def test_a_loop_invariant_dataset_is_computed_once(calls, executor):
    web = [(f"p{n % 7}", f"p{n * n % 11}") for n in range(40)]
    links = mr.from_items(web).map(noting(calls, tuple))
    found = ranked(links, 4).reduce_by_key(mr.Sum()).collect(executor)
    assert len(calls.read_text().splitlines()) == len(web)
    assert found == ranked(mr.from_items(web), 4).reduce_by_key(mr.Sum()).collect(HERE)
    one = ranked(mr.from_items(web), 1).collect(HERE)
    other = ranked(mr.from_items(web), 2).collect(HERE)
    assert one != other and len(found) == len({page for link in web for page in link})
    assert links.iterate(lambda it: it.map(len), 0) == links


def values_of(dataset):
    return dataset.group_by_key().map(lambda group: (group[0], repr(list(group[1]))))


@BOTH
def test_only_identical_branches_share_a_shuffle(executor):
    ints = mr.from_items([("a", 1)])
    floats = mr.from_items([("a", 1.0)])
    more = mr.from_items([("a", 2), ("b", 0)])
    others = mr.from_items([("c", 3)])
    both = values_of(ints.union(more)).union(values_of(floats.union(others)), values_of(ints.union(others)))
    assert both.explain().count("shuffled for other stages") == 1
    wanted = [("a", "[1, 2]"), ("b", "[0]"), ("a", "[1.0]"), ("c", "[3]"), ("a", "[1]"), ("c", "[3]")]
    assert both.collect(executor) == wanted
    with pytest.raises(mr.UserCodeError, match="keys of two types: str in an earlier stage, int in map task 0"):
        values_of(ints.union(more)).union(values_of(ints.union(mr.from_items([(1, 1)])))).collect(executor)


@BOTH
def test_an_order_in_the_middle_is_that_of_keys_however_many_parts(executor, monkeypatch):
    monkeypatch.setattr(merged_parts, "SLICE_BYTES", 2000)
    pairs = mr.from_items([(n * 7919 % 1009, "x" * 20) for n in range(1009)])
    ordered = pairs.partition_by(5).group_by_key().map(lambda group: (group[0], len(list(group[1]))))
    assert ordered.union(ordered).collect(executor) == [(n, 1) for n in range(1009)] * 2


# ---- what is kept -----------------------------------------------------------------------------------


def test_a_resumed_job_does_not_recompute_a_checkpoint(calls, tmp_path):
    first = tmp_path / "first"
    caller = os.getpid()
    first.touch()

    def last(pair):
        with contextlib.suppress(FileNotFoundError):
            first.unlink()
            os.kill(caller, signal.SIGINT)
            time.sleep(60)  # until this process is killed
        return pair

    made = mr.from_items(range(50)).map(noting(calls, lambda n: (n % 5, n))).checkpoint()
    chain = made.reduce_by_key(mr.Sum()).map(last)
    with pytest.raises(KeyboardInterrupt):
        chain.write_tsv(tmp_path / "out", executor=mr.Local(2), resume=True)
    before = len(calls.read_text().splitlines())
    result = chain.write_tsv(tmp_path / "out", executor=mr.Local(2), resume=True)
    assert list(result.read()) == [(n, sum(range(n, 50, 5))) for n in range(5)]
    assert before == len(calls.read_text().splitlines()) == 50


def test_the_explanation_of_a_loop_grows_with_its_rounds():
    """Each round reads the one before twice."""
    lengths = [
        len(mr.from_items([1]).iterate(lambda seen: seen.union(seen.map(str)).distinct(), rounds).explain())
        for rounds in (10, 20)
    ]
    assert lengths[1] < 3 * lengths[0] < 30_000

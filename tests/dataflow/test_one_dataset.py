"""One dataset: native steps and Python functions in any order, each chain the same in both tiers."""

from __future__ import annotations

import json
import operator
import os
import struct
import tempfile
from pathlib import Path

import pytest
from each import each, some
from hypothesis import given
from plan_reference import interpret
from plan_strategies import plans, texts

import mrcore as mr
from mrcore.dataflow.executors import options_of
from mrcore.plan import nodes
from mrcore.plan.physical.lower import lower
from mrcore.plan.rewrite import rewrite
from mrcore.plan.rewrite.caches import use_caches
from mrcore.runtime.driver import run_ends
from mrcore.runtime.sinks.places import sink_at

HERE = mr.Inline()
TEXT = "to be or\nnot to be\nbe é a\\b\n"


@pytest.fixture
def source(tmp_path):
    (tmp_path / "in").write_text(TEXT)
    return tmp_path / "in"


@pytest.fixture
def words(source):
    return mr.read_text(source).words()


# ---- steps in any order ---------------------------------------------------------------------------


def is_short(pair):
    return len(pair[0]) == 2


def test_functions_can_follow_counts_and_words_can_follow_functions(source, words):
    turned = words.count().filter(is_short).map(lambda pair: (pair[1], pair[0]))
    assert turned.reduce_by_key(max).collect(HERE) == [(1, b"\xc3\xa9"), (2, b"to"), (3, b"be")]
    upper = mr.read_text(source).map(bytes.upper)
    assert upper.words().count().top(2).collect(HERE) == [(b"BE", 3), (b"TO", 2)]
    assert upper.ngrams(2).top(1).collect(HERE) == [(b"TO BE", 2)]
    assert upper.filter(lambda line: b"B" not in line).lines().collect(HERE) == []
    assert words.distinct().map(len).distinct().collect(HERE) == [2, 3]


@pytest.mark.parametrize("executor", some([HERE, mr.Local(2)], 0, rest="slow"), ids=["inline", "workers"])
def test_top_ranks_numeric_pairs_or_counts_other_elements(words, executor):
    assert words.top(2).collect(executor) == words.count().top(2).collect(executor) == [(b"be", 3), (b"to", 2)]
    assert words.count().filter(lambda pair: pair[1] < 3).top(1).collect(executor) == [(b"to", 2)]
    assert words.map(len).top(1).collect(executor) == [(2, 7)]
    lengths = words.key_by(len).map(lambda pair: (pair[0], 1.5)).reduce_by_key(mr.Sum())
    assert lengths.top(1).collect(executor) == lengths.partition_by(3).top(1).collect(executor) == [(2, 10.5)]
    with pytest.raises(mr.UserCodeError, match=r"top\(\) ranks by numbers, but 2 has a bytes"):
        words.key_by(len).reduce_by_key(mr.First()).top(1).collect(executor)


def test_steps_can_follow_an_index(words, source):
    files = words.index(counts=True).filter(lambda pair: pair[1][0][1] > 1)
    assert files.collect(HERE) == [(b"be", [(os.fsencode(source), 3)]), (b"to", [(os.fsencode(source), 2)])]
    with pytest.raises(mr.UsageError, match=r"index\(\) must directly follow read_text"):
        words.map(len).index()


def test_size_is_an_int_of_any_dataset(words, source):
    chains = {
        words: 9,
        mr.read_text(source): 3,
        words.count(): 6,
        words.count(min_count=2): 2,
        words.distinct(): 6,
        words.top(4): 4,
        words.map(len): 9,
        words.map(len).distinct(): 2,
        mr.from_items([]): 0,
        words.index(): 6,
        mr.from_items([1, 1]): 2,
        words.distinct(approx=True): 6,
        words.map(len).distinct(approx=True): 2,
    }
    assert {chain: chain.size(HERE) for chain in chains} == chains


# ---- str and bytes --------------------------------------------------------------------------------


@pytest.mark.parametrize("encoding", ["utf-8", "ascii", "latin-1"])
def test_elements_of_a_text_with_an_encoding_are_str(source, tmp_path, encoding):
    source.write_text("b a b\n" if encoding == "ascii" else "b é b\n", encoding=encoding)
    other = "a" if encoding == "ascii" else "é"
    words = mr.read_text(source, encoding=encoding).words()
    assert words.collect(HERE) == ["b", other, "b"]
    assert words.count().collect(HERE) == sorted([("b", 2), (other, 1)])
    assert words.distinct().collect(HERE) == sorted(["b", other])
    written = words.count().write_tsv(tmp_path / "out", executor=HERE)
    assert dict(written.read()) == {"b": 2, other: 1}
    assert f"{other}\t1\n" in (tmp_path / "out" / "part-00000").read_text(encoding="utf-8")


def test_native_counts_of_text_that_is_not_of_its_encoding_name_the_place(source, tmp_path):
    source.write_bytes(b"fine\nb\xe9 be\n")
    with pytest.raises(mr.BadRecordError, match="byte 6: give another encoding"):
        mr.read_text(source, encoding="utf-8").words().count().collect(HERE)
    written = mr.read_text(source, encoding="utf-8").words().count().write_tsv(tmp_path / "out", executor=HERE)
    with pytest.raises(mr.BadRecordError, match=r"part-00000: not utf-8: "):
        list(written.read())


# ---- what is written ------------------------------------------------------------------------------


def test_every_dataset_can_be_written_and_read_back(words, tmp_path):
    chains = [words.count(), words.top(2), words.index(), words.count().filter(is_short), words.map(len).count()]
    for number, chain in enumerate(chains):
        result = chain.write_tsv(tmp_path / f"pairs-{number}", executor=HERE)
        assert list(result.read()) == chain.collect(HERE)
    for number, chain in enumerate([words, words.distinct(), words.distinct().map(len)]):
        result = chain.write_text(tmp_path / f"text-{number}", executor=HERE)
        assert list(result.read()) == chain.collect(HERE)


def test_only_escapes_tell_the_tiers_apart_in_files(words, tmp_path):
    native = words.count().write_tsv(tmp_path / "native", single=True, executor=HERE)
    python = words.count().filter(bool).write_tsv(tmp_path / "python", single=True, executor=HERE)
    assert list(native.read()) == list(python.read())
    assert (tmp_path / "native").read_bytes().replace(b"\\", b"\\\\") == (tmp_path / "python").read_bytes()


# ---- no tuple, no surprises -----------------------------------------------------------------------


@pytest.mark.parametrize("wrong", [len, iter, list, lambda it: 1 in it, lambda it: operator.add(it, it), next])
def test_a_dataset_is_no_collection(words, wrong):
    with pytest.raises(TypeError):
        wrong(words)


def test_the_repr_of_a_dataset_is_one_line(words):
    assert repr(words.count(min_count=2).top(3)).endswith("in').words().count(min_count=2).top(3)>")
    long = mr.from_items([1])
    for _ in range(5000):
        long = long.map(abs)
    assert len(repr(long)) < 300
    assert long == long and len({long, long.map(abs)}) == 2


def test_a_job_is_named_after_its_steps(words, tmp_path):
    words.count().filter(is_short).write_tsv(tmp_path / "out", executor=HERE)
    with open(tmp_path / "out" / "_manifest.json") as file:
        assert json.load(file)["job"]["name"] == "read_text.words.count.filter"


def test_resume_recognizes_a_completed_chain(words, tmp_path):
    for chain in (words.count(), words.count().filter(is_short), words.index()):
        runs = [chain.write_tsv(tmp_path / "out", executor=HERE, resume=bool(n), overwrite=not n) for n in (0, 1)]
        assert [result.was_complete for result in runs] == [False, True]
        assert list(runs[1].read()) == list(runs[0].read()) == chain.collect(HERE)
        with pytest.raises(mr.OutputExistsError, match="cannot resume"):
            chain.filter(bool).write_tsv(tmp_path / "out", executor=HERE, resume=True)


@each(
    ("step", "said"),
    [
        (lambda words: words.reduce_by_key(mr.Sum()), r"reduce_by_key\(\) needs .* pairs, got bytes"),
        (lambda words: words.group_by_key(), r"group_by_key\(\) needs .* pairs, got bytes"),
        (lambda words: words.distinct().write_tsv("out"), r"write_tsv\(\) needs .* pairs, got bytes"),
        (lambda words: words.count().words(), r"words\(\) needs text, got pairs"),
        (lambda words: words.distinct(approx=True).map(len), r"call size\(\)"),
    ],
)
def test_an_invalid_step_is_refused_at_the_call(words, step, said):
    with pytest.raises(mr.UsageError, match=said):
        step(words)


def test_distinct_elements_are_counted_like_all_others(words):
    distinct = words.distinct()
    assert distinct.count().collect(HERE) == [(word, 1) for word in distinct.collect(HERE)]
    assert distinct.size(HERE) == 6


def test_explain_names_the_tier_and_why(words):
    assert "stage 0    native" in words.count().explain(HERE)
    shown = words.count().filter(is_short).explain(HERE)
    assert "stage 1    python: filter() calls a Python function" in shown
    assert "└ filter(is_short)\n  └ count()\n    └ words()" in shown


def test_explain_says_for_what_a_resumed_job_compares_files(words):
    packing = struct.Struct("<q")
    shown = words.map(lambda word: packing.pack(len(word))).explain(HERE)
    assert "reruns after any edit of your files: a Struct cannot be fingerprinted" in shown
    assert "resume" not in words.map(len).filter(is_short).explain(HERE)


def test_a_writing_sink_explains_its_own_plan(tmp_path):
    (tmp_path / "a.csv").write_text("a\n2\n1\n")
    rows = mr.read_csv(tmp_path / "a.csv").sort_by("a")
    shown = rows.write_csv(tmp_path / "b", run=False).explain(HERE)
    assert shown.startswith("write_csv()\n└ sort_by(a)")
    assert "stage 0    native" in shown and "[python]" not in shown
    assert "stage 1    python: its elements are Python objects" in rows.explain(HERE)
    assert not (tmp_path / "b").exists()


def test_explain_names_what_native_code_cannot_do(tmp_path):
    (tmp_path / "a.jsonl").write_text('{"a": {"x": 1}, "b": "y"}\n')
    rows = mr.read_jsonl(tmp_path / "a.jsonl", nulls=["NA"])  # which only Python finds inside objects
    plain = mr.read_jsonl(tmp_path / "a.jsonl", schema={"b": str})
    found = plain.where(mr.col("b").extract("(y)(?!z)").is_null())
    for written, reason in ((rows, "column 'a' is of type json"), (found, "only Python computes ")):
        assert f"stage 0    python: {reason}" in written.write_jsonl(tmp_path / "c", run=False).explain(HERE)
        assert "stage 0    python: its elements are Python objects" in written.explain(HERE)


# ---- both tiers, and the oracle -------------------------------------------------------------------


def run(plan, *, native):
    """What an end gives, by the driver; of several ends a list."""
    ends = plan.inputs if isinstance(plan, nodes.Ends) else (plan,)
    places = [f"written-{number}" if isinstance(end, nodes.Write) else None for number, end in enumerate(ends)]
    sinks = [place and sink_at(place, single=True, overwrite=True, resume=False) for place in places]
    results = run_ends(lower(rewrite(use_caches(plan)), native=native), options_of(HERE), sinks)
    found = [_given(end, result) for end, result in zip(ends, results, strict=True)]
    return found if len(found) > 1 else found[0]


def _given(end, result):
    if isinstance(end, nodes.Size):
        return result.number
    return result.elements if isinstance(end, nodes.Collect) else Path(*result.outputs).read_bytes()


@pytest.mark.slow
@given(plan=plans(), files=texts)
def test_execution_matches_the_explained_plan(plan, files):
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        for name, text in files.items():
            Path(name).write_bytes(text)
        wanted = interpret(plan, files)
        assert run(plan, native=True) == wanted
        assert run(plan, native=False) == wanted

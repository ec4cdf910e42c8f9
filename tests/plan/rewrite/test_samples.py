"""sample(): the same elements whatever the splits, workers and other files are; native code and functions agree."""

import gzip
import json
import random
import sys

import cloudpickle
import pytest
from each import some

import mrcore as mr

cloudpickle.register_pickle_by_value(sys.modules[__name__])  # workers do not find the tests
HERE = mr.Inline()


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    draw = random.Random(2)
    monkeypatch.chdir(tmp_path)
    for name in "ab":
        rows = [{"k": draw.randrange(9), "t": draw.choice(["x", "é, y", None])} for _ in range(3000)]
        rows[2500]["late"] = {"n": 1}
        (tmp_path / f"{name}.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
        (tmp_path / f"{name}.txt").write_text("".join(f"to {row['k']} {at}\n" for at, row in enumerate(rows)))
    (tmp_path / "a.jsonl.gz").write_bytes(gzip.compress((tmp_path / "a.jsonl").read_bytes()))
    mr.read_jsonl("a.jsonl").select("k", "t").write_csv("a.csv", single=True, executor=HERE)
    mr.read_jsonl("a.jsonl").select("k", "t").write_parquet("parquet", executor=HERE)
    return tmp_path


def once(element):
    return (element,)


DATASETS = {
    "lines": lambda: mr.read_text("a.txt"),
    "words": lambda: mr.read_text("a.txt", encoding="utf-8").words(),
    "unicode words": lambda: mr.read_text("a.txt").words(tokenizer="unicode"),
    "bigrams": lambda: mr.read_text("a.txt").ngrams(2),
    "bigrams across lines": lambda: mr.read_text("a.txt").ngrams(2, cross_lines=True).distinct(),
    "several of a record": lambda: mr.read_text("a.txt").map(bytes.upper).flat_map(bytes.split).filter(len),
    "csv": lambda: mr.read_csv("a.csv"),
    "jsonl": lambda: mr.read_jsonl("a.jsonl"),
    "packed": lambda: mr.read_jsonl("a.jsonl.gz"),
    "parquet": lambda: mr.read_parquet("parquet"),
    "expressions": lambda: mr.read_csv("a.csv").where(mr.col("k") != 3).with_columns(n=mr.col("k") + 1),
    "sorted": lambda: mr.read_csv("a.csv").sort_by("k", descending=True),
    "items": lambda: mr.from_items([1, 2, 3] * 900),
    "counts": lambda: mr.from_items(range(3000)).map(str).count(),
    "groups": lambda: mr.from_items(range(3000)).key_by(str).group_by_key(),
    "kept": lambda: mr.from_items(range(3000)).map(lambda n: (n, 1 << n % 99, {"a": [n]})).checkpoint(),
    "union": lambda: mr.read_text("a.txt").union(mr.from_items(range(900))),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", some(DATASETS, 0, 6, 9, 13, rest="slow"))
def test_a_sample_is_the_same_wherever_it_is_drawn(name, tmp_path):
    dataset = DATASETS[name]()
    elements = dataset.collect(HERE)
    some = dataset.sample(0.3, seed=4)
    found = some.collect(HERE)
    assert len(found) == pytest.approx(0.3 * len(elements), rel=0.3)
    left = iter(elements)
    assert all(element in left for element in found), "they are in their order"
    assert some.collect(mr.Local(2)) == found
    some.map(repr).write_text("out", split=7000, single=True, executor=HERE)
    if name != "groups":  # whose values are iterators
        assert (tmp_path / "out").read_text().splitlines() == [repr(element) for element in found]
    assert dataset.sample(0.3).collect(HERE) != found
    assert some.sample(0.5, seed=4).size(HERE) == pytest.approx(0.5 * len(found), rel=0.3)
    assert (dataset.sample(0).size(HERE), dataset.sample(1.0).size(HERE)) == (0, len(elements))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", ["csv", "jsonl", "packed", "parquet", "expressions"])
def test_native_code_chooses_the_rows_that_functions_choose(name):
    rows = DATASETS[name]()
    wanted = rows.flat_map(once).sample(0.2).collect(HERE)
    assert rows.sample(0.2).collect(HERE) == wanted
    groups = rows.sample(0.2).group_by("k").agg(n=mr.count())
    assert "stage 0    native" in groups.explain()
    assert sum(row["n"] for row in groups.collect(HERE)) == len(wanted)
    written = rows.sample(0.2).select("k", "t").write_csv("out.csv", single=True, split=5000, executor=HERE)
    assert [row["k"] for row in written.read()] == [row["k"] for row in wanted]


def test_a_sample_does_not_depend_on_other_files():
    def of(*paths):
        return mr.read_jsonl(list(paths)).with_columns(f=1).sample(0.1).collect(HERE)

    assert of("a.jsonl", "b.jsonl") == of("a.jsonl") + of("b.jsonl")
    assert of("b.jsonl", "a.jsonl") == of("b.jsonl") + of("a.jsonl")


def test_a_sample_does_not_depend_on_the_rest_of_the_job():
    upper = mr.read_text("a.txt").map(bytes.upper)
    words = upper.flat_map(bytes.split)
    some = words.sample(0.2)
    alone = some.collect(HERE)
    both = mr.run([words.collect(run=False), some.collect(run=False), upper.size(run=False)], executor=HERE)
    assert both[1].elements == alone
    shuffled = mr.from_items([b"x"] * 5 + [b"y"] * 5).map(bytes.upper).checkpoint().sample(0.5)
    assert {alone.count(word) for word in set(alone)} and len(set(shuffled.collect(HERE))) * 5 == shuffled.size(HERE)


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ((2.0,), "a fraction from 0 to 1, .* got 2"),
        ((True,), "got True"),
        (("a",), "got 'a'"),
        ((float("nan"),), "got nan"),
        ((0.1, "x"), "seed .* must be an integer, got 'x'"),
    ],
)
def test_an_invalid_fraction_is_refused(arguments, said):
    with pytest.raises(mr.UsageError, match=said):
        mr.from_items([1]).sample(*arguments)

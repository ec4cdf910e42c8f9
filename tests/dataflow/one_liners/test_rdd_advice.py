"""A name of RDDs or bags exists, or its error says what to write; and that code runs on the same dataset."""

import importlib.util
import itertools
import json
import operator
import re
import zlib
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.dataflow.diagnostics import rdd_remedies

RECORDED = json.loads(Path(__file__).with_name("answers.json").read_text())["names"]
NAMES = sorted({*RECORDED["RDD"].split(), *RECORDED["Bag"].split()})
OF_PAIRS = " ".join(rdd_remedies.OF_PAIRS).split()
OF_TUPLES = [*OF_PAIRS, "flatten", "pluck", "starmap", "unzip", "toDF", "to_dataframe"]
OF_MODULE = """SparkContext textFile parallelize wholeTextFiles binaryFiles binaryRecords emptyRDD range union broadcast
accumulator addFile addPyFile pickleFile sequenceFile hadoopFile newAPIHadoopFile setCheckpointDir defaultParallelism
stop setLogLevel cancelAllJobs runJob Bag compute from_delayed from_sequence from_url map map_partitions
to_textfiles zip""".split()  # noqa: SIM905
COUNTER = itertools.count()

# What the user has passed to the method, where it is not a function of one element.
FUNCTIONS = {
    "flatMap flatMapValues from_delayed": lambda x: [x, x],
    "starmap": lambda *parts, **columns: len(parts) + len(columns),
    "mapPartitions map_partitions foreachPartition reduction": list,
    "mapPartitionsWithIndex mapPartitionsWithSplit": lambda index, part: [(index, len(list(part)))],
    "fold treeReduce accumulate reduceByKey reduceByKeyLocally foldByKey reduce": lambda a, b: b,
}


def dataset_of(kind, name):
    if kind == "rows":
        return mr.from_dicts([{"column": [n] if name == "flatten" else n, "v": 1} for n in (2, 1, 2)])
    if kind == "text":
        Path("numbers.txt").write_text("21\n10\n21\n")
        return mr.read_text("numbers.txt", encoding="utf-8")
    if kind == "pairs":
        return mr.from_items([2, 1, 2]).key_by(str)
    return mr.from_items([("a", 2), ("b", 1), ("a", 2)] if name in OF_TUPLES else ["a"] if name == "str" else [2, 1, 2])


def follow(message, name, dataset, **more):
    """Runs each piece of code in an error, and returns the results."""
    names = {
        "mr": mr,
        "operator": operator,
        "itertools": itertools,
        "zlib": zlib,
        "dataset": dataset,
        "other": dataset,
        "f": next((f for methods, f in FUNCTIONS.items() if name in methods.split()), lambda x: len(repr(x))),
        "g": lambda x: len(repr(x)),
        "n": 2,
        "key": 0,
        "zero": 0,
        "add": lambda n, x: n + 1,
        "merge": operator.add,
        "create": lambda x: 1,
        "fractions": dict.fromkeys(["a", "b", "1", "2", *range(99)], 0.5),
    }
    results = []
    for clause in message.split("; "):
        if code := clause.partition("write ")[2]:
            is_call = not re.search(r"^mr\.|\bdataset\b", code)
            result = eval(("dataset." if is_call else "") + code, names | {"path": f"out{next(COUNTER)}"} | more)
            results.append(result.collect() if isinstance(result, mr.Dataset) else result)
    assert results or "leave it out" in message, message
    return results


def error_of(call):
    with pytest.raises(mr.UsageError) as caught:
        call()
    return str(caught.value)


@pytest.mark.parametrize(
    "kind", ["elements", *[pytest.param(kind, marks=pytest.mark.slow) for kind in ("pairs", "text", "rows")]]
)
def test_each_name_exists_or_its_advice_runs(kind):
    failures = {}
    for name in NAMES:
        dataset = dataset_of(kind, name)
        if hasattr(dataset, name) or (kind, name) == ("pairs", "str"):
            continue
        message = error_of(lambda: getattr(dataset, name))  # noqa: B023
        assert message.startswith(f"a dataset has no attribute {name!r}: ")
        assert kind == "rows" or "column" not in message, message
        if "to_pandas()" in message and importlib.util.find_spec("pandas") is None:
            continue  # the test extra does not install pandas
        try:
            follow(message, name, dataset)
        except Exception as error:
            failures[message] = error
    assert not failures


def test_advice_for_pairs_begins_with_key_by_where_there_are_none():
    assert error_of(lambda: dataset_of("text", "").reduceByKey).endswith("not text; write key_by(g).reduce_by_key(f)")
    assert error_of(lambda: dataset_of("pairs", "").reduce_by_key_locally).endswith(".reduce_by_key(f).collect())")


def test_no_advice_is_for_a_name_that_exists():
    tables = [rdd_remedies.OF_ELEMENTS, rdd_remedies.OF_PAIRS, rdd_remedies.OF_TEXT, rdd_remedies.OF_ROWS]
    names = " ".join(itertools.chain(*tables)).split()
    assert [name for name in names if hasattr(dataset_of("elements", ""), name)] == []


@pytest.mark.slow
@pytest.mark.parametrize("name", OF_MODULE)
def test_advice_for_contexts_and_functions_runs(name):
    message = error_of(lambda: getattr(mr, name))
    assert message.startswith(f"mrcore has no attribute {name!r}: ")
    follow(message, name, dataset_of("elements", name), **{} if name == "to_textfiles" else {"path": "book.txt"})


@pytest.mark.parametrize(
    ("call", "name"),
    [
        ("numbers.sample(False, 0.5)", "sample"),
        ("numbers.sample(False, 0.5, 42)", "sample"),
        ("numbers.sample(withReplacement=False, fraction=0.5)", "sample"),
        ("numbers.group_by(abs)", "groupBy"),
        ("numbers.distinct(4)", "distinct"),
        ("numbers.distinct(key=abs)", "distinct"),
        ("numbers.distinct(abs)", "distinct"),
        ("numbers.join([1], abs)", "join"),
        ("numbers.join([1], on_self=abs)", "join"),
        ("pairs.join(pairs, 4)", "join"),
        ("pairs.reduce_by_key(max, 4)", "reduce"),
        ("pairs.group_by_key(numPartitions=4)", "group"),
        ("numbers.reduce(max, 0)", "reduce"),
        ("numbers.reduce(max, initial=0)", "reduce"),
        ("numbers.top(2, reverse=True)", "top"),
        ("numbers.sort(keyfunc=abs)", "sort"),
        ("numbers.map(pow, 2)", "reduce"),
        ("pairs.partition_by(2, partitionFunc=hash)", "partition"),
        ("words.pipe('cat')", "pipe"),
        ("mr.read_text('book.txt', linedelimiter='|')", ""),
        ("mr.read_text('book.txt', include_path=True)", ""),
        ("mr.read_text('book.txt', wholetext=True)", ""),
        ("mr.from_items([1], 4)", ""),
        ("numbers.stats()", ""),
    ],
)
def test_advice_for_arguments_runs(call, name):
    datasets = {"numbers": mr.from_items([2, 1]), "pairs": mr.from_items([("a", 1)]), "words": mr.from_items(["a"])}
    message = error_of(lambda: eval(call, {"mr": mr, **datasets}))
    follow(message, name, datasets.get(call.partition(".")[0]), path="book.txt")


@pytest.mark.parametrize("size", [0, 1, 30_000])
def test_the_advice_for_fold_allows_a_state_of_another_type(size):
    dataset = mr.from_items(["ab"] * size)
    advice = error_of(lambda: dataset.fold).partition("; without")[0]
    assert follow(advice, "fold", dataset, f=lambda total, word: total + len(word)) == [2 * size]

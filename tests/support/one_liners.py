"""One-liners for Spark's RDDs and Dask's bags, each with its translation.

The originals give the answers in ``tests/dataflow/one_liners/answers.json``; ``record.py`` beside it runs them. The
names of :data:`ELEMENTS` are collections of either library. ``lines`` has those of ``book.txt``, as str.
"""

import ast
import collections
import itertools
import operator
import pathlib
from typing import NamedTuple

ELEMENTS = {
    "numbers": [5, 3, 8, 1, 9, 3, 7, 2],
    "more": [3, 4, 9, 10, 9, 6, 0, 11],
    "words": ["pear", "fig", "apple", "fig", "banana", "kiwis!!", "pear", "fig"],
    "pairs": [("a", 3), ("b", 1), ("a", 4), ("c", 9), ("b", 5), ("a", 2)],
    "other": [("a", "x"), ("c", "y"), ("d", "z"), ("c", "w")],
    "people": [{"name": "Ann", "age": 31}, {"name": "Bob", "age": 25}, {"name": "Cy", "age": 47}],
}
FILES = {
    "book.txt": "to be or not to be\nthat is the question\n\nto sleep\n",
    "docs/a.txt": "one two\n",
    "docs/b.txt": "three\nfour five six\n",
    "records.txt": "a 1|b\n2|c 3",
}
NAMES = {"add": operator.add, "itertools": itertools, "Counter": collections.Counter, "Path": pathlib.Path}


class OneLiner(NamedTuple):
    """The answer is what the code returns, or the elements of that. Only an ordered one has a defined order."""

    original: str
    translation: str
    is_ordered: bool = True


def any_order(original, translation):
    return OneLiner(original, translation, is_ordered=False)


RDD = [
    # Sources
    OneLiner("sc.parallelize([1, 2, 3])", "mr.from_items([1, 2, 3])"),
    OneLiner("sc.range(4)", "mr.from_items(range(4))"),
    OneLiner("sc.textFile('book.txt')", "mr.read_text('book.txt', encoding='utf-8')"),
    any_order("sc.wholeTextFiles('docs').values()", "mr.read_whole_files('docs').values()"),
    any_order(
        "sc.binaryFiles('docs').map(lambda file: (Path(file[0]).name, len(file[1])))",
        "mr.read_whole_files('docs', encoding=None).map(lambda file: (Path(file[0]).name, len(file[1])))",
    ),
    # Elements
    OneLiner("numbers.map(lambda x: x * 2)", "numbers.map(lambda x: x * 2)"),
    OneLiner("numbers.filter(lambda x: x > 4)", "numbers.filter(lambda x: x > 4)"),
    OneLiner("lines.flatMap(str.split)", "lines.flat_map(str.split)"),
    OneLiner("words.keyBy(len)", "words.key_by(len)"),
    OneLiner(
        "numbers.mapPartitions(lambda part: [sum(part)]).sum()",
        "numbers.map_partitions(lambda part: [sum(part)]).sum()",
    ),
    OneLiner("words.pipe('tr a-z A-Z')", "words.pipe_through('tr a-z A-Z')"),
    OneLiner("numbers.union(more)", "numbers.union(more)"),
    any_order("numbers.distinct()", "numbers.distinct()"),
    any_order(
        "numbers.intersection(more)",
        "numbers.key_by(lambda x: x).join(more.key_by(lambda x: x), how='semi').keys().distinct()",
    ),
    any_order(
        "numbers.subtract(more)", "numbers.key_by(lambda x: x).join(more.key_by(lambda x: x), how='anti').keys()"
    ),
    any_order("numbers.cartesian(words)", "numbers.join(words, how='cross')"),
    OneLiner("numbers.zip(more)", "numbers.with_index().join(more.with_index()).values()"),
    OneLiner("words.zipWithIndex()", "words.with_index().map(lambda pair: pair[::-1])"),
    any_order("numbers.groupBy(lambda x: x % 2 == 0)", "numbers.key_by(lambda x: x % 2 == 0).group_by_key()"),
    # Sorting
    OneLiner("numbers.sortBy(lambda x: x)", "numbers.sort()"),
    OneLiner("words.sortBy(len)", "words.sort(key=len)"),
    OneLiner("pairs.sortBy(lambda p: p[1], ascending=False)", "pairs.sort(key=lambda p: p[1], reverse=True)"),
    OneLiner("pairs.sortByKey()", "pairs.sort(key=lambda p: p[0])"),
    OneLiner("numbers.top(3)", "numbers.top(3, key=lambda x: x)"),
    OneLiner("words.top(2, key=len)", "words.top(2, key=len)"),
    OneLiner("numbers.takeOrdered(3)", "numbers.bottom(3)"),
    OneLiner("pairs.takeOrdered(2, key=lambda p: -p[1])", "pairs.bottom(2, key=lambda p: -p[1])"),
    # Pairs
    OneLiner("pairs.keys()", "pairs.keys()"),
    OneLiner("pairs.values()", "pairs.values()"),
    OneLiner("pairs.mapValues(str)", "pairs.map_values(str)"),
    OneLiner("pairs.flatMapValues(range)", "pairs.flat_map_values(range)"),
    any_order("pairs.reduceByKey(add)", "pairs.reduce_by_key(add)"),
    any_order("pairs.groupByKey().mapValues(sorted)", "pairs.group_by_key().map_values(sorted)"),
    any_order("pairs.groupByKey().mapValues(len)", "pairs.group_by_key().map_values(len)"),
    any_order("pairs.foldByKey(0, add)", "pairs.reduce_by_key(mr.Aggregate(0, add, add))"),
    any_order(
        "pairs.aggregateByKey(set(), lambda s, x: s | {x}, set.union)",
        "pairs.reduce_by_key(mr.Aggregate(set(), lambda s, x: s | {x}, set.union))",
    ),
    any_order(
        "pairs.combineByKey(lambda x: [x], lambda xs, x: xs + [x], add)",
        "pairs.map_values(lambda x: [x]).reduce_by_key(add)",
    ),
    any_order("lines.flatMap(str.split).map(lambda word: (word, 1)).reduceByKey(add)", "lines.words().count()"),
    any_order("pairs.partitionBy(2)", "pairs.partition_by(2)"),
    OneLiner("pairs.lookup('a')", "pairs.filter(lambda p: p[0] == 'a').values()"),
    OneLiner("pairs.countByKey()", "dict(pairs.keys().count().collect())"),
    OneLiner("pairs.collectAsMap()", "dict(pairs.collect())"),
    # Joins
    any_order("pairs.join(other)", "pairs.join(other)"),
    any_order("pairs.leftOuterJoin(other)", "pairs.join(other, how='left')"),
    any_order("pairs.rightOuterJoin(other)", "pairs.join(other, how='right')"),
    any_order("pairs.fullOuterJoin(other)", "pairs.join(other, how='outer')"),
    any_order("pairs.subtractByKey(other)", "pairs.join(other, how='anti')"),
    any_order("pairs.cogroup(other)", "pairs.cogroup(other)"),
    any_order("pairs.groupWith(other, pairs)", "pairs.cogroup(other, pairs)"),
    # Actions
    OneLiner("numbers.count()", "numbers.size()"),
    OneLiner("words.countByValue()", "dict(words.count().collect())"),
    OneLiner("numbers.first()", "numbers.take(1)[0]"),
    OneLiner("numbers.take(3)", "numbers.take(3)"),
    OneLiner("numbers.isEmpty()", "numbers.is_empty()"),
    OneLiner("words.reduce(add)", "words.reduce(add)"),
    OneLiner("numbers.fold(0, add)", "numbers.reduce(mr.Aggregate(0, add, add))"),
    OneLiner(
        "words.aggregate(0, lambda n, word: n + len(word), add)",
        "words.reduce(mr.Aggregate(0, lambda n, word: n + len(word), add))",
    ),
    OneLiner("numbers.sum()", "numbers.sum()"),
    OneLiner("numbers.mean()", "numbers.mean()"),
    OneLiner("numbers.min()", "numbers.min()"),
    OneLiner("words.max(key=len)", "words.max(key=len)"),
    OneLiner("numbers.stdev()", "numbers.std(ddof=0)"),
    OneLiner("numbers.sampleVariance()", "numbers.var(ddof=1)"),
    OneLiner("words.countApproxDistinct()", "words.distinct(approx=True).size()"),
]

BAG = [
    OneLiner("db.from_sequence([1, 2, 3])", "mr.from_items([1, 2, 3])"),
    OneLiner("db.read_text('book.txt').str.rstrip('\\n')", "mr.read_text('book.txt', encoding='utf-8')"),
    OneLiner(
        "db.read_text('records.txt', linedelimiter='|').str.rstrip('|')",
        "mr.read_text('records.txt', encoding='utf-8', delimiter='|')",
    ),
    OneLiner("db.concat([numbers, more])", "mr.concat([numbers, more])"),
    OneLiner("db.zip(numbers, more)", "numbers.with_index().join(more.with_index()).values()"),
    OneLiner("lines.map(str.split).flatten()", "lines.flat_map(str.split)"),
    OneLiner("people.pluck('name')", "people.map(lambda x: x['name'])"),
    OneLiner("pairs.starmap(lambda key, n: key * n)", "pairs.map(lambda x: x[0] * x[1])"),
    OneLiner("numbers.remove(lambda x: x > 4)", "numbers.filter(lambda x: not x > 4)"),
    OneLiner(
        "numbers.map_partitions(lambda part: map(str, part))", "numbers.map_partitions(lambda part: map(str, part))"
    ),
    any_order("words.frequencies()", "words.count()"),
    OneLiner("words.frequencies().topk(2, key=1)", "words.count().top(2)"),
    OneLiner("people.topk(2, key=lambda x: x['age'])", "people.top(2, key=lambda x: x['age'])"),
    any_order("words.distinct(key=len)", "words.key_by(len).reduce_by_key(mr.First()).values()"),
    any_order(
        "words.groupby(len, shuffle='tasks').map(lambda group: (group[0], sorted(group[1])))",
        "words.key_by(len).group_by_key().map_values(sorted)",
    ),
    any_order(
        "numbers.foldby(lambda x: x % 2, add, 0, add, 0)",
        "numbers.key_by(lambda x: x % 2).reduce_by_key(mr.Aggregate(0, add, add))",
    ),
    any_order(
        "words.join([3, 4], len, lambda n: n)",
        "mr.from_items([3, 4]).key_by(lambda n: n).join(words.key_by(len)).values()",
    ),
    any_order("numbers.product(words)", "numbers.join(words, how='cross')"),
    OneLiner("numbers.accumulate(add)", "list(itertools.accumulate(numbers.collect(), add))"),
    OneLiner("numbers.fold(add)", "numbers.reduce(add)"),
    OneLiner("numbers.reduction(sum, sum)", "sum(numbers.map_partitions(lambda part: [sum(part)]).collect())"),
    OneLiner("numbers.count()", "numbers.size()"),
    OneLiner("numbers.max()", "numbers.max()"),
    OneLiner("numbers.var()", "numbers.var(ddof=0)"),
    OneLiner("numbers.map(lambda x: x > 8).any()", "numbers.map(lambda x: x > 8).max(default=False)"),
    OneLiner("numbers.map(lambda x: x > 1).all()", "numbers.map(lambda x: x > 1).min(default=True)"),
]

LIBRARIES = {"rdd": RDD, "bag": BAG}


def write_files(folder):
    for name, text in FILES.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)


def answer_text(value, one_liner):
    """Returns a result as a literal that is the same for equal answers of any library."""
    plain = _plain(value)
    text = repr(plain if one_liner.is_ordered else sorted(plain, key=repr))
    ast.literal_eval(text)
    return text


def _plain(value):
    if isinstance(value, float):
        return float(f"{value:.12g}")  # the others round each sum
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in sorted(value.items())}
    if isinstance(value, str | bytes) or not hasattr(value, "__iter__"):
        return value
    items = map(_plain, sorted(value) if isinstance(value, set) else value)
    return tuple(items) if isinstance(value, tuple) else list(items)

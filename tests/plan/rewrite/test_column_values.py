"""The different values of a column, which native code finds, are those that functions find."""

import datetime
import random
from collections import Counter

import pytest

import mrcore as mr

NAMES = ("", "a", "a b", "ä", "z\\", "�", "𝄞", "\t")
MAKERS = {
    "int": lambda draw: draw.choice((0, -1, 7, 10, -(2**63), 2**63 - 1)),
    "string": lambda draw: draw.choice(NAMES),
    "bool": lambda draw: draw.random() < 0.5,
    "date": lambda draw: datetime.date(1969, 12, 30) + datetime.timedelta(draw.randrange(5)),
    "timestamp": lambda draw: (
        datetime.datetime(1969, 12, 31, 23, 59, 59, 999_999) + datetime.timedelta(microseconds=draw.randrange(4))
    ),
    "float": lambda draw: draw.choice((0.0, -0.0, -1.5, 2.25)),
}


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    """Rows with a column of each type, and some nulls."""
    draw = random.Random(5)
    path = tmp_path_factory.mktemp("rows") / "x.jsonl"
    rows = [{name: make(draw) for name, make in MAKERS.items() if draw.random() < 0.9} for _ in range(400)]
    mr.from_items(rows).write_jsonl(path, single=True, executor=mr.Inline())
    return path, rows


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", MAKERS)
def test_distinct_values_and_counts_of_a_column_match_its_rows(source, kind):
    path, rows = source
    types = {"date": "date", "timestamp": "timestamp"}
    column = mr.read_jsonl(path, types={name: types.get(name, name) for name in MAKERS}).field(kind)
    found = [row[kind] for row in rows if kind in row]
    if kind == "float":  # 0.0 and -0.0 are two elements
        found = [repr(value) for value in found]
        column = column.map(repr)
    counts = sorted(Counter(found).items())
    executor = mr.Inline()
    assert column.distinct().collect(executor) == [value for value, _ in counts]
    assert column.count().collect(executor) == counts
    assert column.count(min_count=70).collect(executor) == [pair for pair in counts if pair[1] >= 70]
    assert column.count().top(3).collect(executor) == sorted(counts, key=lambda pair: -pair[1])[:3]
    assert column.distinct().size(executor) == column.count().size(executor) == len(counts)
    assert column.size(executor) == len(found) < len(rows)


def test_value_counts_are_correct_after_other_steps(source):
    rows = mr.read_jsonl(source[0], types={name: name for name in MAKERS})
    some = rows.where(mr.col("float").is_null())
    for made in (rows.limit(9999), rows.sort_by("int"), rows.filter(len), some.union(rows)):
        for kind in ("date", "timestamp", "bool"):
            found = Counter(row[kind] for row in made.collect(mr.Inline()) if row[kind] is not None)
            assert made.field(kind).count().collect(mr.Inline()) == sorted(found.items())


def test_distinct_values_and_counts_stay_native_after_other_steps(source):
    rows = mr.read_jsonl(source[0])
    for column in (rows.where(mr.col("int") > 0).field("string"), rows.select(x=mr.col("int") * 0).field("x")):
        for end in (column.distinct(), column.count(), column.count().top(2)):
            assert "stage 0    native" in end.explain()

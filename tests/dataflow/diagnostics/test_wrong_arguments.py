"""Arguments of a wrong type are a UsageError that shows them, not a TypeError of something inside."""

import pytest

import mrcore as mr


class Job(mr.MapReduce):
    """Any job."""

    def map(self, record, ctx):
        yield record, 1


ITEMS = mr.from_items([(1, 2)])
CALLS = {
    "read_text": lambda path: mr.read_text(3),
    "several": lambda path: mr.read_text([path, None]),
    "encoding": lambda path: mr.read_text(path, encoding=5),
    "from_items": lambda path: mr.from_items(3),
    "run": lambda path: mr.run(Job, 3),
    "output": lambda path: mr.run(Job, path, 3),
    "write_tsv": lambda path: ITEMS.write_tsv(3),
    "write_text": lambda path: ITEMS.write_text(None),
    "counts": lambda path: mr.read_text(path).words().count().write_tsv(3.5),
    "executor": lambda path: ITEMS.collect(4),
    "class of executor": lambda path: ITEMS.collect(mr.Local),
    "workers": lambda path: ITEMS.collect(mr.Local(workers="2")),
    "memory": lambda path: ITEMS.collect(mr.Inline(1.5)),
    "tmp": lambda path: ITEMS.collect(mr.Inline(tmp=3)),
    "skip_bad": lambda path: mr.run(Job, path, skip_bad="1"),
    "attempts": lambda path: mr.run(Job, path, max_attempts=2.5),
    "timeout": lambda path: mr.run(Job, path, timeout="9"),
    "reducers": lambda path: mr.run(Job, path, reducers="2"),
    "split": lambda path: mr.run(Job, path, split=2.5),
    "partitions": lambda path: ITEMS.partition_by("2"),
    "take": lambda path: ITEMS.take("1"),
    "map": lambda path: ITEMS.map(3),
    "job": lambda path: mr.run(3, path),
    "aggregate": lambda path: ITEMS.reduce_by_key(3),
}


@pytest.mark.parametrize("name", CALLS)
def test_a_wrong_argument_is_a_usage_error(tmp_path, name):
    (tmp_path / "in").write_text("a\n")
    with pytest.raises(mr.UsageError):
        CALLS[name](tmp_path / "in")

"""``explain()`` names the combiner of pairs, and marks it ``[python]`` only if it has no native fold."""

import pytest

import mrcore as mr


class Doubled(mr.Sum):
    def finish(self, state):
        return 2 * super().finish(state)


class Job(mr.MapReduce):
    def map(self, pair, ctx):
        yield pair


def explain(**members):
    return mr.from_items([("a", 1)]).map_reduce(type("Job", (Job,), members)).explain()


def largest(self, key, values, ctx):
    yield key, max(values)


@pytest.mark.parametrize("aggregate", [mr.Sum(), mr.Count(), mr.Mean(), mr.Min(), mr.Max(), mr.First()], ids=repr)
def test_a_native_aggregate_is_not_marked(aggregate):
    assert f"▸ {aggregate!r} in each task\n  reduce   by key hash ▸ {aggregate!r} ▸" in explain(combine=aggregate)


@pytest.mark.parametrize("aggregate", [mr.TopK(2), mr.Aggregate(0, max, max), Doubled()])
def test_an_aggregate_in_python_is_marked(aggregate):
    text = explain(combine=aggregate)
    assert "in each task [python]\n" in text and "[python] ▸ elements" in text


@pytest.mark.parametrize(
    ("combine", "shown"), [(mr.Sum(), "mr.Sum() in each task"), (largest, "largest in each task [python]")]
)
def test_reduce_is_not_shown_as_part_of_the_combiner(combine, shown):
    text = explain(combine=combine, reduce=largest)
    assert f"▸ {shown}\n" in text and "largest [python] ▸ elements" in text

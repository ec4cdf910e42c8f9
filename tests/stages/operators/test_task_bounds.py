"""Map tasks follow the slots, except where a result could show it. The inputs are sparse files, and no job runs."""

import operator

import pytest
from each import each

import mrcore as mr
from mrcore.base.config import GIB, MIB
from mrcore.dataflow.mapreduce import plan_of
from mrcore.plan.options import Options
from mrcore.plan.physical.lower import graph_of
from mrcore.plan.physical.sizing import LEGACY, size_graph


def sparse(path, size, head=b""):
    with open(path, "wb") as file:
        file.write(head)
        file.truncate(size)
    return str(path)


@pytest.fixture
def text(tmp_path):
    return sparse(tmp_path / "text", GIB, b"a b\n" * 999)


def tasks_of(sink, workers, slots=None, **options):
    sizing = size_graph(graph_of(sink.end), Options(workers, memory=64 * GIB, **options), slots=slots)
    return next(iter(sizing.splits.values())).tasks


def pairs(path):
    return mr.read_text(path).map(lambda line: (line, 0.1))


def of_class(path, **methods):
    job = type("Job", (mr.MapReduce,), {"map": lambda self, record, ctx: [(record, 1)], **methods})()
    return mr.Dataset(plan_of(job, (path,))).collect(run=False)


@each(("size", "workers"), [(256 * MIB, 32), (GIB, 64)])
def test_the_map_phase_has_a_task_for_every_worker(tmp_path, size, workers):
    text = sparse(tmp_path / "text", size, b"a b\n" * 999)
    table = sparse(tmp_path / "a.csv", size, b"k,v\n" + b"a,1\n" * 999_999)
    lines = sparse(tmp_path / "a.jsonl", size, b'{"k":"a","v":1}\n' * 299_999)
    for result in (
        mr.read_text(text).words().count(),
        pairs(text).reduce_by_key(mr.Sum()),
        mr.read_csv(table, schema="k string, v int").group_by("k").agg(n=mr.count()),
        mr.read_csv(table, schema="k string, v int").sort_by("v"),
        mr.read_jsonl(lines, schema="k string, v int").group_by("k").agg(n=mr.count()),
    ):
        assert len(tasks_of(result.collect(run=False), workers)) in (workers, 2 * workers)


def test_splits_taper_if_there_are_several_waves(tmp_path):
    def sizes(size):
        tasks = tasks_of(mr.read_text(sparse(tmp_path / "text", size, b"a\n" * 999)).words().size(run=False), 2)
        return [round((span.stop - span.start) / MIB) for (span,) in tasks]

    assert sizes(100 * MIB) == [50] * 2 and sizes(1024 * MIB) == [384, 384, 128, 128]
    assert sizes(3000 * MIB) == [450] * 6 + [150] * 2


@each(
    "make",
    [
        lambda path: pairs(path).collect(run=False),
        lambda path: pairs(path).write_tsv("out", single=True, run=False),
        lambda path: pairs(path).group_by_key().map(repr).write_text("out", run=False),
        lambda path: pairs(path).reduce_by_key(mr.Var()).write_tsv("out", run=False),
        lambda path: pairs(path).checkpoint().reduce_by_key(mr.Sum()).collect(run=False),
        lambda path: of_class(path, combine=mr.Sum()),
    ],
)
def test_python_functions_get_splits_by_the_slots(text, make):
    assert len(tasks_of(make(text), 50)) == 100


@each(
    "make",
    [
        lambda path: pairs(path).write_tsv("out", run=False),
        lambda path: pairs(path).checkpoint().map(repr).write_text("out", run=False),
        lambda path: pairs(path).union(pairs(path)).write_tsv("out", run=False),
        lambda path: pairs(path).cache().size(run=False),
        lambda path: pairs(path).take(3, run=False),
        lambda path: pairs(path).reduce_by_key(operator.add).collect(run=False),
        lambda path: pairs(path).checkpoint().reduce_by_key(operator.add).collect(run=False),
        lambda path: pairs(path).reduce_by_key(mr.Aggregate(0, operator.add, operator.add)).collect(run=False),
        lambda path: mr.read_text(path).map_batches(lambda data, offsets: [(0, len(offsets))]).collect(run=False),
        lambda path: of_class(path, teardown=lambda self, ctx: [(b"", 1)]),
        lambda path: of_class(path, combine=lambda *_: (), reduce=lambda *_: ()),
        lambda path: of_class(path, map=lambda self, record, ctx: [(record, ctx.task)]),
        lambda path: of_class(path, map=lambda self, record, ctx: [(record, self.seen) for _ in record]),
        lambda path: of_class(path, map=lambda *arguments: [(b"", arguments[2].task)]),
    ],
)
def test_splits_that_show_in_the_result_are_the_same_for_any_workers(text, make):
    sink = make(text)
    tasks = tasks_of(sink, 1)
    assert tasks == tasks_of(sink, 50) == tasks_of(sink, 50, LEGACY)
    assert [task[0].stop - task[0].start for task in tasks] == [64 * MIB] * 12 + [32 * MIB] * 8


def test_the_slots_of_an_earlier_run_or_a_split_size_outrank_the_workers(text):
    sink = mr.read_text(text).words().count().collect(run=False)
    assert tasks_of(sink, 2, slots=7) == tasks_of(sink, 7) != tasks_of(sink, 2)
    assert len(tasks_of(sink, 50, LEGACY)) == 10
    assert len(tasks_of(sink, 50, split=400 * MIB)) == 3


@pytest.mark.parametrize(("size", "splits", "partitions"), [(100 * MIB, 2, 1), (200 * MIB, 2, 6)])
def test_small_groups_get_one_split_per_slot_and_no_sample_by_the_driver(tmp_path, size, splits, partitions):
    rows = mr.read_csv(sparse(tmp_path / "rows.csv", size, b"k\n" + b"1\n" * 600_000), detect=False)
    sink = rows.group_by("k").agg(n=mr.count()).collect(run=False)
    sizing = size_graph(graph_of(sink.end), Options(2, memory=GIB))
    assert (len(sizing.splits[0, 0].tasks), sizing.partitions[0]) == (splits, partitions)

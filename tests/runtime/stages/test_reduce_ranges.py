"""The reduce phase has a task for every slot, and the output is that of a task for each partition."""

import contextlib
import glob
import os
import random
import signal
from pathlib import Path

import apart
import pytest

import mrcore as mr
from mrcore.distributed.worker.worker import Worker
from mrcore.engine.spec import KeyRange
from mrcore.errors import CorruptionError, JobDetached
from mrcore.plan.physical import sizing
from mrcore.runtime import driver
from mrcore.runtime.job_scope import JobScope
from mrcore.runtime.stages import reduce_ranges
from mrcore.runtime.stages.merged_parts import PartMerger
from mrcore.runtime.stages.reduce_ranges import ALL_COLUMNS, choose_ranges
from tests.distributed.small_cluster import SmallCluster, wait_for

ROWS = 12_000
SLOTS = 6
MIB = 1 << 20


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    """A third of the rows have one key, and a quoted field has line ends."""
    folder = tmp_path_factory.mktemp("ranges")
    dice = random.Random(1)
    keys = [7 if dice.random() < 1 / 3 else dice.randrange(ROWS // 2) for _ in range(ROWS)]
    (folder / "a.csv").write_text(
        "k,s,v,t,pad\n"
        + "".join(
            f"{key},name{key % 500},{dice.random():.3f},{1_700_000_000 + at * 3},{dice.getrandbits(120):030x}\n"
            for at, key in enumerate(keys)
        )
    )
    (folder / "b.csv").write_text("k,w,text\n" + "".join(f'{key},{key % 3001},"a\n1,2,{key}"\n' for key in range(ROWS)))
    for number in range(4):
        (folder / f"{number}.txt").write_text(" ".join(f"w{dice.getrandbits(24):x}" for _ in range(ROWS)))
    return folder


@pytest.fixture(autouse=True)
def small_ranges(monkeypatch):
    for name in ("INPUT_BYTES_MIN", "RANGE_BYTES_MIN", "SHUFFLE_BYTES_MIN"):
        monkeypatch.setattr(reduce_ranges, name, 16 << 10)


class Largest(mr.MapReduce):
    def map(self, line, ctx):
        yield line.split(b",")[0], line

    def reduce(self, key, lines, ctx):
        ctx.counter("keys").add()
        yield key, max(lines)


class Numbered(Largest):
    number = 0

    def reduce(self, key, lines, ctx):
        self.number += 1
        yield key, self.number


class ByTask(Largest):
    def reduce(self, key, lines, ctx):
        yield key, ctx.task


class WithTeardown(Largest):
    def teardown(self, ctx):
        if ctx.phase == "reduce":
            yield b"~", b"end"


class Placed(Largest):
    def partition(self, key, reducers):
        return 0


def rows(inputs):
    return mr.read_csv(inputs / "a.csv")


def groups(inputs):
    return rows(inputs).group_by("k").agg(n=mr.count(), total=mr.sum("v"), pad=mr.max("pad"))


def joined(inputs):
    return rows(inputs).join(mr.read_csv(inputs / "b.csv"), on="k", how="outer")


def pairs(inputs):
    return mr.read_text(inputs / "a.csv").map(lambda line: (line.split(b",")[0], line)).group_by_key()


JOBS = {
    "groups": groups,
    "quoted": lambda at: mr.read_csv(at / "b.csv").group_by("text").agg(n=mr.count()),
    "series": lambda at: rows(at).group_by("s").agg(m=mr.median("v"), n=mr.distinct("pad"), all=mr.collect("t")),
    "sessions": lambda at: (
        rows(at).with_time("t", unit="s").window(mr.Sessions(gap="20m")).group_by("s").agg(pad=mr.max("pad"))
    ),
    "filtered groups": lambda at: groups(at).where(mr.col("n") > 1),
    "sorted groups": lambda at: groups(at).sort_by("n"),
    "sort": lambda at: rows(at).sort_by("s", descending=True),
    "best": lambda at: rows(at).group_by("k").top(2, "v"),
    "distinct": lambda at: rows(at).select("s", "pad").distinct(),
    "join": joined,
    "grouped join": lambda at: joined(at).group_by("w").agg(first=mr.first("pad"), last=mr.last("text")),
    "functions": lambda at: pairs(at).map(lambda pair: (pair[0], max(pair[1]))),
    "mixed types": lambda at: pairs(at).map(lambda pair: (pair[0], max(pair[1]) if pair[0] < b"3" else "text")),
}


def files_of(result):
    return [(Path(path).name, Path(path).read_bytes()) for path in result.outputs]


@pytest.fixture
def run(inputs, tmp_path, monkeypatch):
    """Runs a job in this process, as planned for some slots; returns its files and its number of reduce tasks."""

    def run(job, slots, name="out", executor=None, **how):
        monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: slots)
        how = {"executor": executor or mr.Inline(), "split": "200KiB", "overwrite": "resume" not in how} | how
        if isinstance(job, type):
            result = mr.run(job, inputs / "a.csv", tmp_path / name, **how)
        else:
            made = JOBS[job](inputs)
            result = (made.write_tsv if job in ("functions", "mixed types") else made.write_csv)(tmp_path / name, **how)
        return files_of(result), result.counters["reduce_tasks"]

    return run


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("job", "how"),
    [
        *[(job, {}) for job in JOBS],
        *[(job, {"single": True}) for job in ("series", "sort", "join", "mixed types")],
        *[(job, {"reducers": 2, "compression": "gzip"}) for job in ("filtered groups", "functions")],
    ],
    ids=str,
)
def test_the_bytes_are_the_same_for_any_slots(run, job, how):
    whole, partitions = run(job, 1, **how)
    divided, tasks = run(job, SLOTS, **how)
    assert divided == whole
    assert partitions < SLOTS <= tasks


class ResumingSink(mr.StreamSink):
    """Claims to have the first rows of a job already, and keeps the others."""

    name = "resuming"

    def __init__(self, form, committed_rows):
        self.format = form
        self.committed_rows = committed_rows

    def open(self, stream_id):
        return mr.SinkCursor(1, "", self.committed_rows)

    def commit(self, epoch, previous, rows):
        self.rows = list(rows)
        assert len(self.rows) == len(rows)


@pytest.mark.sampled(2)
@pytest.mark.parametrize("form", ["csv", "jsonl", "arrow"])
@pytest.mark.parametrize("committed_rows", [0, ROWS])
def test_an_external_sink_gets_every_row_that_several_tasks_have_merged(inputs, monkeypatch, form, committed_rows):
    if form == "arrow":
        pytest.importorskip("pyarrow")
    monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: SLOTS)
    monkeypatch.setattr("mrcore.plan.physical.partitions.FEW_BYTES", 1)
    dataset = joined(inputs).map(lambda row: (row["k"], row["text"])).named(k=int, text=str)
    sink = ResumingSink(form, committed_rows)
    mr.run([dataset.submit(sink, run=False)], executor=mr.Inline(), split="200KiB")
    assert sink.rows == dataset.collect(mr.Inline())[committed_rows:]


@pytest.mark.parametrize(
    ("job", "tasks"), [(Largest, SLOTS), (Numbered, 1), (ByTask, 1), (WithTeardown, 1), (Placed, 1)]
)
def test_functions_that_can_see_their_task_keep_a_task_for_each_partition(run, job, tasks):
    assert run(job, SLOTS) == (run(job, 1)[0], tasks)


@pytest.mark.parametrize("single", [False, True])
def test_indexes_and_counts_with_sorted_runs_are_the_same_for_any_slots(inputs, tmp_path, monkeypatch, single):
    def results(slots):
        monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: slots)
        how = {"single": single, "overwrite": True}
        words = mr.read_text(sorted(inputs.glob("*.txt"))).words()
        counts = words.count()
        shared = [
            counts.write_tsv(tmp_path / "parts", reducers=2, overwrite=True, run=False),
            counts.write_tsv(tmp_path / "whole", single=True, overwrite=True, run=False),
            counts.top(5).write_tsv(tmp_path / "top", single=True, overwrite=True, run=False),
        ]
        index = words.index(counts=True).write_tsv(tmp_path / "index", executor=mr.Inline(), **how)
        found = [index, *mr.run(shared, executor=mr.Inline())]
        return list(map(files_of, found)), [one.counters["reduce_tasks"] for one in found[:2]]

    (whole, _) = results(1)
    (divided, tasks) = results(SLOTS)
    assert divided == whole and tasks == [SLOTS, 3 * SLOTS]


def test_enough_parts_and_small_shuffles_are_not_divided(run, monkeypatch):
    assert run("groups", 2, reducers=3)[1] == 3
    monkeypatch.setattr(reduce_ranges, "SHUFFLE_BYTES_MIN", 4 * MIB)
    monkeypatch.setattr("mrcore.runtime.stages.stage_steps.StageSteps.join", None)
    assert run("groups", SLOTS) == run("groups", 1)


def test_collected_elements_and_cached_parts_are_the_same_for_any_slots(inputs, tmp_path, monkeypatch):
    def results(slots):
        monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: slots)
        how = {"executor": mr.Inline()}
        cached = groups(inputs).cache()
        return (
            rows(inputs).sort_by("s").collect(**how),
            JOBS["functions"](inputs).collect(**how),
            cached.size(**how),
            files_of(cached.write_csv(tmp_path / "out", overwrite=True, **how)),
        )

    assert results(SLOTS) == results(1)


@pytest.mark.parametrize("job", ["functions", Numbered])
def test_tasks_merge_the_lines_of_an_ordered_result(run, job, monkeypatch):
    monkeypatch.setattr("mrcore.plan.physical.partitions.FEW_BYTES", 1)
    monkeypatch.setattr(reduce_ranges, "RANGE_BYTES_MIN", 8 << 10)
    wanted, partitions = run(job, 1, single=True)
    monkeypatch.setattr(PartMerger, "_merging", None)
    assert partitions > 1 and run(job, SLOTS, single=True)[0] == wanted


def test_tasks_merge_sorted_rows_with_lists_for_one_table(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.plan.physical.partitions.FEW_BYTES", 1)
    for name in ("RANGE_BYTES_MIN", "SHUFFLE_BYTES_MIN"):
        monkeypatch.setattr(reduce_ranges, name, 2000)
    (tmp_path / "in.csv").write_text("k,v\n" + "".join(f"{number % 2000},{number}\n" for number in range(6000)))
    lists = mr.read_csv(tmp_path / "in.csv").group_by("k").agg(values=mr.Collect("v")).sort_by("k")
    monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: 1)
    lists.write_parquet(tmp_path / "one.parquet", executor=mr.Inline())
    monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **options: SLOTS)
    monkeypatch.setattr(PartMerger, "_merging", None)
    lists.write_parquet(tmp_path / "many.parquet", executor=mr.Inline())
    assert (tmp_path / "many.parquet").read_bytes() == (tmp_path / "one.parquet").read_bytes()


def test_parquet_parts_of_groups_do_not_depend_on_the_splits(tmp_path):
    pytest.importorskip("pyarrow")
    (tmp_path / "in.csv").write_text("k,s\n" + "".join(f"{at * 7919 % 60_000},{at:030}\n" for at in range(90_000)))
    made = mr.read_csv(tmp_path / "in.csv").group_by("k").agg(n=mr.count(), s=mr.max("s"))
    one, many = [
        files_of(made.write_parquet(tmp_path / "out", split=split, overwrite=True, executor=mr.Inline()))
        for split in ("8MiB", "500KiB")
    ]
    assert one == many


@pytest.mark.parametrize("job", ["series", "grouped join"])
def test_tasks_on_other_machines_read_their_ranges_from_slices(run, job, monkeypatch):
    wanted, _ = run(job, 1, reducers=2)
    monkeypatch.setattr(
        JobScope,
        "executor",
        lambda self, *arguments, **how: self._stack.enter_context(apart.Apart(self.work.path, self.disk)),
    )
    found, tasks = run(job, SLOTS, reducers=2)
    assert found == wanted and tasks >= SLOTS


def test_a_heavy_key_gets_one_range_and_the_other_keys_share_the_rest():
    samples = [(0, b"%02d" % key, MIB) for key in range(40)] + [(0, b"20", MIB)] * 60
    assert [keys.start for keys in choose_ranges(samples, 1, 4, ALL_COLUMNS)] == [b"", b"20", b"21", b"31"]


def test_larger_partitions_get_more_ranges_and_empty_ones_keep_their_task():
    samples = [(partition, b"%02d" % key, MIB) for partition, keys in ((0, 10), (2, 40)) for key in range(keys)]
    ranges = choose_ranges(samples, 3, 6, ALL_COLUMNS)
    assert ranges[:3] == (KeyRange(0), KeyRange(1), KeyRange(2, b"", b"10"))
    assert [keys.stop for keys in ranges[3:]] == [b"20", b"30", None]


def interrupt_the_reduce_phase(run, tmp_path, monkeypatch):
    """Leaves a job whose reduce tasks are done, but for one whose output is lost; returns the expected files."""
    wanted, _ = run("sort", 1, "wanted")

    def join(*arguments):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("mrcore.runtime.stages.stage_steps.StageSteps.join", join)
        run("sort", SLOTS, executor=mr.Local(workers=1))
    (piece,) = glob.glob(f"{tmp_path}/out/_work/p*.1.2")
    os.unlink(piece)
    monkeypatch.setattr(reduce_ranges, "RANGE_BYTES_MIN", 200 << 10)  # a new choice would differ, as with other samples
    return wanted


@pytest.mark.slow
def test_a_resumed_job_keeps_its_ranges_although_it_would_choose_others(run, tmp_path, monkeypatch):
    wanted = interrupt_the_reduce_phase(run, tmp_path, monkeypatch)
    assert run("sort", 1, executor=mr.Local(workers=1), resume=True) == (wanted, SLOTS)


@pytest.mark.slow
def test_a_resumed_job_whose_ranges_are_lost_fails(run, tmp_path, monkeypatch):
    interrupt_the_reduce_phase(run, tmp_path, monkeypatch)
    os.unlink(tmp_path / "out" / "_work" / "ranges-0")
    with pytest.raises(CorruptionError, match=r"key ranges of the interrupted run are lost.*ranges-0"):
        run("sort", 1, executor=mr.Local(workers=1), resume=True)


@pytest.mark.slow
def test_a_killed_reduce_task_is_repeated_with_its_range(inputs, tmp_path):
    mark = str(tmp_path / "killed")

    def largest(pair):
        if pair[0] == b"7" and not os.path.exists(mark):
            os.mkdir(mark)
            os.kill(os.getpid(), signal.SIGKILL)
        return pair[0], max(pair[1])

    result = pairs(inputs).map(largest).write_tsv(tmp_path / "out", executor=mr.Local(workers=3))
    wanted = JOBS["functions"](inputs).write_tsv(tmp_path / "wanted", executor=mr.Inline())
    assert os.path.exists(mark) and result.counters["reduce_tasks"] == 3
    assert files_of(result) == files_of(wanted)


def executor_of(cluster, slots):
    wait_for(lambda: cluster.server.slots_for("") == slots)
    return mr.Cluster(cluster.server.addresses[0], token_file=os.path.join(cluster.folder, b"token"))


@pytest.mark.slow
def test_a_cluster_has_a_reduce_task_for_every_slot(run, tmp_path, monkeypatch):
    def with_two_slots(options, *others):  # whose tasks share their slices
        return Worker(options._replace(slots=2), *others)

    with contextlib.closing(SmallCluster(tmp_path, workers=2, kinds=[with_two_slots])) as cluster:
        executor = executor_of(cluster, 3)
        for job, how in ("sort", {"single": True}), ("grouped join", {}):
            found, tasks = run(job, 1, job, executor, **how)
            assert tasks >= 3 and found == run(job, 1, job, **how)[0]
        monkeypatch.setattr(reduce_ranges, "SHUFFLE_BYTES_MIN", 4 * MIB)  # two tasks are idle
        assert run("groups", 1, "idle", executor) == run("groups", 1)


@pytest.mark.slow
def test_a_detached_job_submits_its_reduce_tasks_before_there_are_samples(run, tmp_path, monkeypatch):
    run_ends = driver.run_ends
    with contextlib.closing(SmallCluster(tmp_path, workers=2)) as cluster:
        executor = executor_of(cluster, 2)
        with monkeypatch.context() as patch, pytest.raises(JobDetached):
            patch.setattr(
                driver,
                "run_ends",
                lambda graph, options, *others: run_ends(
                    graph, options._replace(cluster=options.cluster._replace(detaches=True)), *others
                ),
            )
            run("functions", 1, "out", executor)
        assert run("functions", 1, "out", executor, resume=True) == run("functions", 1, "here")

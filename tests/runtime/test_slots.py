"""A job is planned for the slots of its executor, and a resumed job for those of its first run."""

import contextlib
import os

import pytest

import mrcore as mr
from mrcore.base import config
from mrcore.distributed.dask_ray import engines
from mrcore.plan.physical import input_splits, sizing
from mrcore.plan.physical.sizing import CLUSTER_SLOTS, size_for_cluster
from mrcore.runtime import driver
from mrcore.runtime.job_scope import JobScope
from mrcore.runtime.stages.stage_steps import StageSteps
from tests.distributed.dask_ray.test_foreign_jobs import ThreadPools
from tests.distributed.small_cluster import SmallCluster, wait_for

LINES = 300


@pytest.fixture
def write(tmp_path):
    """Runs a job over 1.2 MB, which has a map task for each of up to four slots. Each call of its function is noted."""
    (tmp_path / "in").write_bytes(b"".join(b"%d%s\n" % (number % 3, b" " * 4000) for number in range(LINES)))
    calls = str(tmp_path / "calls")

    def pair(line):
        with open(calls, "ab") as file:
            file.write(b".")
        return line[:1], 1

    def write(executor, **how):
        sums = mr.read_text(tmp_path / "in").map(pair).reduce_by_key(mr.Sum())
        result = sums.write_tsv(tmp_path / "out", executor=executor, **how)
        assert (tmp_path / "out" / "part-00000").read_bytes() == b"0\t100\n1\t100\n2\t100\n"
        assert os.path.getsize(calls) == LINES, "no task ran twice"
        return result.plan.slots, len(result.plan.splits[0, 0].tasks)

    return write


def interrupt(write, executor):
    def commit(*arguments):
        raise KeyboardInterrupt

    with pytest.MonkeyPatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(JobScope, "commit", commit)
        write(executor)


def executor_of(cluster):
    wait_for(lambda: cluster.server.slots_for("") == len(cluster.workers))
    return mr.Cluster(cluster.server.addresses[0], token_file=os.path.join(cluster.folder, b"token"))


def test_a_job_that_is_resumed_with_other_workers_keeps_its_tasks(write):
    interrupt(write, mr.Local(workers=3))
    assert write(mr.Local(workers=1), resume=True) == (3, 3)


@pytest.mark.slow
def test_a_job_has_the_slots_of_its_cluster_and_keeps_them_when_that_grows(write, tmp_path):
    with contextlib.closing(SmallCluster(tmp_path, workers=2)) as cluster:
        interrupt(write, executor_of(cluster))
        cluster.workers.append(cluster.start_worker(2))
        assert write(executor_of(cluster), resume=True) == (2, 2)


@pytest.mark.slow
def test_a_job_on_a_cluster_without_workers_is_planned_for_a_default(write, tmp_path, monkeypatch):
    with contextlib.closing(SmallCluster(tmp_path, workers=0)) as cluster:

        def size_then_join(*arguments):
            cluster.workers.append(cluster.start_worker(0))
            return size_for_cluster(*arguments)

        monkeypatch.setattr(driver, "size_for_cluster", size_then_join)
        assert write(executor_of(cluster)) == (CLUSTER_SLOTS, 4)


@pytest.mark.slow
def test_a_job_has_the_slots_of_another_engine(write, tmp_path, monkeypatch):
    monkeypatch.setattr(engines, "pool_of", lambda place: ThreadPools(tmp_path, nodes=3))
    assert write(mr.Dask("tcp://127.0.0.1:1")) == (3, 3)


# ---- the output of earlier stages ---------------------------------------------------------------------


@pytest.fixture
def later_tasks(tmp_path, monkeypatch):
    """Runs jobs whose last stage reads one file; returns their results, and the map tasks of each last stage."""
    monkeypatch.setattr(config.split_count, "__defaults__", (config.KIB, config.GIB))
    monkeypatch.setattr(input_splits, "PYTHON_EQUAL_MIN", config.KIB)
    (tmp_path / "a.csv").write_text("n,s\n" + "".join(f'{n},"{n % 7}\n1,""x""\n{n % 2},y\n"\n' for n in range(900)))
    (tmp_path / "a.txt").write_text(" ".join(f"word-{n}" for n in range(900)))
    counted = []
    run = StageSteps.run

    def count_tasks(steps, stage, step, *arguments, **how):
        if step.name == "map" and stage == len(steps.graph.stages) - 1:
            counted.append(len(step.tasks))
        return run(steps, stage, step, *arguments, **how)

    def run_jobs(executor):
        rows = mr.read_csv(tmp_path / "a.csv").group_by("n").agg(s=mr.first("s"))
        words = mr.read_text(tmp_path / "a.txt").words().count()
        counted.clear()
        return [
            rows.group_by("s").agg(first=mr.first("n"), last=mr.last("n"), rows=mr.count()).collect(executor),
            rows.map(lambda row: (row["s"], row["n"])).reduce_by_key(mr.Collect()).collect(executor),
            words.map(lambda pair: (len(pair[0]), pair[0])).reduce_by_key(mr.Collect()).collect(executor),
            words.map(lambda pair: (0, 1 / len(pair[0]))).reduce_by_key(lambda a, b: a + b).collect(executor),
        ], list(counted)

    monkeypatch.setattr(StageSteps, "run", count_tasks)
    return run_jobs


def test_a_large_file_of_an_earlier_stage_is_divided_unless_a_combiner_could_tell(later_tasks, monkeypatch):
    expected, tasks = later_tasks(mr.Inline())
    assert tasks == [1, 1, 1, 1]
    monkeypatch.setattr(sizing, "_local_slots", lambda *arguments, **how: 5)
    found, tasks = later_tasks(mr.Inline())
    assert found == expected and tasks[-3:] == [5, 5, 1] and set(tasks[:-3]) == {5}


@pytest.mark.slow
def test_a_file_that_stays_on_a_worker_is_divided_too(later_tasks, tmp_path):
    expected, _ = later_tasks(mr.Inline())
    with contextlib.closing(SmallCluster(tmp_path, workers=2)) as cluster:
        found, tasks = later_tasks(executor_of(cluster))
    assert found == expected and tasks[-3:] == [2, 2, 1]

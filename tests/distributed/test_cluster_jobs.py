"""A coordinator, two workers and a driver on this machine, which share no folder."""

import copy
import filecmp
import glob
import itertools
import os
import queue
import shutil
import time

import pytest

import mrcore as mr
from mrcore.base.ids import AttemptId
from mrcore.distributed.driver.arriving_outputs import ArrivingOutputs
from mrcore.distributed.worker.step_contexts import StepContextCache
from mrcore.errors import MrcoreError
from mrcore.executors.base import Merge, Step
from mrcore.executors.job_events import AttemptBegan, Watcher
from mrcore.executors.local.pool import worker_pool
from mrcore.plan.rewrite import broadcast_joins, loop_inputs
from mrcore.runtime.stages import table_steps
from mrcore.stages.aggregate import partitioned_groups
from mrcore.testing.executor_contract import ExecutorContract
from mrcore.testing.executor_work import PARTITIONS, Work, lines_of
from mrcore.transfer import fetch_scheduler
from tests.distributed.small_cluster import wait_for
from tests.net.ports import reserved_port


def test_words_are_counted(cluster, tmp_path):
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        parts = [result.output for half, result in executor.run(work.count_step(6)) if half == 1]
    assert lines_of(parts) == work.answer() and len(parts) == PARTITIONS


def test_workers_copy_outputs_of_each_other_if_a_job_wants_that(cluster, tmp_path):
    work = Work(tmp_path / "job")
    seen = []
    step = work.count_step(6)

    def specs(results):
        places = [b"%s/machine-%d/jobs/*/*.0.*" % (cluster.folder, number) for number in (0, 1)]
        wait_for(lambda: all(len(glob.glob(place)) == 6 for place in places))
        seen.extend(results)
        return step.merge.specs(results)

    with cluster.executor(work.folder, replicas=2) as executor:
        merge = step.merge._replace(specs=specs, is_known=False)
        parts = [result.output for half, result in executor.run(step._replace(merge=merge)) if half == 1]
        assert len(seen) == 6 and lines_of(parts) == work.answer()
    wait_for(lambda: not glob.glob(b"%s/machine-*/jobs/*" % cluster.folder))
    assert not glob.glob(b"%s/machine-*/copies/*" % cluster.folder)


class Releasing(Watcher):
    """Ends the stream that a map task reads, but not before a reduce task has begun."""

    def __init__(self, stream):
        self.stream = stream
        self.is_awaited = False

    def say(self, event):
        self.is_awaited |= isinstance(event, AttemptBegan) and event.attempt.stage == 1

    def check(self):
        if self.is_awaited and self.stream:
            with open(self.stream, "wb"):
                self.stream = None


@pytest.mark.sampled(2)
@pytest.mark.parametrize("is_known", [True, False])
def test_reduce_tasks_fetch_while_a_map_task_still_runs(cluster, tmp_path, is_known):
    work = Work(tmp_path / "job")
    maps = [*work.map_specs(4), work.endless_spec(4)]
    merge = work.count_step(0).merge
    guess = merge.guess if is_known else lambda results: work.reduce_specs() if len(results) > 1 else None
    step = Step("map", maps, merge._replace(is_known=is_known, guess=guess))
    with cluster.executor(work.folder) as executor:
        found = list(executor.run(step, Releasing(maps[-1].spans[0].path)))
    assert lines_of([result.output for half, result in found if half == 1]) == work.answer()


class TestContract(ExecutorContract):
    """What every executor keeps."""

    @pytest.fixture
    def make_executor(self, cluster):
        return cluster.executor

    def processes(self):
        return set()  # those of this process belong to the workers, which keep some for the next task


def outputs_of_workers(cluster):
    """The files with outputs that workers hold."""
    held = glob.glob(os.path.join(cluster.folder, b"machine-*", b"jobs", b"*", b"*"))
    return [path for path in held if os.path.basename(path) != b"socket"]


def test_an_output_that_is_lost_before_the_driver_fetches_it_is_made_again(cluster, tmp_path):
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        step = work.count_step(2)._replace(stays=True)
        parts = [result.output for half, result in executor.run(step) if half == 1]
        for path in outputs_of_workers(cluster):
            os.unlink(path)
        executor.fetch(parts)
        assert lines_of(parts) == work.answer()


@pytest.mark.slow
@pytest.mark.parametrize("coordinator_helps", [True, False])
def test_a_single_output_that_a_single_reader_cannot_reach_is_made_again(
    cluster, tmp_path, monkeypatch, coordinator_helps
):
    if not coordinator_helps:
        monkeypatch.setattr(fetch_scheduler, "PAUSES_NS", (10**6,) * 3)
        monkeypatch.setattr(cluster.server.ports, "verify_unreachable", lambda *_: None)
    work = Work(tmp_path / "job")

    def close_port(results):
        (holder,) = [worker for worker in cluster.workers if worker._held]
        holder._server.close()
        return work.reduce_specs()[:1]

    with cluster.executor(work.folder) as executor:
        step = Step("map", work.map_specs(1), Merge("reduce", 1, close_port))
        (part,) = [result.output for half, result in executor.run(step) if half == 1]
        assert set(lines_of([part])) < set(work.answer())


@pytest.mark.slow
def test_inputs_of_a_lost_output_are_available_after_the_driver_removed_them(cluster, tmp_path):
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        runs = tuple([result.output for _, result in executor.run(Step("map", work.map_specs(2), stays=True))])
        step = Step("reduce", work.reduce_specs(tuple(map(os.path.basename, runs))), stays=True)
        parts = [result.output for _, result in executor.run(step)]
        executor.remove(runs)
        for path in outputs_of_workers(cluster):
            if b"-p1." in path:
                os.unlink(path)
        executor.fetch(parts)
        assert lines_of(parts) == work.answer()
        executor.remove(parts)
        until = time.monotonic() + 20
        while outputs_of_workers(cluster) and time.monotonic() < until:
            time.sleep(0.02)
        assert outputs_of_workers(cluster) == []


def test_a_driver_that_cannot_write_what_it_fetches_says_so(cluster, tmp_path):
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        step = Step("map", work.map_specs(2), stays=True)
        parts = [result.output for _, result in executor.run(step)]
        os.rename(work.folder, work.folder + b"-moved")
        with pytest.raises(MrcoreError, match="cannot write"):
            executor.fetch(parts)


def test_a_worker_removes_folders_of_jobs_that_have_no_outputs(cluster, tmp_path):
    folder = tmp_path / "machine-2/jobs/j1"
    folder.mkdir(parents=True)
    (folder / "program-1").write_bytes(b"of a process that was killed")
    worker = cluster.start_worker(2)
    cluster.workers.append(worker)
    assert not folder.exists()
    answer = queue.SimpleQueue()

    def lose_lease():
        worker._job(AttemptId("j1-p0", 0, 0, 0))
        was_there = folder.exists()
        worker.lose_lease()
        answer.put((was_there, folder.exists()))

    worker_pool().loop.soon(lose_lease)
    assert answer.get(timeout=20) == (True, False)


def test_a_worker_with_a_copied_directory_is_refused_and_the_original_is_unharmed(cluster, tmp_path):
    (tmp_path / "machine-2").mkdir()
    shutil.copy(tmp_path / "machine-0/lock", tmp_path / "machine-2")
    wait_for(lambda: len(cluster.server.worker_connections) == 2)
    cluster.workers.append(cluster.start_worker(2))
    wait_for(lambda: any("has the same name" in note for note in cluster.notes))
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        parts = [result.output for half, result in executor.run(work.count_step(6)) if half == 1]
    assert lines_of(parts) == work.answer()
    assert not any("stopping all attempts" in note for note in cluster.notes)


def test_an_unreachable_worker_is_notified_and_gets_no_task(cluster, tmp_path):
    closed = f"127.0.0.1:{reserved_port()}"
    wait_for(lambda: cluster.server.coordinator.scheduler.slots("") == 2)
    apart = cluster.start_worker(2, closed)
    end = "the connection to the coordinator has ended"
    wait_for(lambda: any(end in note for note in cluster.notes))
    (said,) = {note for note in cluster.notes if end in note}
    assert closed in said and "connection refused" in said and "--advertise" in said
    assert cluster.server.coordinator.scheduler.slots("") == 2
    cluster.workers.append(apart)


def test_outputs_travel_without_tls_if_a_worker_wants_that(cluster, tmp_path):
    for worker in (2, 3):
        cluster.workers.append(cluster.start_worker(worker, is_plain=True))
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        wait_for(lambda: cluster.server.coordinator.scheduler.slots("") == 4)
        parts = [result.output for half, result in executor.run(work.count_step(8)) if half == 1]
    assert lines_of(parts) == work.answer()


def see_folder_seldom(monkeypatch, often):
    """Has workers see the driver's folder for only one of so many attempts; 0: never."""
    attempts = itertools.count(1)
    get = StepContextCache.get

    def get_seldom(contexts, name):
        context = copy.copy(get(contexts, name))
        if not often or next(attempts) % often:
            context.folder = (b"/", b"no-such-mark", b"")
        return context

    monkeypatch.setattr(StepContextCache, "get", get_seldom)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("often", [0, 1, 2])
def test_parts_come_to_the_output_by_whichever_way_there_is(cluster, tmp_path, monkeypatch, often):
    see_folder_seldom(monkeypatch, often)
    fetched = []
    fetch = ArrivingOutputs.fetch
    monkeypatch.setattr(ArrivingOutputs, "fetch", lambda *args, **options: fetched.append(fetch(*args, **options)))
    (tmp_path / "rows.csv").write_text("land,town\n" + "".join(f"{n % 3},{n}\n" for n in range(2000)))
    rows = mr.read_csv(tmp_path / "rows.csv")
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    for number, writes in enumerate([{"partition_by": ["land"]}, {}]):
        for name, executor in (("there", there), ("here", mr.Inline())):
            rows.write_csv(tmp_path / f"{name}{number}", **writes, executor=executor)
        compared = filecmp.dircmp(tmp_path / f"there{number}", tmp_path / f"here{number}", ignore=["_identity"])
        assert compared.left_list == compared.right_list and not compared.diff_files
        assert not any(one.diff_files or one.left_only for one in compared.subdirs.values())
    assert bool(fetched) == (often != 1)


def test_parts_that_are_lost_after_their_list_was_fetched_are_made_again(cluster, tmp_path, monkeypatch):
    see_folder_seldom(monkeypatch, 0)
    begin = ArrivingOutputs._on_output_fetched
    lost = []

    def lose_parts(self, output, news):
        if not lost:
            lost.extend(glob.glob(b"%s/machine-*/jobs/*/*.part-1" % cluster.folder))
            for path in lost:
                os.unlink(path)
        begin(self, output, news)

    monkeypatch.setattr(ArrivingOutputs, "_on_output_fetched", lose_parts)
    (tmp_path / "rows.csv").write_text("land,town\n" + "".join(f"{n % 3},{n}\n" for n in range(2000)))
    rows = mr.read_csv(tmp_path / "rows.csv")
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    for name, executor in (("there", there), ("here", mr.Inline())):
        rows.write_csv(tmp_path / name, partition_by=["land"], executor=executor)
    assert lost
    for part in (tmp_path / "here").glob("land=*/*"):
        assert (tmp_path / "there" / part.relative_to(tmp_path / "here")).read_bytes() == part.read_bytes()


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "broadcasts"), [(table_steps.TABLE_BYTES, 2), (5000, 1)])
def test_workers_fetch_the_table_files_of_joins(cluster, tmp_path, monkeypatch, limit, broadcasts):
    (tmp_path / "rows.csv").write_text("k,v\n" + "".join(f"{n},{n * 7 % 3000}\n" for n in range(3000)))
    rows = mr.read_csv(tmp_path / "rows.csv")
    some = rows.join(rows.where(mr.col("v") < 900), "k", "semi")
    groups = some.join(rows.select(v=mr.col("k"), w=mr.col("v")), "v", "left").group_by("w").agg(k=mr.sum("k"))
    groups.write_csv(tmp_path / "here", executor=mr.Inline())
    monkeypatch.setattr(broadcast_joins, "BROADCAST_BYTES", 0)
    monkeypatch.setattr(table_steps, "PRIVATE_BYTES", -1)
    monkeypatch.setattr(table_steps, "TABLE_BYTES", limit)
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    assert groups.write_csv(tmp_path / "there", executor=there).counters["adaptive_broadcasts"] == broadcasts
    assert (tmp_path / "there/part-00000").read_bytes() == (tmp_path / "here/part-00000").read_bytes()


@pytest.mark.slow
def test_workers_share_the_partitions_of_a_loops_input(cluster, tmp_path, monkeypatch):
    (tmp_path / "edges.csv").write_text("a,b\n" + "".join(f"p{n % 500},p{n * n % 499}\n" for n in range(3000)))
    edges = mr.read_csv(tmp_path / "edges.csv")
    run = partitioned_groups.run_in_place
    parts = []

    def once(counts):
        return edges.join(counts, "a").select("n", a=mr.col("b")).group_by("a").agg(n=mr.sum("n"))

    counts = edges.group_by("a").agg(n=mr.count()).iterate(once, 3)
    counts.write_csv(tmp_path / "here", executor=mr.Inline())
    monkeypatch.setattr(loop_inputs, "INPUT_BYTES_MIN", 0)
    monkeypatch.setattr(partitioned_groups, "run_in_place", lambda *given: parts.append(run(*given)) or parts[-1])
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    counts.write_csv(tmp_path / "there", executor=there)
    assert len(parts) == 2 and all(len(some) > 1 for some in parts)
    assert (tmp_path / "there/part-00000").read_bytes() == (tmp_path / "here/part-00000").read_bytes()


@pytest.mark.slow
def test_a_task_may_take_more_memory_than_its_driver_has(cluster, tmp_path):
    more = {"memory": "64MiB", "resources": {"memory": "200MiB"}}
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token", **more)
    assert mr.from_items(range(9)).map(lambda number: number + 1).collect(executor=there) == list(range(1, 10))

"""Jobs on a cluster whose driver has died, was interrupted or has left, and later runs that go on with them."""

import contextlib
import os
import time

import pytest

from mrcore.errors import JobDetached, MrcoreError
from mrcore.executors.base import Merge, Step
from mrcore.executors.job_events import AttemptBegan, Watcher
from mrcore.testing.executor_work import PARTITIONS, Work, failing, lines_of


class Attempts(Watcher):
    """Counts attempts that began."""

    count = 0

    def say(self, event):
        self.count += isinstance(event, AttemptBegan)


def test_reduce_tasks_that_were_begun_with_a_wrong_guess_do_not_count(cluster, tmp_path):
    def wrong(record, ctx):
        yield 6, 6

    work = Work(tmp_path / "job")
    watcher = Attempts()
    guessed = work.python_specs(PARTITIONS, wrong)
    step = work.count_step(6)
    step = step._replace(merge=step.merge._replace(guess=lambda results: guessed))
    for _ in range(2):
        with contextlib.suppress(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
            before = watcher.count
            parts = [result.output for half, result in executor.run(step, watcher) if half == 1]
            assert lines_of(parts) == work.answer()
            left = [name for name in os.listdir(work.folder) if name.count(b".") == 2]  # others go with the folder
            assert sorted(left) == sorted(os.path.basename(part) for part in parts)
            raise KeyboardInterrupt
    assert watcher.count == before, "the second run has found what is right"


@pytest.mark.sampled(2)
@pytest.mark.parametrize("removed", [False, True])
def test_a_later_run_reuses_finished_work(cluster, tmp_path, removed):
    work = Work(tmp_path / "job")
    step = None
    seen = []
    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
        step = work.count_step(6)
        parts = [result.output for half, result in executor.run(step) if half == 1]
        if removed:
            executor.remove(parts)
        raise KeyboardInterrupt
    watcher = Attempts()
    with cluster.executor(work.folder, durable=True) as executor:
        assert executor.is_done(0) != removed and not executor.is_done(1)
        seen = [result.output for half, result in executor.run(step, watcher) if half == 1]
        assert lines_of(seen) == work.answer()
    assert watcher.count == (6 + PARTITIONS if removed else 0)


def test_a_later_run_recomputes_outputs_that_the_driver_consumed(cluster, tmp_path):
    """The outputs of the last step were read and removed, as for a result in memory, and then those of the first."""
    work = Work(tmp_path / "job")

    def run(executor):
        runs = [result.output for _, result in executor.run(Step("map", work.map_specs(2), stays=True))]
        step = Step("reduce", work.reduce_specs(tuple(map(os.path.basename, runs))))
        return runs, [result.output for _, result in executor.run(step)]

    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
        runs, parts = run(executor)
        for path in parts:
            os.unlink(path)
        executor.remove(runs)
        raise KeyboardInterrupt
    with cluster.executor(work.folder, durable=True) as executor:
        assert not executor.is_done(1) and not executor.is_done(0)
        assert lines_of(run(executor)[1]) == work.answer()


def test_tasks_that_were_done_before_an_interrupt_are_not_done_again(cluster, tmp_path):
    work = Work(tmp_path / "job")
    watcher = Attempts()
    maps = [*work.map_specs(4), work.endless_spec(4)]
    step = work.count_step(0)._replace(tasks=maps)
    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
        for count, _ in enumerate(executor.run(step), start=1):
            if count == 4:
                raise KeyboardInterrupt
    assert not any(worker.running() for worker in cluster.workers)
    with cluster.executor(work.folder, durable=True) as executor:
        found = executor.run(step, watcher)
        for _ in range(4):
            next(found)
        with open(maps[-1].spans[0].path, "wb"):
            pass  # the last task reads that
        parts = [result.output for half, result in found if half == 1]
    assert lines_of(parts) == work.answer() and watcher.count == 1 + PARTITIONS


@pytest.mark.slow
def test_a_run_interrupted_in_the_reduce_phase_resumes(cluster, tmp_path):
    def unhurried(record, ctx):
        time.sleep(0.3)
        yield 1, 1

    work = Work(tmp_path / "job")
    specs = work.python_specs(3, unhurried)
    merge = Merge("reduce", 3, lambda results: specs)
    step = Step("map", work.map_specs(2), merge)
    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
        for half, _ in executor.run(step):
            if half == 1:
                raise KeyboardInterrupt  # two workers have one task each, so the third is not done
    with cluster.executor(work.folder, durable=True) as executor:
        assert [half for half, _ in executor.run(step)].count(1) == 3


def test_a_driver_may_leave_its_job_and_fetch_it_later(cluster, tmp_path):
    work = Work(tmp_path / "job")
    found = []
    runs = 0
    step = work.count_step(6)
    while not found:
        runs += 1
        with contextlib.suppress(JobDetached), cluster.executor(work.folder, durable=True, detaches=True) as executor:
            found = list(executor.run(step))
    assert lines_of([result.output for half, result in found if half == 1]) == work.answer()
    assert [half for half, _ in found].count(0) == 6  # their counters are the job's, too
    assert runs > 2  # at least once for each half


def test_a_failed_job_can_be_left_for_a_later_run(cluster, tmp_path):
    work = Work(tmp_path / "job")
    specs = work.python_specs(1, failing)
    with pytest.raises(MrcoreError, match="no such luck"), cluster.executor(work.folder, durable=True) as executor:
        list(executor.run(Step("map", specs)))


def test_a_part_that_came_while_there_was_no_driver_is_found(cluster, tmp_path):
    work = Work(tmp_path / "job")
    step = Step("map", work.map_specs(2))
    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder, durable=True) as executor:
        parts = [result.output for _, result in executor.run(step)]
        for path in parts:
            os.rename(path, path + b".0")  # the names of the first attempts
        os.unlink(os.path.join(work.folder, b"cluster-0"))  # the driver has not heard of them
        raise KeyboardInterrupt
    watcher = Attempts()
    with cluster.executor(work.folder, durable=True) as executor:
        assert sorted(result.output for _, result in executor.run(step, watcher)) == sorted(parts)
    assert watcher.count == 0

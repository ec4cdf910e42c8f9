"""The journal of a job that can be gone on with: two syncs a step, and not by the thread that hears workers."""

import itertools
import threading

from mrcore.executors.base import Step
from mrcore.executors.local.executor import JobFiles, LocalExecutor
from mrcore.plan.options import RetryPolicy
from mrcore.storage.journals.disk import RealFile
from mrcore.testing.executor_work import Work


def test_a_step_of_one_task_costs_two_syncs(tmp_path, monkeypatch):
    """One before it begins, and one before its output counts."""
    sync = RealFile.sync
    threads = []
    work = Work(tmp_path)
    monkeypatch.setattr(RealFile, "sync", lambda file: threads.append(threading.current_thread().name) or sync(file))
    files = JobFiles(work.folder, work.folder, durable=True)
    with LocalExecutor(1, files, RetryPolicy()) as executor:
        counts = []
        for _ in range(6):
            list(executor.run(Step("map", work.map_specs(1))))
            counts.append(len(threads))
        assert [after - before for before, after in itertools.pairwise(counts)] == [2] * 5
        assert set(threads[-10:]) == {"mrcore-journal"}

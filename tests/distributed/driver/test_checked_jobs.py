"""Jobs whose workers check each other's results, on real workers: some lie, some give readers other bytes."""

import contextlib
import os
import random

import pytest
from compared_jobs import JOBS, digests, write_jobs

from mrcore.distributed.driver import opening
from mrcore.distributed.driver.checked_jobs import CHECKED_BYTES, check_targets, describe_verification_cost
from mrcore.distributed.worker.worker import Worker
from mrcore.engine.spec import PartWrite
from mrcore.errors import UsageError, UserCodeError
from mrcore.executors.base import Step
from mrcore.executors.job_events import Noted
from mrcore.storage.intermediate.runfile import RunWriter
from mrcore.testing.executor_work import PARTITIONS, EventRecorder, Work, lines_of
from mrcore.wire.cluster_messages import AttemptFinished
from tests.distributed.liars import fare, predicted
from tests.distributed.small_cluster import SmallCluster, wait_for


@pytest.mark.slow
def test_a_liar_is_named_the_output_is_right_and_the_checks_cost_what_the_page_says(tmp_path):
    found = fare(tmp_path, 60, 5, 1)
    assert (found.is_right, found.evicted) == (True, [found.liar])
    assert found.attempts - 63 == pytest.approx(predicted(63, 5), rel=0.2)


@pytest.mark.slow
def test_without_checks_a_lying_worker_corrupts_the_output(tmp_path):
    found = fare(tmp_path, 60, 5, 0)
    assert (found.is_right, found.evicted) == (False, [])


@pytest.mark.slow
def test_honest_workers_agree_whatever_the_job_and_write_the_bytes_of_one_machine(shell, tmp_path):
    write_jobs(shell.folder)
    with contextlib.closing(SmallCluster(tmp_path, workers=3)) as cluster:
        where = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", "../token"
        for number, job in enumerate(JOBS.values()):
            found = []
            for name, how in (("here", ("-j", "2")), ("there", (*where, "--verify-tasks", "1"))):
                done = shell.run(*job, "-o", f"{name}-{number}", "-R", "2", "--split", "60KB", *how)
                assert done.status == 0, done.err
                found.append(digests(shell.folder / f"{name}-{number}"))
            assert found[0] == found[1]
            assert b"each task runs 2 times, on different workers" in done.err
        assert not cluster.server.coordinator.scheduler.ledger.evicted


@pytest.mark.slow
def test_honest_workers_agree_whatever_tasks_they_have_run_before(shell, tmp_path):
    (shell.folder / "lines").write_text("".join(f"{number % 7}\n" for number in range(240_000)))
    (shell.folder / "ones.py").write_text(
        "import mrcore as mr\n"
        "def job(paths): return mr.read_text(paths).map(lambda line: (line, 1)).group_by_key().map_values(sum)"
    )
    with contextlib.closing(SmallCluster(tmp_path, workers=3)) as cluster:
        where = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", "../token"
        done = shell.run("run", "ones.py:job", "lines", "-o", "out/", "--split", "60KB", *where, "--verify-tasks", "1")
        assert done.status == 0, done.err
        assert not cluster.server.coordinator.scheduler.ledger.evicted


def test_a_nondeterministic_function_is_named_and_no_worker_is_evicted(tmp_path):
    def moody(record, ctx):
        yield "key", random.SystemRandom().random()

    work = Work(tmp_path / "job")
    with contextlib.closing(SmallCluster(tmp_path, workers=3)) as cluster:
        with (
            pytest.raises(UserCodeError, match=r"\Amap task 0 .* gives another result each time: .*--verify-tasks"),
            cluster.executor(work.folder, verify_tasks=1) as executor,
        ):
            list(executor.run(Step("map", work.python_specs(1, moody))))
        assert not cluster.server.coordinator.scheduler.ledger.evicted


class SwappingWorker(Worker):
    """Says the right digest of each run file that it makes, and then gives readers another file."""

    swapped = 0

    def _report_to_coordinator(self, message):
        path = self._output_path(message) if isinstance(message, AttemptFinished) else b""
        if path and message.attempt.job.endswith("p0") and os.path.lexists(path):
            self.swapped += 1
            os.unlink(path)
            with RunWriter(path, PARTITIONS, sync=False) as run:
                for partition in range(PARTITIONS):
                    run.segment(partition, [b"\x03lie\x01"], lambda: 1)
        super()._report_to_coordinator(message)


@pytest.mark.slow
def test_readers_refuse_bytes_that_were_not_agreed_on(tmp_path):
    """One of three workers holds some of twelve outputs, and gives others; those tasks run again."""
    work = Work(tmp_path / "job")
    with contextlib.closing(SmallCluster(tmp_path, workers=3, kinds=[SwappingWorker])) as cluster:
        with cluster.executor(work.folder, verify_tasks=1) as executor:
            found = list(executor.run(work.count_step(12)))
            lines = lines_of([result.output for half, result in found if half == 1])
        assert sorted(lines) == work.answer()
        assert cluster.workers[0].swapped
        said = [note for note in cluster.notes if "verified result" in note]  # none if it happens to hold no output
        assert all(f"worker {cluster.workers[0].name} serves" in note for note in said)


@pytest.mark.slow
def test_a_restarted_coordinator_resumes_with_its_recorded_answers(tmp_path):
    work = Work(tmp_path / "job")
    notes = EventRecorder()
    with contextlib.closing(SmallCluster(tmp_path, workers=3)) as cluster:
        with cluster.executor(work.folder, verify_tasks=1) as executor:
            results = executor.run(Step("map", work.map_specs(20)), notes)
            next(results)
            cluster.server.close()
            cluster.start_server()
            assert len(list(results)) == 19
        assert not cluster.server.coordinator.scheduler.ledger.evicted


@pytest.mark.slow
def test_the_cost_of_checks_is_reported_first_and_too_few_workers_are_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(opening, "SETTLE_S", 0.3)  # how long a driver waits for more workers
    assert describe_verification_cost(2, 3).startswith(
        "each task runs 3 times, on different workers: the job takes about 3 times"
    )
    work = Work(tmp_path / "job")
    notes = EventRecorder()
    with contextlib.closing(SmallCluster(tmp_path, workers=1)) as cluster:
        wait_for(cluster.server.coordinator.scheduler.hosts)
        with (
            pytest.raises(UsageError, match="--verify-tasks 1 needs 2 workers, but there is 1 worker: start more"),
            cluster.executor(work.folder, verify_tasks=1, opener=notes),
        ):
            pass
        assert not notes.of(Noted)


def test_output_in_several_folders_is_refused(tmp_path):
    (spec,) = Work(tmp_path).map_specs(1)
    spec = type(spec)(0, spec.source, spec.operators, PartWrite(folders=("a",)), CHECKED_BYTES)
    with pytest.raises(UsageError, match="single output directory"):
        check_targets([spec])

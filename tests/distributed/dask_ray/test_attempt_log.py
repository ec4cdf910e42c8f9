"""What the worker of a resumed job takes over from those before it."""

import os
import tempfile

import pytest

from mrcore.base.ids import AttemptId
from mrcore.distributed.dask_ray.attempt_log import AttemptLog, Handover, SupersededError, decode_log
from mrcore.wire.cluster_messages import AttemptFinished


def new_log(tmp, run, job="job", output="output", node="node", replaces=True):
    """Returns the log of a new worker, and by task whether it has got the output."""
    work = os.fsencode(tempfile.mkdtemp(prefix="mrcore-", dir=tmp))
    log = AttemptLog(work, Handover(job, run, output, node, replaces=replaces))
    log.folder.mkdir(parents=True)
    return log, {record.task: record.holder == "successor" for record in log.take_over("successor")}


def finish(log, task):
    attempt = AttemptId("job-p0", 0, task, 0)
    (log.folder / str(attempt)).write_text("output")
    log.append(AttemptFinished(attempt, 1, str(attempt), 6, b"checksum", {}), "worker")


def test_only_finished_outputs_move_through_several_runs(tmp_path):
    first, _ = new_log(tmp_path, 0)
    finish(first, 0)
    finish(first, 1)
    (first.folder / "job-p0.0.1.0").unlink()
    for name in ("job-p0.0.0.0.part-3", "job-p0.0.2.0", "job-p0.0.0", "program-0"):
        (first.folder / name).touch()
    second, _ = new_log(tmp_path, 1)
    finish(second, 5)
    third, held = new_log(tmp_path, 2)
    assert held == {0: True, 1: False, 5: True}
    assert sorted(os.listdir(third.folder)) == ["job-p0.0.0.0", "job-p0.0.0.0.part-3", "job-p0.0.5.0"]
    assert list(tmp_path.rglob("finished-*")) == [third.path]


def test_a_superseded_run_cannot_reclaim_the_log(tmp_path):
    later, _ = new_log(tmp_path, 1)
    finish(later, 0)
    with pytest.raises(SupersededError):
        new_log(tmp_path, 0)
    assert new_log(tmp_path, 2)[1] == {0: True}


@pytest.mark.parametrize(
    ("other", "stays"),
    [
        ({"node": "other"}, True),
        ({"job": "other", "output": "other"}, True),
        ({"job": "other", "replaces": False}, True),
        ({"job": "other"}, False),
    ],
)
def test_only_a_job_that_replaces_the_output_ends_the_wait(tmp_path, other, stays):
    first, _ = new_log(tmp_path, 0)
    finish(first, 0)
    assert new_log(tmp_path, 0, **other)[1] == {}
    assert first.path.exists() == stays


def test_a_record_that_was_written_in_part_costs_no_other(tmp_path):
    log, _ = new_log(tmp_path, 0)
    finish(log, 0)
    record = log.path.read_bytes()
    for size in range(len(record)):
        assert len(decode_log(record + record[:size] + record)) == 2

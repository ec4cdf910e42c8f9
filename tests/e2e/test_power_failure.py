"""Which outputs of tasks a job syncs, and what --resume does after a power failure has damaged the others."""

import os
import sys

import pytest
from marked_jobs import FILES, MAPS, REDUCERS, MarkedJob

# Every process of the job imports this as sitecustomize.
LOG_SYNCS = """
import os
def fsync(fd, real=os.fsync, log=os.path.abspath("synced")):
    real(fd)
    with open(log, "a") as file:
        print(os.path.basename(os.readlink(f"/proc/self/fd/{fd}")), file=file)
os.fsync = fsync
"""
WITH_PERIOD = """
import os, sys
from mrcore.executors.local import job
from mrcore.cli.main import main
job.UNSYNCED_S = float(os.environ["UNSYNCED_S"])
sys.exit(main())
"""
REDUCES = tuple((1, task) for task in range(REDUCERS))


def logging_job(shell, unsynced_s):
    job = MarkedJob(shell)
    job.expected = job.undisturbed()
    os.mkdir(job.folder / "site")
    shell.write("site/sitecustomize.py", LOG_SYNCS.encode())
    path = os.pathsep.join(filter(None, [str(job.folder / "site"), shell.env.get("PYTHONPATH")]))
    shell.env.update(PYTHONPATH=path, UNSYNCED_S=str(unsynced_s))
    shell.command = [sys.executable, "-P", "-c", WITH_PERIOD]
    return job


def take_synced(job):
    """Stage and task of the first step's outputs that were synced since the last call."""
    names = [name.split(".") for name in (job.folder / "synced").read_text().split()]
    (job.folder / "synced").unlink()
    return {(int(name[1]), int(name[2])) for name in names if name[0] == "p0"}


@pytest.mark.slow
def test_a_power_failure_costs_only_the_map_tasks_of_the_first_seconds(shell):
    job = logging_job(shell, 3600)
    job.hold("reduce.2")
    job.kill_once(lambda: job.has_committed(*MAPS, *REDUCES[:2]))
    assert take_synced(job) == set(REDUCES[:2])
    # An unsynced file may be missing, short, or have blocks that were never written.
    files = [job.work_file(*task) for task in MAPS]
    files[0].unlink()
    os.truncate(files[1], 0)
    for file in files[2:]:
        file.write_bytes(bytes(file.stat().st_size))
    job.let_go()
    job.resume()
    assert job.output() == job.expected
    assert job.marks() == dict.fromkeys(range(FILES), 2)
    assert (job.marks("reduce")[0], job.marks("reduce")[1]) == (1, 1)
    assert take_synced(job) == {*MAPS, REDUCES[2]}, "a resumed job syncs from its start"


@pytest.mark.slow
def test_map_tasks_that_end_later_are_synced(shell):
    job = logging_job(shell, 0)
    assert job.run().status == 0
    assert take_synced(job) == {*MAPS, *REDUCES}

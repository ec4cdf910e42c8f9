"""Jobs on a cluster whose machines and processes fail: N13, N14, N18, N19 and N23 of experiments.md."""

import re
import time

import pytest
from lab_cluster import COUNT_WORDS, WORK_HARD
from lab_room import HOME, MRCORE, SOURCES

soak = pytest.mark.soak


def stop_for(machine, what, seconds):
    """Stops the process of a command for a time."""
    pid = next(pid for pid, command in machine.room.processes().items() if what in command)
    machine.run("kill", "-STOP", str(pid))
    time.sleep(seconds)
    machine.run("sh", "-c", f"kill -CONT {pid} 2>&- || :")


@soak
def test_a_worker_that_was_stopped_is_replaced_and_comes_back(cluster):
    """N13: A worker gets SIGSTOP for 20 s. It loses its lease, and rejoins."""
    job = cluster.submit()
    stopped = cluster.workers[0]
    stop_for(stopped, "mrcore worker", 20)
    repeated, lost, charged = cluster.check(job)
    assert repeated and lost and not charged
    assert cluster.check(cluster.submit()) == (0, 0, 0)


@soak
def test_a_process_that_was_stopped_is_killed_by_its_worker(cluster):
    """N13: The process of a task gets SIGSTOP. Its worker kills it after 15 s."""
    job = cluster.submit()
    stop_for(cluster.workers[0], "executors.worker", 20)
    assert cluster.check(job) == (1, 0, 1)


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [1, pytest.param(8, marks=soak), pytest.param(30, marks=soak)])
def test_a_job_resumes_after_coordinator_and_driver_were_killed(cluster, seconds):
    """N14: Coordinator and driver are killed and restarted. ``--resume`` finishes the job, and reuses all outputs."""
    job = cluster.submit()
    cluster.kill_coordinator()
    job.process.kill()
    job.process.communicate()
    time.sleep(seconds)
    held = sum(map(cluster.outputs, cluster.workers))
    cluster.start_coordinator()
    repeated, lost, charged = cluster.check(cluster.start(*job.words, "--resume"))
    assert (lost, charged) == (0, 0) and held
    assert repeated <= (len(cluster.workers) if seconds > 10 else 0), "only what ran"


@pytest.mark.slow
def test_a_task_moves_away_from_a_full_disk(cluster):
    """N18: w1's disk is full. The task moves to another machine, and the job's record has the error."""
    job = cluster.submit()
    full = cluster.workers[0]
    with cluster.map_tasks_paused():  # on a busy machine, filling the disk takes longer than all map tasks
        ballast = full.fill_disk()
    assert cluster.check(job) == (1, 0, 1)
    assert any(text.startswith("no space left on w1: work: free some") for text in cluster.last["errors"])
    cluster.restart(full)  # it would get no work for half a minute
    assert cluster.check(cluster.start(*COUNT_WORDS)).charged == 1, "it cannot even have the job's files"
    assert any("mrcore worker" in command for command in full.room.processes().values())
    ballast.unlink()
    cluster.restart(full)


@soak
def test_second_attempts_help_a_slow_machine_which_keeps_its_lease(cluster):
    """N19: w1 runs a tenth of the time. Speculative attempts win, and w1 keeps its lease."""
    slow = cluster.workers[0]
    before = cluster.log(slow)
    with slow.slowed():
        assert cluster.check(cluster.start(*WORK_HARD)).charged == 0
    assert cluster.last["phases"][0]["speculative"] > 0
    assert cluster.log(slow) == before, "neither its lease nor its connection has ended"


def install_other_release(machine):
    """Puts another release of the package on a disk, and returns its command."""
    machine.run("sh", "-c", f"rm -rf mrcore && cp -rs {SOURCES}/mrcore mrcore")
    version = machine.disk / "mrcore/version.py"
    text = version.read_text()
    version.unlink()
    version.write_text(text.replace('__version__ = "', '__version__ = "9'))
    return ("env", f"PYTHONPATH={HOME}", *MRCORE)


@pytest.mark.slow
def test_each_job_runs_on_workers_of_its_release(cluster):
    """N23: w1 runs another release. Each job runs only on the workers of its own."""
    updated = cluster.workers[0]
    command = install_other_release(updated)
    cluster.restart(updated, command)
    install_other_release(cluster.centre)
    for how, names in ((MRCORE, {"w2", "w3"}), (command, {"w1"})):
        assert cluster.check(cluster.start(*COUNT_WORDS, command=how)) == (0, 0, 0)
        assert {one["worker"].partition("-")[0] for one in cluster.last["workers"]} == names
    cluster.restart(updated)


@soak
def test_a_job_that_no_worker_can_run_names_the_closest_match(cluster):
    job = cluster.start(*COUNT_WORDS, command=install_other_release(cluster.centre))
    said = job.process.stderr.readline()
    job.process.terminate()
    job.process.communicate()
    assert re.search(rb"the job waits: no worker has its build, mrcore 9.*: w\d-\w+ has mrcore \d", said), said

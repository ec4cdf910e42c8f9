"""Jobs that a driver has left to a cluster, what a driver waits for, and what it hears of what functions print."""

import json
import os
import queue
import time

import pytest

import mrcore as mr
from mrcore.distributed.driver import opening
from mrcore.errors import MrcoreError
from mrcore.executors.base import Step
from mrcore.executors.job_events import AttemptBegan, AttemptEnded, Noted, Watcher
from mrcore.executors.local.pool import worker_pool
from mrcore.net.addresses import Address
from mrcore.scheduler.records import AttemptCommitted, encode_record
from mrcore.storage.job_history.history_reader import find_job
from mrcore.testing.executor_work import Work
from mrcore.wire.driver_messages import JobOpened, RecordWritten
from tests.distributed.small_cluster import wait_for
from tests.net.ports import reserved_port


@pytest.fixture(autouse=True)
def history(tmp_path, monkeypatch):
    """A place of its own for records of jobs."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))


@pytest.fixture
def detach(cluster, tmp_path, shell):
    """Leaves a word count to the cluster, and returns the name that it has there."""
    (tmp_path / "text").write_text("a b a\n")
    where = "--executor", "cluster", "--coordinator", cluster.server.addresses[0], "--token-file", tmp_path / "token"

    def run(*more):
        done = shell.run("wordcount", *where, "--detach", *more, "-o", tmp_path / "out", tmp_path / "text")
        assert b"the job continues on the cluster" in done.err
        return find_job("last").status()["cluster_job"]

    return run


def waiting(cluster):
    return list(cluster.server.coordinator.scheduler.ledger.waiting)


def test_a_job_that_was_left_to_the_cluster_can_be_cancelled(cluster, detach, shell):
    name = detach()
    assert find_job("last").state == "detached"
    assert waiting(cluster) == [name]
    done = shell.run("jobs", "cancel", "last")
    assert (done.status, find_job("last").state) == (0, "cancelled")
    wait_for(lambda: not cluster.server.steps_of(name))
    wait_for(lambda: not waiting(cluster))


def test_a_cluster_shows_its_workers_and_jobs_and_ends_one_whose_record_is_gone(cluster, detach, shell):
    shell.env |= {
        "MRCORE_COORDINATOR": cluster.server.addresses[0],
        "MRCORE_TOKEN_FILE": os.fsdecode(cluster.folder + b"/token"),
    }
    name = detach()
    wait_for(lambda: all(cluster.server.steps_of(name).values()))
    shown = json.loads(shell.run("cluster", "show", "--json").out)
    assert sorted(worker["name"] for worker in shown["workers"]) == sorted(one.name for one in cluster.workers)
    assert [(one["state"], one["slots"], len(one["addresses"])) for one in shown["workers"]] == [("live", 1, 1)] * 2
    ((job,),) = [shown["jobs"]]
    assert (job["name"], job["driver"], job["tasks"], job["done"]) == (name, "detached", job["done"], job["tasks"])
    text = shell.run("cluster", "show").out.decode()
    assert text.startswith("worker ") and f"{name}  detached" in text
    assert shell.run("cluster", "cancel", name).out.decode() == f"job {name}: cancelled\n"
    assert shell.run("cluster", "show").out.endswith(b"\nno job\n")
    shell.run("cluster", "cancel", name).failed(2, "no job", "mrcore cluster show")


def test_a_job_that_was_left_to_the_cluster_ends_there_when_its_output_is_overwritten(cluster, detach):
    first = detach()
    second = detach("--overwrite")
    assert waiting(cluster) == [second] != [first]


def test_the_next_coordinator_knows_which_jobs_wait_for_a_driver(cluster, detach):
    """Also those of mrcore 0.7, which had a folder for each."""
    name = detach()
    cluster.server.close()
    os.makedirs(cluster.folder + b"/state/detached/jold")
    cluster.start_server()
    assert waiting(cluster) == [name, "jold"]
    assert cluster.server.driver_sessions[name].is_detached
    assert not os.path.exists(cluster.folder + b"/state/detached")


class Notes(Watcher):
    """Keeps what is said to the user."""

    def __init__(self):
        self.texts = []

    def say(self, event):
        self.texts += [event.text] if isinstance(event, Noted) else []


def test_a_driver_says_what_it_waits_for_when_the_coordinator_does_not_answer(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(opening, "CONNECT_S", 0.5)
    cluster.addresses = (Address("127.0.0.1", reserved_port()),)
    notes = Notes()
    with pytest.raises(MrcoreError), cluster.executor(tmp_path, opener=notes):
        pass
    assert [text for text in notes.texts if "refused" in text] == notes.texts[:1]


def test_text_printed_on_workers_reaches_the_job_log(cluster, tmp_path, shell):
    def talk(number):
        print("looks at", number)
        return number

    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    mr.from_items([7]).map(talk).collect(executor=there)
    assert shell.run("jobs", "logs", "last").out == b"looks at 7\n"
    events = {event.name: event.fields["at"] for event in find_job("last").events()}
    assert events["start"] < events["note"] < events["end"]


class Interrupting(Watcher):
    """Interrupts the job when an attempt has begun, and keeps how attempts end."""

    def __init__(self):
        self.has_begun = False
        self.ends = []

    def say(self, event):
        self.has_begun |= isinstance(event, AttemptBegan)
        self.ends += [(event.outcome, event.error)] if isinstance(event, AttemptEnded) else []

    def check(self):
        if self.has_begun:
            raise KeyboardInterrupt


def test_attempts_that_end_with_an_interrupted_job_have_not_failed(cluster, tmp_path):
    def sleepy(record, ctx):
        time.sleep(60)
        yield 1, 1

    work = Work(tmp_path / "job")
    watcher = Interrupting()
    with pytest.raises(KeyboardInterrupt), cluster.executor(work.folder) as executor:
        list(executor.run(Step("map", work.python_specs(1, sleepy)), watcher))
    assert watcher.ends == [("cancelled", "")]


def test_the_history_names_the_cluster_on_which_a_job_ran(cluster, detach):
    detach()
    about = find_job("last").about
    assert about["coordinator"] == cluster.server.addresses[0] and "workers" not in about


def test_records_are_ignored_until_a_reconnected_driver_has_synced_its_step(cluster, tmp_path):
    """It may have missed some while it had no connection, which make no sense without each other."""
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        for _ in executor.run(work.count_step(2)):
            pass
        job = executor._job
        done = queue.SimpleQueue()
        step = next(iter(job._steps))
        again = AttemptCommitted(step, 0, 0, 7, "", 0, 0, {}, b"")

        def hear():
            job.take(JobOpened((), (), 1))
            job.take(RecordWritten(encode_record(again)))
            done.put(job.error_of(step))

        worker_pool().loop.soon(hear)
        assert done.get() is None

"""Attempts of a job in child processes, as the coordinator of a cluster sees them."""

import os
import queue
import signal
import time

import pytest
from msgspec.structs import replace
from task_programs import write_program
from task_specs import map_spec, python_map_spec

from mrcore.base.ids import AttemptId, CancelReason, FailureClass
from mrcore.distributed.worker import coordinator_proxy
from mrcore.distributed.worker.job_attempts import JobAttempts
from mrcore.engine.operators.program import Program
from mrcore.engine.spec import Span, encode_spec
from mrcore.executors.job_events import Watcher
from mrcore.executors.local.pool import ProcessEnvironment, worker_pool
from mrcore.executors.local.worker_slot import JobRecorder, WorkerSettings
from mrcore.executors.worker_process import environment
from mrcore.net.unix_socket import listen
from mrcore.storage.outputs.marked_folder import mark_folder
from mrcore.storage.outputs.partfile import file_check
from mrcore.wire import cluster_messages as wire

PATIENCE_S = 20


class Here:
    """Attempts of a job in a folder, and what they have said."""

    def __init__(self, folder):
        self.folder = os.fsencode(folder)
        self.said = queue.SimpleQueue()
        self.loop = worker_pool().loop
        settings = WorkerSettings(self.folder, self.folder, os.urandom(32), 0, 1, Watcher(), JobRecorder())
        self.attempts = self.call(
            lambda: JobAttempts(worker_pool(), settings, None, listen(self.folder), self.said.put)
        )
        self.count = 0

    def call(self, work):
        """The result of a call on the thread of the loop."""
        answer = queue.SimpleQueue()
        self.loop.soon(lambda: answer.put(work()))
        return answer.get(timeout=PATIENCE_S)

    def start(self, spec, places=None):
        attempt = AttemptId("job-p0", 0, spec.task, self.count)
        self.count += 1
        start = wire.StartAttempt(attempt, 77, encode_spec(spec), 0)
        self.call(lambda: self.attempts.start(start, ProcessEnvironment(environment(), places)))
        return attempt

    def end(self):
        """The next end of an attempt."""
        while not isinstance(message := self.said.get(timeout=PATIENCE_S), wire.AttemptFinished | wire.AttemptFailed):
            pass
        return message


@pytest.fixture
def here(tmp_path):
    here = Here(tmp_path)
    yield here
    here.call(here.attempts.close)


def words(folder, task=0):
    path = os.path.join(folder, b"text")
    with open(path, "wb") as file:
        file.write(b"to be or not to be ")
    return map_spec((Span(path, 0, 19, 19),), task=task)


def calling(folder, function):
    path = os.path.join(folder, b"code-%d" % len(os.listdir(folder)))
    code = write_program(path, Program((("map_record", function),)))
    text = words(folder).spans
    return python_map_spec(code, text), code.places


def test_an_attempt_leaves_its_file_and_says_so(here):
    tasks = [words(here.folder, task) for task in range(3)]  # before one begins: this writes their input
    attempts = [here.start(task) for task in tasks]
    ends = {end.attempt: end for end in (here.end() for _ in attempts)}
    assert sorted(ends) == attempts
    for attempt, end in ends.items():
        assert isinstance(end, wire.AttemptFinished) and end.output == str(attempt)
        assert file_check(os.path.join(here.folder, end.output.encode())) == (end.output_bytes, end.output_check.hex())
    assert here.call(here.attempts.running) == []


def test_a_result_is_synced_only_if_it_moves_into_the_folder_of_the_driver(here, tmp_path):
    (tmp_path / "driver").mkdir()
    shared = mark_folder(os.fsencode(tmp_path / "driver"))
    hidden = shared._replace(mark=b"on another machine")
    for folder, spans in ((shared, ["run", "sync", "publish"]), (hidden, ["run"])):
        here.start(replace(words(here.folder), sync=True, folder=tuple(folder)))
        assert [span[0] for span in here.end().spans] == spans


def test_a_process_that_dies_is_a_failure_at_its_record(here):
    def die(record, ctx):
        os.kill(os.getpid(), signal.SIGKILL)

    spec, places = calling(here.folder, die)
    attempt = here.start(spec, places)
    end = here.end()
    assert (end.attempt, end.failure, end.record.offset) == (attempt, FailureClass.LOST_WORKER, 0)
    assert "SIGKILL" in end.text
    here.start(words(here.folder))
    assert isinstance(here.end(), wire.AttemptFinished)


@pytest.mark.slow
def test_a_suspended_task_process_is_killed(here, monkeypatch):
    def stop(record, ctx):
        os.kill(os.getpid(), signal.SIGSTOP)

    monkeypatch.setattr(coordinator_proxy, "_STOPPED_NS", 10**9)
    spec, places = calling(here.folder, stop)
    attempt = here.start(spec, places)
    end = here.end()
    assert (end.attempt, end.failure) == (attempt, FailureClass.LOST_WORKER)
    assert "did not respond" in end.text


@pytest.mark.slow
@pytest.mark.parametrize("is_deaf", [False, True], ids=["it stops", "it takes no notice"])
def test_an_attempt_that_is_not_wanted_stops(here, is_deaf):
    def sleep(record, ctx):
        while True:
            try:
                ctx.log("here")  # the word to stop may come at once
                time.sleep(100)
            except BaseException:
                if not is_deaf:
                    raise

    spec, places = calling(here.folder, sleep)
    attempt = here.start(spec, places)
    assert here.said.get(timeout=PATIENCE_S).text == "here"
    here.call(lambda: here.attempts.cancel(wire.CancelAttempt(attempt, 77, CancelReason.JOB_ENDED)))
    end = here.end()
    assert (end.attempt, end.failure) == (attempt, FailureClass.CANCELLED)
    assert (end.error == "WorkerLostError") == is_deaf, "its process was killed"
    assert here.call(here.attempts.running) == []

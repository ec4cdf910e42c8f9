"""A driver leaves a coordinator that is silent, and says what it waits for."""

import contextlib
import os
import socket
import threading
import time
from types import SimpleNamespace

import msgspec
import pytest

from mrcore.distributed.coordinator import driver_session, server, step_waits
from mrcore.distributed.driver import driver_link, question, worker_wait
from mrcore.distributed.driver.driver_job import Cluster
from mrcore.distributed.driver.driver_link import MISSED_HEARTBEATS_MAX, DriverLink, link_to_leader
from mrcore.distributed.driver.question import ask
from mrcore.errors import JobCancelledError, MrcoreError, WorkerLostError
from mrcore.executors.base import Step, Watcher
from mrcore.executors.job_events import Noted
from mrcore.net import dialler, redialler
from mrcore.net.addresses import Address
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.process_clock import process_clock
from mrcore.plan.options import ClusterPlace
from mrcore.testing.executor_work import Work
from mrcore.wire.driver_messages import FROM_DRIVER, TO_DRIVER, DriverHeard, JobOpened, OpenJob
from mrcore.wire.leader_redirect import LedBy
from mrcore.wire.stamped_frames import StampedFrames
from mrcore.wire.view_messages import AskView, View
from tests.distributed.raft.test_group import run_job
from tests.distributed.small_cluster import SmallCluster, wait_for

OPENED = JobOpened((), (), 1)
HEARTBEAT = AskView(is_heartbeat=True)


class Story:
    """A link whose coordinators, owner and clock the test plays."""

    def __init__(self):
        self.sent = []
        self.taken = []
        self.waits = []
        self.errors = []
        self._now_ns = time.monotonic_ns()
        loop = SimpleNamespace(add=lambda client: None, watch=lambda *_: None)
        owner = SimpleNamespace(take=self.taken.append, link_waits=self.waits.append, link_failed=self.errors.append)
        dialling = SimpleNamespace(tick=lambda now_ns: None, schedule_retry=int, redirect_to=str)
        self.link = DriverLink(loop, OpenJob("job", "build"), owner, lambda *callbacks: dialling)

    def connect(self, address, answer=OPENED):
        frames = StampedFrames(process_clock())

        def send(data):
            self.sent += map(FROM_DRIVER.decode, frames.feed(data))

        self.link._adopt(AuthenticatedConnection(SimpleNamespace(fd=0, send=send, abort=int), None, b"", address))
        self.answer(answer)

    def answer(self, message):
        self.link._feed(StampedFrames(process_clock()).encode(TO_DRIVER.encode(message)))

    def pass_heartbeat(self, seconds=1000):
        self._now_ns += seconds * 10**9
        self.link.work(self._now_ns)

    def missed_until_left(self):
        self.pass_heartbeat()  # which is sent
        missed = 0
        while self.link.connection is not None:
            self.pass_heartbeat()
            missed += 1
        return missed


@pytest.mark.parametrize("answer", [DriverHeard(), View((), ())], ids=["this release", "earlier releases"])
def test_a_driver_stays_with_a_coordinator_that_answers_however_long_it_was_suspended_itself(answer):
    story = Story()
    story.connect("a:1")
    for _ in range(9):
        story.pass_heartbeat()
        story.answer(answer)
    assert story.sent[1:] == [HEARTBEAT] * 9
    assert DriverHeard() not in story.taken
    assert not story.waits


def test_earlier_releases_read_a_heartbeat_as_a_request_for_a_view():
    class ReleasedAskView(msgspec.Struct, array_like=True, tag="ask_view"):
        wants_metrics: bool = False

    assert msgspec.msgpack.decode(FROM_DRIVER.encode(HEARTBEAT), type=ReleasedAskView) == ReleasedAskView()


def test_a_driver_names_a_silent_coordinator_and_leaves_it():
    story = Story()
    for address in ("a:1", "b:1", "a:1"):
        story.connect(address)
        assert story.missed_until_left() == MISSED_HEARTBEATS_MAX
        assert story.waits.pop().startswith(f"the coordinator at {address} has not answered for 6 s")


def test_a_coordinator_that_was_only_slow_gets_twice_the_time_but_the_same_note():
    story = Story()
    for factor in (1, 2, 4):
        story.connect("a:1")
        assert story.missed_until_left() == factor * MISSED_HEARTBEATS_MAX
    story.connect("a:1")
    for _ in range(1 + MISSED_HEARTBEATS_MAX):
        story.pass_heartbeat()
    story.answer(DriverHeard())
    assert [bool(reason) for reason in story.waits] == [True, True, True, True, False]


def test_a_driver_names_a_leader_to_which_it_is_redirected_in_vain(monkeypatch):
    monkeypatch.setattr(driver_link, "REDIRECTS_S", 0)
    story = Story()
    for answer in (LedBy("a:1"), OPENED, LedBy("a:1"), LedBy("c:1")):
        story.connect("b:1", answer)
    assert not story.errors
    story.connect("b:1", LedBy("c:1"))
    assert str(story.errors.pop()).startswith("the leader at c:1 does not answer, although other coordinators reach it")


@pytest.fixture
def cluster(tmp_path):
    with contextlib.closing(SmallCluster(tmp_path, workers=1)) as cluster:
        yield cluster


def test_a_frozen_coordinator_at_the_first_address_does_not_get_the_whole_timeout(cluster, monkeypatch):
    monkeypatch.setattr(dialler, "TIMEOUT_NS", 10**15)
    monkeypatch.setattr(dialler, "IMPATIENT_NS", 10**8)
    with socket.create_server(("127.0.0.1", 0)) as frozen:  # its kernel accepts connections
        addresses = (Address(*frozen.getsockname()), *cluster.addresses)
        assert ask(Cluster(link_to_leader(addresses, cluster.tokens), None), AskView(), View, 300)


def test_a_slow_coordinator_gets_the_whole_timeout_after_some_attempts(cluster, monkeypatch):
    for module in (dialler, redialler):
        monkeypatch.setattr(module, "IMPATIENT_NS", 1)
    monkeypatch.setattr(redialler, "LAST_PAUSE_S", 0.01)
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        addresses = (*cluster.addresses, Address(*refusing.getsockname()))
        assert ask(Cluster(link_to_leader(addresses, cluster.tokens), None), AskView(), View, 300)


def test_a_request_and_a_wait_for_workers_say_once_what_they_wait_for(cluster, monkeypatch, capsys):
    for module in (question, worker_wait):
        monkeypatch.setattr(module, "NOTE_S", 0)
    wait_for(lambda: cluster.server.worker_connections)
    place = ClusterPlace(str(cluster.addresses[0]), token_file=os.path.join(cluster.folder, b"token"))
    with pytest.raises(WorkerLostError):
        worker_wait.wait_for_workers(place, 2, 0.5)
    assert capsys.readouterr().err.splitlines() == [
        "mrcore: note: waiting for the coordinator to answer",
        "mrcore: note: waiting for 2 workers: 1 ready: start more workers, see their logs, or wait longer",
    ]


class Releasing(Watcher):
    """Sets an event when the job logs a text."""

    def __init__(self, text):
        self.text = text
        self.is_logged = threading.Event()

    def say(self, event):
        if isinstance(event, Noted) and event.kind == "log" and self.text in event.text:
            self.is_logged.set()


def test_a_job_says_that_it_waits_for_the_log(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(server, "SLOW_LOG_S", 0.1)
    watcher = Releasing("the job waits: a write to the coordinator's log has not finished")
    write = cluster.server._journal._write

    def write_slowly(batches):
        if cluster.server._ledger.jobs:
            watcher.is_logged.wait()
        write(batches)

    monkeypatch.setattr(cluster.server._journal, "_write", write_slowly)
    run_job(cluster, tmp_path / "job", watcher)
    assert watcher.is_logged.is_set()


def test_a_job_says_that_it_waits_for_copies_of_its_files(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(step_waits, "STALL_REPORT_DELAY_S", 0)
    watcher = Releasing("the job waits: its files are still being copied")

    def replicate(step, blobs, on_done):
        threading.Thread(target=lambda: (watcher.is_logged.wait(), cluster.server.loop.soon(on_done))).start()

    monkeypatch.setattr(cluster.server.backend, "replicate_blobs", replicate)
    run_job(cluster, tmp_path / "job", watcher)
    assert watcher.is_logged.is_set()


def test_a_job_names_a_silent_worker_that_it_depends_on(cluster, tmp_path, monkeypatch):
    monkeypatch.setattr(server, "SILENT_WORKER_S", 0)  # which holds for any worker
    monkeypatch.setattr(driver_link, "DRIVER_HEARTBEAT_S", 0.1)
    monkeypatch.setattr(driver_link, "MISSED_HEARTBEATS_MAX", 10**6)
    wait_for(lambda: cluster.server.worker_connections)
    (name,) = cluster.server.worker_connections

    class Stopping(Releasing):
        def check(self):
            if self.is_logged.is_set():
                raise JobCancelledError("named")

    work = Work(tmp_path / "job")
    watcher = Stopping(f"the job waits: worker {name} has not answered for ")
    with pytest.raises(JobCancelledError, match="named"), cluster.executor(work.folder) as executor:
        list(executor.run(Step("map", [work.endless_spec(0)], None), watcher))


def test_the_status_lists_a_worker_that_has_not_returned_to_a_restarted_coordinator(cluster, tmp_path):
    work = Work(tmp_path / "job")
    with cluster.executor(work.folder) as executor:
        list(executor.run(work.count_step(2)._replace(merge=None, stays=True)))
        cluster.server.close()
        cluster.close_workers()
        cluster.workers = []
        cluster.start_server()
        view = ask(Cluster(link_to_leader(cluster.addresses, cluster.tokens), None), AskView(), View, 300)
    assert [(worker.host, worker.addresses) for worker in view.workers] == [("unknown", ())]


def test_a_request_ends_although_the_coordinator_disconnects_instead_of_each_answer(cluster, monkeypatch):
    monkeypatch.setattr(driver_session, "view_of", lambda server, log: View(("not a worker",), ()))
    connection = Cluster(link_to_leader(cluster.addresses, cluster.tokens), None)
    with pytest.raises(MrcoreError, match="the coordinator does not answer: see its log"):
        ask(connection, AskView(), View, 1, connect_s=1)

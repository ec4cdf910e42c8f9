"""What coordinators of each kind count, what workers tell them, and who may read it."""

import contextlib
import http.client
import queue
import re
import socket
import ssl
from pathlib import Path
from types import SimpleNamespace

import pytest

import mrcore as mr
from mrcore.base.ids import AttemptId, LossReason
from mrcore.cli.cluster import coordinator
from mrcore.cli.main import main
from mrcore.distributed.coordinator.cluster_metrics import ClusterMetrics
from mrcore.distributed.coordinator.metrics_port import MetricsPort
from mrcore.distributed.driver import question
from mrcore.distributed.worker.heartbeat_counts import HeartbeatCounts
from mrcore.errors import UserCodeError
from mrcore.net.addresses import Address
from mrcore.net.certificates import own_certificate
from mrcore.net.tokens import SUBMIT, TokenSource, make_file
from mrcore.scheduler import events
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.ledger import Ledger
from mrcore.scheduler.scheduler import Scheduler
from mrcore.scheduler.spec import JobOptions, StageSpec
from mrcore.transfer.fetch_hedges import Hedges
from mrcore.transfer.transfer_counts import TransferCounts
from mrcore.wire.cluster_messages import Heartbeat
from mrcore.wire.view_messages import View
from tests.distributed.pbft.small_pbft import SmallPbft
from tests.distributed.raft.small_group import SmallGroup
from tests.distributed.small_cluster import wait_for

parser = pytest.importorskip("prometheus_client.parser")
HERE = (Address("127.0.0.1", 0),)
OF_THE_SERVICE = {
    "mrcore_jobs", "mrcore_jobs_finished", "mrcore_job_seconds", "mrcore_tasks_running", "mrcore_attempts",
    "mrcore_attempt_seconds", "mrcore_input_bytes", "mrcore_build_info",
}  # fmt: skip


def series_in(text):
    """Returns the value of each series, by its name and the values of its labels, with blanks between."""
    families = list(parser.text_string_to_metric_families(text))
    assert len({family.name for family in families}) == len(families)
    return {" ".join([one.name, *one.labels.values()]): one.value for family in families for one in family.samples}


def series_of(seat):
    texts = queue.SimpleQueue()
    while True:  # a leader that steps down just now never answers
        seat.request_metrics(texts.put)
        with contextlib.suppress(queue.Empty):
            return series_in(texts.get(timeout=5))


def printed(capsys, addresses, token_file):
    capsys.readouterr()
    assert main(["cluster", "metrics", "--coordinator", ",".join(map(str, addresses)), "--token-file", token_file]) == 0
    text = capsys.readouterr().out
    assert not OF_THE_SERVICE & {family.name for family in parser.text_string_to_metric_families(text)}
    return series_in(text)


def count(tmp_path, addresses, token_file):
    for name in "abc":
        (tmp_path / f"{name}.txt").write_text(f"{name} and more\n")
    executor = mr.Cluster(",".join(map(str, addresses)), token_file=token_file, speculation="off", max_attempts=1)
    words = mr.read_text(str(tmp_path / "*.txt")).words().count()
    assert len(list(words.write_tsv(tmp_path / "out", executor=executor, split="file").read())) == 5
    return executor


@pytest.mark.slow
def test_jobs_and_the_transfers_of_workers_are_counted(cluster, tmp_path, capsys):
    wait_for(lambda: cluster.server.slots_for("") == 2)
    executor = count(tmp_path, cluster.addresses, str(tmp_path / "token"))
    with pytest.raises(UserCodeError):
        mr.from_items([0]).map(lambda number: 1 / number).collect(executor=executor)
    wanted = ["mrcore_cluster_jobs_finished_total completed", "mrcore_cluster_jobs_finished_total failed"]
    wanted += ["mrcore_shuffle_bytes_total in", "mrcore_shuffle_bytes_total out", "mrcore_fetches_total stored"]
    wanted += ["mrcore_fetch_first_byte_seconds_count", "mrcore_disk_bytes free", "mrcore_disk_bytes used"]
    wanted += ["mrcore_journal_sync_seconds_count", "mrcore_loop_seconds_sum"]
    wait_for(lambda: all(map(series_of(cluster.server).get, wanted)))
    found = printed(capsys, cluster.addresses, str(tmp_path / "token"))
    assert (
        found.items()
        >= {
            "mrcore_cluster_attempts_total map committed": 3,
            "mrcore_cluster_attempts_total map failed": 1,
            "mrcore_cluster_input_bytes_total": 33,
            "mrcore_cluster_job_seconds_count": 2,
            "mrcore_workers live": 2,
            "mrcore_slots free": 2,
            "mrcore_cluster_jobs here": 0,
            "mrcore_cluster_tasks_running map": 0,
        }.items()
    )


def test_only_the_leader_of_a_raft_group_reports_metrics(tmp_path, capsys):
    with contextlib.closing(SmallGroup(tmp_path, size=2)) as group:
        wait_for(lambda: printed(capsys, group.addresses, str(tmp_path / "token"))["mrcore_workers live"])
        wait_for(lambda: sorted(bool(series_of(seat)) for seat in group.seats.values()) == [False, True])


@pytest.mark.slow
def test_coordinators_that_check_each_other_agree_and_each_adds_its_own_times(tmp_path, capsys):
    keys = str(tmp_path / "keys" / "driver.keys")
    name = "mrcore_cluster_attempts_total map committed"
    with contextlib.closing(SmallPbft(tmp_path)) as group:
        count(tmp_path, group.addresses, keys)
        agreed = printed(capsys, group.addresses, keys)
        assert agreed[name] >= 3 and "mrcore_loop_seconds_count" not in agreed
        for seat in group.seats.values():
            wait_for(lambda seat=seat: series_of(seat)[name] >= 3)
            assert series_of(seat)["mrcore_loop_seconds_count"] and series_of(seat)["mrcore_journal_sync_seconds_sum"]
        wait_for(
            lambda: len({(len(seat.machine._steps), seat.machine.output_hash) for seat in group.seats.values()}) == 1
        )


class Bare:
    """A scheduler with metrics, and without a process around it."""

    def __init__(self):
        self.scheduler, _ = Scheduler.recover(SchedulerConfig(), Ledger(), 0)
        self.coordinator = self
        self.driver_sessions = {}
        self.worker_connections = {}
        self.now_ns = 0
        self.metrics = ClusterMetrics(self)

    def recent_refusals(self):
        return {}

    def handle(self, event):
        self.metrics.on_event(event)
        made = self.scheduler.handle(event, self.now_ns)
        self.metrics.on_answered(event, made, self.now_ns)
        return made

    def play(self, number):
        """A worker comes, makes an output that gets lost, and dies in the next attempt."""
        worker = f"worker-{number}"
        step = f"job{number}-p0"
        generation = self.handle(events.WorkerRegistered(worker, 1, 0, 1000, f"host-{number}", True))[0].generation
        self.metrics.on_heartbeat(worker, Heartbeat(generation, 1, (), 0, counts={worker: 1, "hedged": 2}))
        self.handle(events.JobSubmitted(step, (StageSpec(1),), JobOptions(hold=True), b""))
        self.handle(events.AttemptFinished(worker, generation, AttemptId(step, 0, 0, 0), 1, 1, {}, b""))
        self.handle(events.FetchFailed("", 0, AttemptId(step, 0, 0, 0), LossReason.CORRUPT))
        for _ in range(30):
            self.now_ns += 500_000_000
            self.handle(events.TimePassed())
        self.handle(events.JobCancelled(step))


def test_series_do_not_grow_with_jobs_and_workers_and_losses_are_counted():
    bare = Bare()
    bare.play(0)
    first = series_in(bare.metrics.text())
    for number in range(1, 100):
        bare.play(number)
    found = series_in(bare.metrics.text())
    assert found.keys() == first.keys() and len(found) < 120
    assert (
        found.items()
        >= {
            "mrcore_lease_expired_total": 100,
            "mrcore_outputs_lost_total corrupt": 100,
            "mrcore_workers lost": 100,
            "mrcore_cluster_attempts_total map lost": 100,
            "mrcore_cluster_jobs_finished_total cancelled": 100,
            "mrcore_fetch_hedged_total": 200,
        }.items()
    )
    assert not (bare.metrics._attempts or bare.metrics._jobs or bare.metrics._beats)


def test_the_page_lists_all_metrics():
    bare = Bare()
    bare.metrics.times.on_round(1)
    page = (Path(__file__).parents[3] / "docs/operations/observability.md").read_text()
    assert [name for name in re.findall("# TYPE ([a-z_]+)", bare.metrics.text()) if f"`{name}`" not in page] == []


def test_each_hedge_counts_once_whatever_becomes_of_heartbeats(tmp_path):
    counts = TransferCounts()
    bare = Bare()
    told = HeartbeatCounts(counts, SimpleNamespace(held=5, limit=7, path=tmp_path))
    beats = []
    for generation, sequence in [(1, 1), (1, 2), (1, 3), (2, 1), (2, 2)]:
        assert Hedges(counts=counts).take()
        beats.append(Heartbeat(generation, sequence, (), 0, (), (), *told.for_heartbeat(anew=sequence == 1)))
    for number in (0, 2, 2, 1, 3, 2, 4):
        bare.metrics.on_heartbeat("w", beats[number])
    assert (series_in(bare.metrics.text())["mrcore_fetch_hedged_total"], beats[0].disk) == (5, (5, 2))


def test_a_coordinator_of_an_earlier_release_is_named(monkeypatch, tmp_path, capsys):
    make_file(bytes(tmp_path / "token"), replace=False)
    monkeypatch.setattr(question, "ask", lambda *how: View((), ()))
    assert main(["cluster", "metrics", "--coordinator", "127.0.0.1", "--token-file", str(tmp_path / "token")]) == 1
    assert "before 0.9.0: upgrade" in capsys.readouterr().err


class TestPort:
    @pytest.fixture
    def tokens(self, tmp_path):
        make_file(bytes(tmp_path / "token"), replace=False)
        return TokenSource(bytes(tmp_path / "token"))

    @pytest.fixture
    def port(self, tokens):
        seat = SimpleNamespace(is_alive=True, request_metrics=lambda told: told("mrcore_some 1\n"), close=lambda: None)
        with contextlib.closing(MetricsPort(seat, HERE, None, tokens, lambda text: None)) as port:
            yield port

    @staticmethod
    def get(port, path, token=None, method="GET", tls=None):
        kind, how = (http.client.HTTPSConnection, {"context": tls}) if tls else (http.client.HTTPConnection, {})
        with contextlib.closing(kind(port.addresses[0], **how)) as connection:
            connection.request(method, path, headers={"Authorization": b"Bearer " + token} if token else {})
            with connection.getresponse() as answer:
                return answer.status, answer.read().decode()

    def test_metrics_require_their_own_token(self, port, tokens, tmp_path, capsys):
        assert main(["token", "show", "--metrics", "--token-file", str(tmp_path / "token")]) == 0
        token = capsys.readouterr().out.strip().encode()
        status, text = self.get(port, "/metrics?a=b", token)
        assert (status, series_in(text)["mrcore_some"], text.count("mrcore_build_info{")) == (200, 1, 1)
        wrong = (None, token[:-1], tokens.newest(SUBMIT), tokens.of_members()[0], b"\xff")
        assert {self.get(port, "/metrics", one)[0] for one in wrong} == {401}
        make_file(bytes(tmp_path / "token"), replace=True)
        assert self.get(port, "/metrics", token)[0] == 401

    def test_the_port_tells_everybody_whether_the_coordinator_works(self, port):
        asked = [("/healthz", "GET"), ("/healthz", "HEAD"), ("/healthz", "DELETE"), ("/", "GET")]
        assert [self.get(port, path, method=method)[0] for path, method in asked] == [200, 200, 405, 404]
        port._coordinator.is_alive = False
        assert self.get(port, "/healthz")[0] == 503

    def test_oversized_or_malformed_requests_are_disconnected(self, port):
        host, _, number = port.addresses[0].rpartition(":")
        for words, answer in [(b"GET /" + b"a" * 20_000, b""), (b"\x00 \xff\r\n\r\n", b"HTTP/1.1 400")]:
            with socket.create_connection((host, number)) as stranger, contextlib.suppress(ConnectionError):
                stranger.sendall(words)
                assert stranger.recv(12) == answer
        with socket.create_connection((host, number)):  # who says nothing keeps out nobody
            assert self.get(port, "/healthz") == (200, "ok\n")

    def test_the_port_uses_tls_when_given_a_certificate(self, tokens, tmp_path, monkeypatch):
        def serve(arguments, make):
            tls = ssl.create_default_context()
            tls.check_hostname = False
            tls.verify_mode = ssl.CERT_NONE
            with contextlib.closing(make(lambda text: None)) as port:
                status, text = self.get(port, "/metrics", tokens.for_scrapers()[0], tls=tls)
            return int((status, series_in(text)["mrcore_workers live"]) != (200, 0))

        own_certificate(bytes(tmp_path))
        monkeypatch.setattr(coordinator, "serve", serve)
        assert self.start(tmp_path, "--metrics", "127.0.0.1:0", "--metrics-cert", str(tmp_path / "tls.pem")) == 0

    @pytest.mark.parametrize(
        ("words", "said"),
        [
            ("--metrics 0.0.0.0:0", "without TLS"),
            ("--metrics-cert a", "add --metrics HOST"),
            ("--metrics localhost --metrics-key a", "add --metrics-cert"),
        ],
    )
    def test_invalid_options_are_refused_before_startup(self, tokens, tmp_path, capsys, words, said):
        assert self.start(tmp_path, *words.split()) == 2
        assert said in capsys.readouterr().err and not (tmp_path / "state").exists()

    @staticmethod
    def start(folder, *words):
        places = ["--state", str(folder / "state"), "--token-file", str(folder / "token"), "--listen", "127.0.0.1:0"]
        return main(["coordinator", *places, *words])

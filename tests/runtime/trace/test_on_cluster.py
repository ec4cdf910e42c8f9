"""The trace and the log of a job whose tasks run on other machines."""

import pytest

import mrcore as mr
from mrcore.base.ids import AttemptId, FailureClass, LossReason
from mrcore.cli.printing.stamp_text import stamp_text
from mrcore.distributed.driver.job_runs import shown_attempt
from mrcore.distributed.worker.attempt_times import AttemptTimes
from mrcore.storage.job_history.history_reader import find_job
from mrcore.telemetry.trace_files import trace_file
from mrcore.transfer.fetch_events import Input, ReportLost
from mrcore.transfer.fetcher import Fetched
from mrcore.wire.cluster_fields import FETCHES_MAX
from mrcore.wire.cluster_messages import FROM_WORKER, AttemptFailed
from tests.distributed.small_cluster import SmallCluster, wait_for
from tests.runtime.trace.test_export import committed_maps, recorded, telling
from tests.telemetry.made_records import attributes_of, check_tree, named


@pytest.fixture
def cluster(tmp_path):
    cluster = SmallCluster(tmp_path, has_hosts=True)
    yield cluster
    cluster.close()


@pytest.mark.slow
def test_workers_know_their_spans_and_tell_what_they_fetched(cluster, collector, text, tmp_path):
    wait_for(lambda: cluster.server.slots_for("") == 2)
    executor = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    told = dict(mr.run(telling(), text, executor=executor, split="file", speculation="off").read())
    spans = collector.spans()
    assert spans == recorded()
    check_tree(spans)
    assert told == dict.fromkeys(committed_maps(spans), ""), "a worker loads nothing for tracing"
    attempts = [attributes_of(one) for one in named(spans, "attempt")]
    assert {one["host.name"] for one in attempts} == {"host-0", "host-1"}
    assert all(one["process.pid"] for one in attempts if one["mrcore.attempt.outcome"] == "committed")
    holders = {worker._options.addresses[0] for worker in cluster.workers}
    assert named(spans, "stage_input") and named(spans, "run") and named(spans, "fetch")
    for fetch in named(spans, "fetch"):
        assert attributes_of(fetch)["mrcore.holder"] in holders
        assert attributes_of(spans[fetch.parent_span_id])["mrcore.phase"] == "reduce"

    lines = sorted(b"".join(trace_file(find_job("last"), "log", stamp_text)).decode().splitlines())
    for task in range(3):
        said = [line.split()[4] for line in lines if f" p0.0.{task}." in line]
        assert said[-3:] == ["starts", "log:", "committed"], "although the driver may hear of all at once"


def test_attempts_of_a_restarted_second_half_get_their_own_names_and_spans():
    names = [str(shown_attempt(AttemptId(step, 0, 7, 1))) for step in ("j-p0", "j-p0m", "j-p0mm")]
    assert names == ["p0.0.7.1", "p0.1.7.1", "p0.1.7.1001"]


def test_only_failed_and_last_holders_are_reported_among_many():
    times = AttemptTimes()
    wanted = Input("j-p0.0.0.0", 0, ())
    times.record_fetch_failure("j-p0.0.0", ReportLost(wanted, LossReason.UNREACHABLE, "gone:1"))
    for number in [*range(100), 99]:
        times.get(f"j-p0.0.{number}", Fetched(wanted, b"", 10, f"host:{number}", is_hedged=number == 99))
    report = times.added_to(AttemptFailed(AttemptId("j-p0m", 0, 0, 0), 1, FailureClass.DEFECT, "", ""))
    fetches = FROM_WORKER.decode(FROM_WORKER.encode(report)).fetches
    *_, last, lost = fetches
    assert (len(fetches), last[0], last[3:], lost[5]) == (FETCHES_MAX, "host:99", (20, True, ""), "unreachable")

"""Machines whose clocks are wrong: their work counts, and the log and ``mrcore cluster show`` name them."""

import json
import os
import time

import pytest

from mrcore.cluster.clocks import offset
from mrcore.executors.coordinator.clock_watch import CLOCK_CHECK_INTERVAL_NS, REPEAT_WARNING_NS, ClockWatch
from mrcore.net.process_clock import ProcessClock
from mrcore.wire import cluster_messages as wire
from mrcore.wire import driver_messages as told
from mrcore.wire.greetings import Role
from tests.distributed.raw_peer import RawPeer
from tests.distributed.small_cluster import SmallCluster, wait_for

HOUR_NS = 3_600 * 10**9


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setattr(offset, "ROUND_MS", 0)
    cluster = SmallCluster(tmp_path, workers=0)
    yield cluster
    cluster.close()


def clock(ahead_ns):
    return ProcessClock(lambda: time.time_ns() + ahead_ns)


@pytest.mark.slow
def test_workers_and_drivers_with_wrong_clocks_are_reported_but_accepted(cluster, shell):
    for name, ahead_ns in (("fast", HOUR_NS), ("good", 0), ("slow", -HOUR_NS)):
        worker = RawPeer(cluster, Role.WORKER, name, clock(ahead_ns))
        worker.say(wire.Register(name, 0, 1, 1 << 20, "host", ()))
        generation = worker.next().generation
        for number in range(1, 5):
            time.sleep(0.002)
            worker.say(wire.Heartbeat(generation, number, (), 0))
            assert worker.next() == wire.Heard(generation, number)
    driver = RawPeer(cluster, Role.DRIVER, "driver", clock(HOUR_NS))
    driver.say(told.OpenJob("j1", ""), *[told.EndStep("j1-p0")] * 3)
    wait_for(lambda: any("the driver of j1 is 3,600.0 s ahead" in note for note in cluster.notes))
    assert [note.partition(", compared")[0] for note in cluster.notes if "the clock of worker" in note] == [
        "the clock of worker fast is 3,600.0 s ahead",
        "the clock of worker slow is 3,600.0 s behind",
    ]
    shell.env |= {
        "MRCORE_COORDINATOR": cluster.server.addresses[0],
        "MRCORE_TOKEN_FILE": os.fsdecode(cluster.folder + b"/token"),
    }
    fast, good, slow = [
        one["clock_ahead_ms"] for one in json.loads(shell.run("cluster", "show", "--json").out)["workers"]
    ]
    assert fast > 3_500_000 and -500 < good <= 0 and slow < -3_500_000
    text = shell.run("cluster", "show").out.decode()
    assert "\nthe clock of worker fast is 3,600.0 s ahead\nthe clock of worker slow is 3,600.0 s behind\n" in text


@pytest.mark.slow
def test_a_worker_says_once_that_the_clock_of_its_coordinator_differs(cluster):
    worker = cluster.start_worker(0)
    cluster.workers.append(worker)
    link = worker._link
    wait_for(lambda: link._is_registered)
    worker._pool.loop.soon(lambda: setattr(link._offset, "ahead_ms", 9_000))
    wait_for(lambda: any("the clock of the coordinator is 9.0 s ahead" in note for note in cluster.notes))


def test_a_wrong_clock_is_named_again_when_it_was_right_in_between_or_after_an_hour():
    notes = []
    watch = ClockWatch(notes.append)
    now_ns = CLOCK_CHECK_INTERVAL_NS
    for wrong_ms in (600, 700, None, 700, 0, 600, 600):
        watch.check_clocks([("it", wrong_ms)], now_ns)
        now_ns += CLOCK_CHECK_INTERVAL_NS
    assert len(notes) == 2
    watch.check_clocks([("it", 600)], now_ns + REPEAT_WARNING_NS)
    assert len(notes) == 3

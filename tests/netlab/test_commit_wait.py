"""What a leader with a fast clock has written is in the past when the next leader shows it."""

import os
import re
import subprocess
import sys

import fast_clock
import msgspec
import pytest
from fast_clock import WRONG_NS
from lab_group import LabGroup, entries_of

from mrcore.cluster.raft.entries import Kind
from mrcore.distributed.raft.replica import Decided

CLIENT = """
import sys, time
from mrcore.plan.options import ClusterPlace
from mrcore.distributed.driver.question import ask
from mrcore.distributed.driver.cluster_place import cluster_at
from mrcore.wire.dataset_messages import CommitDataset, DatasetFound, DatasetProgress, FindDataset
cluster = cluster_at(ClusterPlace(sys.argv[1], b".config/mrcore/token"))
print(ask(cluster, CommitDataset("old", "a" * 32, 1, ()), DatasetProgress, 60).is_written, flush=True)
input()
print(ask(cluster, FindDataset("old"), DatasetFound, 60).dataset, time.time_ns())
ask(cluster, CommitDataset("new", "b" * 32, 1, ()), DatasetProgress, 60)
"""


class FastGroup(LabGroup):
    command = (sys.executable, "-P", fast_clock.__file__)


@pytest.mark.slow
def test_nothing_that_a_new_leader_shows_is_stamped_in_its_future(lab):
    cluster = FastGroup(lab, 1)
    fast = cluster.leader()
    term = int(re.findall(r"leads in term ([0-9]+)", cluster.log(fast))[-1])
    (fast.disk / fast_clock.SWITCH).touch()
    command = sys.executable, "-P", "-c", CLIENT, cluster.address
    with cluster.centre.start(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b"True\n"
        cluster.kill_seat(fast)
        dataset, seen_ns = client.communicate(b"\n")[0].split()
    assert (client.returncode, dataset) == (0, b"a" * 32)
    others = [machine for machine in cluster.seats if machine is not fast]
    for machine in others:
        cluster.kill_seat(machine)
    entries = [one for machine in others for one in entries_of(os.fsencode(machine.disk / "state/raft/journal"))]
    stamps = [
        (one.term, msgspec.msgpack.decode(one.data, type=Decided).time_ns) for one in entries if one.kind is Kind.DATA
    ]
    old_ns = max(ns for of, ns in stamps if of <= term)
    new_ns = min(ns for of, ns in stamps if of > term)
    # The client has the clock of the new leader. A stamp is the latest time that it may be, and these are the earliest.
    assert old_ns < int(seen_ns) - WRONG_NS
    assert old_ns < new_ns - 2 * WRONG_NS

"""Experiment N16: one machine in three answers late. Its outputs are on another one, too."""

import json
import subprocess
import sys

import pytest
import tail_holders
import tail_reader
from lab_cluster import SHUFFLE_TWICE, until
from packet_relay import lengthen

WAVES = 200
PORTS = (7462, 7463, 7464, 7465)


@pytest.mark.soak
def test_hedged_requests_are_few_and_are_answered_first(lab, record_property):
    """w3 is 150 ms away while 2,000 small files are fetched. Hedged requests win, and add at most 5% more."""
    reader, *machines = (lab.add(name) for name in ("reader", "w1", "w2", "w3"))
    addresses = []
    for machine, ports in zip(machines, (PORTS, PORTS[:3], PORTS[:3]), strict=True):
        command = ("env", f"TAIL_FILES={WAVES * 10}", sys.executable, "-P", tail_holders.__file__, machine.address)
        holder = machine.start(*command, *map(str, ports), stdin=subprocess.PIPE)
        assert holder.stdout.readline() == b"ready\n", holder.communicate()
        addresses.append([f"{machine.address}:{port}" for port in ports])
    holders = [some[at] for at in range(4) for some in addresses if at < len(some)]  # neighbours are on others
    found = {}
    for hedge in ("off", "on"):
        command = (sys.executable, "-P", tail_reader.__file__, hedge, str(WAVES), *holders)
        process = reader.start(*command, stdin=subprocess.PIPE)
        assert process.stdout.readline() == b"ready\n", process.communicate()
        relay = lengthen(reader, machines[2], delay_ms=150)  # connections that are there go this way from now on
        out, err = process.communicate(b"go on\n", timeout=120)
        assert process.returncode == 0, err.decode()
        found[hedge] = json.loads(out)
        relay.kill()
        relay.wait()
    record_property("soak", f"first bytes in ms without and with second requests: {found['off']}, {found['on']}")
    assert found["off"]["hedges"] == 0 < found["on"]["won"] <= found["on"]["hedges"]
    assert found["on"]["hedges"] <= 2 + 0.05 * found["on"]["files"]


@pytest.mark.soak
def test_a_job_with_copies_of_its_outputs_has_the_same_result(cluster, record_property):
    slow, *others = cluster.workers
    job = cluster.start(*SHUFFLE_TWICE, "--replicas", "2")
    until(lambda: job.process.poll() is not None or any(map(copies, cluster.workers)))
    assert job.process.poll() is None, "the job has ended already"
    relays = [lengthen(slow, other, delay_ms=150) for other in others]
    assert cluster.check(job._replace(words=SHUFFLE_TWICE)) == (0, 0, 0)
    said = [line for machine in cluster.workers for line in cluster.log(machine).splitlines() if "was slow" in line]
    record_property("soak", f"workers said: {said}")
    for relay in relays:
        relay.kill()
        relay.wait()


def copies(machine):
    """Outputs of other workers that a worker has."""
    return machine.work_files("*.copy")

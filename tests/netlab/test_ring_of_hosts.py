"""Four hosts have a ring, in which an attempt finds its last input while the coordinator is dead: N24."""

import json
import re
import sys

import pytest
from frame_spy import Spy
from lab_cluster import LabCluster, until
from lab_room import MRCORE

from mrcore.net.tokens import JOIN, parse_tokens
from mrcore.wire.member_messages import key_of_members

LINES = 8
JOB = f"""
import os, time
import mrcore as mr
class Classified(mr.MapReduce):
    def map(self, record, ctx):
        if record.startswith(b"agent-{LINES - 1}"):
            open("begun", "w").close()
            while not os.path.exists("go"):
                time.sleep(0.01)
        yield b"top-secret-" + record.strip(), 1
    def reduce(self, key, values, ctx):
        open("reduced", "w").close()
        yield key, sum(values)
"""
# With leases of ten seconds, the speed of this machine would decide whether an attempt lives until the ring answers.
LONG_LEASES = """
from mrcore.cli.entry import entry
from mrcore.distributed.coordinator.server import ClusterServer
from mrcore.scheduler.config import SchedulerConfig
begin, config = ClusterServer.__init__, SchedulerConfig(lease_ns=300 * 10**9)
ClusterServer.__init__ = lambda self, how, *more, **named: begin(self, how._replace(scheduler=config), *more, **named)
entry()
"""


class RingCluster(LabCluster):
    """A cluster whose attempts go on for minutes without a coordinator."""

    def start_coordinator(self):
        listen = ("--listen", self.address, "--state", "state")
        command = (sys.executable, "-P", "-c", LONG_LEASES)
        self.coordinator = self._start(self.centre, "coordinator", *listen, command=command)

    def has_ring(self):
        ring = json.loads(self.centre.run(*MRCORE, "cluster", "ring", "--json", "--coordinator", self.address))
        return len(ring["seats"]) == len(self.workers) and not ring["fault"]

    def has_file(self, name):
        return any((machine.disk / name).exists() for machine in self.workers)

    def secrets(self):
        """Tokens, keys and names."""
        file = (self.centre.disk / ".config/mrcore/token").read_bytes()
        tokens = re.findall(rb"^mrcore-\w+-(\S{20})", file, re.MULTILINE)
        secret = (self.centre.disk / "state/secret").read_bytes()
        assert len(tokens) == 3
        names = [self.name(machine).encode() for machine in self.workers]
        (join,) = parse_tokens(file, "the lab").of(JOIN)
        return [*tokens, secret, key_of_members(secret, join), b"members-", *names]


@pytest.mark.slow
def test_the_ring_answers_without_a_coordinator_and_a_spy_learns_nothing(lab, tmp_path):
    """N24: The coordinator is killed before the last map task ends. The ring has its output, and nothing leaks."""
    spy = Spy(lab.switch, tmp_path / "frames")
    cluster = RingCluster(lab, workers=4)
    (cluster.centre.disk / "dossier").write_bytes(b"".join(b"agent-%-1017d\n" % number for number in range(LINES)))
    (cluster.centre.disk / "plot.py").write_text(JOB)
    until(cluster.has_ring)
    job = cluster.start("run", "plot.py", "dossier", "-R", "1", "--split", "1K")
    until(lambda: cluster.has_file("begun") and any(machine.work_files("*@*") for machine in cluster.workers))
    until(cluster.has_ring)  # the reduce task fetches, and the coordinator has answered since it asked for its files
    cluster.kill_coordinator()
    assert not cluster.has_file("reduced")
    for machine in cluster.services:
        (machine.disk / "go").touch()
    until(lambda: cluster.has_file("reduced"))  # only the ring can have said where the last output is
    cluster.start_coordinator()
    cluster.check(job)
    said = b"\0".join(spy.stop())
    words = [b"agent-", b"top-secret", b"dossier", b"plot.py", b"Classified", b"mrcore", *cluster.secrets()]
    assert min(map(len, words)) > 5, "a shorter one may stand there by chance"
    assert said and [word for word in words if word in said] == []
    cluster.stop()

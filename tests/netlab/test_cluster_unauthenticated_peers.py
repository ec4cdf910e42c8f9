"""Who disturbs a cluster from outside, or listens: N15, N20 and N22 of experiments.md."""

import contextlib
import itertools
import re
import socket
import threading

import pytest
from frame_spy import Spy
from lab_cluster import COUNT_WORDS, until
from lab_room import MRCORE
from machine_between import catch

from mrcore.net.certificates import own_certificate
from mrcore.net.port_tls import dialler_context
from mrcore.net.tls import TlsFilter

SECRET_JOB = """
from operator import add
import mrcore as mr
def classified(paths):
    spoken = mr.read_text(paths).flat_map(bytes.split).map(lambda word: (b"top-secret-" + word, 1))
    counts = spoken.reduce_by_key(add).map(lambda pair: (pair[1], pair[0]))
    return counts.group_by_key().map(lambda pair: (pair[0], min(pair[1])))
"""


@pytest.mark.slow
def test_a_cluster_needs_no_dns_and_reports_an_unresolvable_name(cluster):
    """N15: There is no DNS. Addresses and /etc/hosts work, and errors name the host."""
    centre = cluster.centre
    where = ("--coordinator", "headquarters")
    worker = "worker", "--dir", "other", "--idle-timeout", "5s"  # so long it waits for the name
    for command in (worker, ("wordcount", "text", "--executor", "cluster")):
        said = centre.run(*MRCORE, *command, *where, status=2)
        assert b"no such host: headquarters" in said and said.endswith(b": check the name\n")
    with (centre.room.root / "etc/hosts").open("a") as hosts:
        hosts.write(f"{centre.address} headquarters\n")
    assert cluster.check(cluster.start(*COUNT_WORDS, coordinator="headquarters")) == (0, 0, 0)


@pytest.mark.slow
def test_an_eavesdropper_learns_nothing_about_a_job(cluster, tmp_path):
    """N20: A packet capture of a job has no token, key, record, name or path."""
    disk = cluster.centre.disk
    (disk / "dossier").write_bytes(b"".join(b"agent-%d meets agent-%d\n" % (n, n % 77) for n in range(30_000)))
    (disk / "plot.py").write_text(SECRET_JOB)
    spy = Spy(cluster.lab.switch, tmp_path / "frames")
    cluster.check(cluster.start("run", "plot.py:classified", "dossier", "-R", "3", "--split", "64K"))
    said = b"\0".join(spy.stop())
    assert len(said) > (disk / "dossier").stat().st_size, "the input has travelled"
    tokens = re.findall(rb"^mrcore-\w+-(\S{20})", (disk / ".config/mrcore/token").read_bytes(), re.MULTILINE)
    assert len(tokens) == 3
    words = [b"agent-", b"top-secret", b"dossier", b"plot.py", b"classified", b"mrcore", *tokens]
    words += [(disk / "state/secret").read_bytes(), *(cluster.name(one).encode() for one in cluster.workers)]
    assert min(map(len, words)) > 5, "a shorter one may stand there by chance"
    assert [word for word in words if word in said] == []


@pytest.mark.slow
def test_a_man_in_the_middle_gets_no_proof_and_the_job_still_runs(cluster, tmp_path):
    """N20: A man in the middle with a certificate of its own obtains no valid proof."""
    caught = cluster.workers[0]
    centre = cluster.centre
    between = catch(cluster.lab, f"{centre.address}:7461", caught, own_certificate(bytes(tmp_path)))
    caught.reset_connections("dst", centre.address)
    between.join()
    until(lambda: "the coordinator refused our token" in cluster.log(caught))
    until(lambda: f"the worker {cluster.name(caught)} has a different token" in cluster.log(centre))
    assert cluster.check(cluster.start(*COUNT_WORDS)).charged == 0
    caught.room.configure("ip", "route", "del", centre.address)
    cluster.restart(caught)


def scan(machine, places, count):
    """Connects often, and says nothing, garbage, or half of a handshake; 200 connections stay open at a time."""
    hello = TlsFilter(dialler_context()).take()
    with contextlib.ExitStack() as links, machine.network():
        for number, place in zip(range(count), itertools.cycle(places), strict=False):
            if number % 200 == 0:
                links.close()
            with contextlib.suppress(OSError):  # it is refused
                link = links.enter_context(socket.create_connection(place, timeout=5))
                link.send((b"", b"\0" * 300, hello, b"GET / HTTP/1.1\r\n\r\n")[number // len(places) % 4])


def memory_kib(process):
    """The most memory that a process of the lab has had."""
    with open(f"/proc/{process.pid}/status") as status:
        return int(re.search(r"VmHWM:\s+(\d+)", status.read())[1])


@pytest.mark.slow
@pytest.mark.parametrize("count", [1000, pytest.param(10_000, marks=pytest.mark.soak)])
def test_a_scanner_takes_little_memory_and_no_attempt(cluster, count):
    """N22: Many connections send nothing, garbage or half a handshake. The coordinator grows by under 32 MiB."""
    cluster.check(cluster.start(*COUNT_WORDS))
    before = memory_kib(cluster.coordinator)
    scanner, victim = cluster.workers[:2]
    places = [(cluster.centre.address, 7461), (victim.address, 7462)]
    scanning = threading.Thread(target=scan, args=(scanner, places, count))
    scanning.start()
    outcomes = [cluster.check(cluster.start(*COUNT_WORDS))]
    while scanning.is_alive():
        outcomes.append(cluster.check(cluster.start(*COUNT_WORDS)))
    assert set(outcomes) == {(0, 0, 0)}
    assert memory_kib(cluster.coordinator) - before < 32 << 10

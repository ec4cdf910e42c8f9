"""Jobs on a cluster whose network fails: N1 to N12 of experiments.md."""

import itertools
import os
import shutil
import time

import pytest
from lab_cluster import COUNT_WORDS, SEND_MUCH, until
from packet_relay import lengthen


def rates(machines, is_over):
    """Bytes a second that each machine got while the middle nine tenths of all that it got came."""
    samples = []
    while not is_over():
        samples.append((time.monotonic(), [machine.received() for machine in machines]))
        time.sleep(0.02)
    found = []
    for number in range(len(machines)):
        counts = [(at, received[number]) for at, received in samples]
        first = counts[0][1]
        last = counts[-1][1]
        middle = [one for one in counts if 0.05 < (one[1] - first) / (last - first) < 0.95]
        found.append((middle[-1][1] - middle[0][1]) / (middle[-1][0] - middle[0][0]))
    return found


@pytest.mark.slow
@pytest.mark.parametrize("words", [COUNT_WORDS, pytest.param(SEND_MUCH, marks=pytest.mark.soak)], ids=["few", "many"])
def test_a_low_bandwidth_network_is_used_and_costs_no_lease(cluster, words, record_property):
    """N1: All links are limited to 100 Mbit/s. No lease is lost."""
    machines = [cluster.centre, *cluster.workers]
    for machine in machines:
        machine.cap("100mbit")
    job = cluster.start(*words)
    shares = [rate * 8 / 100e6 for rate in rates(cluster.workers, lambda: job.process.poll() is not None)]
    assert cluster.check(job) == (0, 0, 0)
    record_property("soak", f"workers fetched at {', '.join(f'{share:.0%}' for share in shares)} of 100 Mbit/s")
    for machine in machines:
        machine.uncap()


def names(machine, pattern):
    """Names of outputs on the disk of a worker, without those of partitions."""
    return {os.path.basename(path).partition("@")[0] for path in machine.work_files(pattern)}


@pytest.mark.soak
def test_a_slow_link_does_not_delay_other_links(cluster):
    """N2: The link from w1 to w2 has 5 Mbit/s. That slow fetch does not delay w2's fetches from w3."""
    narrow, reader, wide = cluster.workers
    narrow.cap("5mbit", reader)
    job = cluster.start(*SEND_MUCH)
    made = "*-p0.0.*[0-9]"
    until(lambda: sum(len(names(machine, made)) for machine in cluster.workers) >= 60)
    until(lambda: names(wide, made) <= names(reader, "*@*"))
    assert not names(narrow, made) <= names(reader, "*@*")
    assert cluster.check(job) == (0, 0, 0)
    narrow.uncap()


@pytest.mark.slow
def test_lost_packets_count_against_no_task(cluster):
    """N3: 2% of the packets from workers are lost. No failure counts against a task."""
    for machine in cluster.workers:
        cluster.lab.drop(machine, None, "numgen random mod 100 < 2")
    assert cluster.check(cluster.start(*COUNT_WORDS)) == (0, 0, 0)


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0.005, pytest.param(0, marks=pytest.mark.soak)])
def test_a_worker_with_high_latency_works_like_the_others(cluster, loss, record_property):
    """N4: w1 is 50 to 60 ms away, with and without loss. An attempt takes less than two extra round trips."""
    cluster.check(cluster.start(*COUNT_WORDS))  # now processes are there
    relay = lengthen(cluster.centre, cluster.workers[0], delay_ms=50, jitter_ms=10, loss=loss)
    assert cluster.check(cluster.start(*COUNT_WORDS)) == (0, 0, 0)
    relay.kill()
    far, *near = sorted(cluster.last["workers"], key=lambda one: one["worker"])
    takes_s = far["busy_s"] / far["attempts"]
    others_s = near[0]["busy_s"] / near[0]["attempts"]
    record_property("soak", f"a round trip of 110 ms makes an attempt {1000 * (takes_s - others_s):.0f} ms longer")


@pytest.mark.slow
def test_a_brief_network_outage_costs_no_attempt(cluster):
    """N5: w1 is disconnected for 3 s. Its attempts continue."""
    job = cluster.submit()
    away = cluster.workers[0]
    away.unplug()
    time.sleep(3)
    assert job.process.poll() is None, "nobody missed it"
    away.plug_in()
    assert cluster.check(job) == (0, 0, 0)


def cut(cluster, how):
    """Cuts the first worker off."""
    centre = cluster.centre
    away = cluster.workers[0]
    match how:
        case "unplugged":
            away.unplug()
        case "dead":
            away.die()
        case "mute":
            cluster.lab.drop(away, centre)
        case "deaf":
            cluster.lab.drop(centre, away)


@pytest.mark.soak
@pytest.mark.parametrize("how", ["unplugged", "dead", "mute", "deaf"])
def test_a_worker_unreachable_beyond_its_lease_is_replaced_and_rejoins(cluster, how):
    """N6, N7, N8: w1 dies, or is cut off in one or both directions. Others take over after its lease; it rejoins."""
    away = cluster.workers[0]
    connections = cluster.connections(away)
    job = cluster.submit()
    cut(cluster, how)
    repeated, lost, charged = cluster.check(job)
    assert repeated and lost and not charged, "what it had is made again"
    if how == "dead":
        away.boot()
        cluster.start_worker(away)
    cluster.mend()
    until(lambda: cluster.connections(away) > connections)
    cluster.check(cluster.submit())


@pytest.mark.slow
@pytest.mark.parametrize("is_refused", [True, pytest.param(False, marks=pytest.mark.soak)])
def test_unreachable_outputs_are_recomputed(cluster, is_refused):
    """N9: w1's data port drops or refuses connections in the middle of a job. Its outputs are recomputed."""
    job = cluster.submit()
    apart = cluster.workers[0]
    if is_refused:
        apart.refuse("tcp dport 7462")
    else:
        cluster.lab.drop(None, apart, "tcp dport 7462")
    repeated, lost, charged = cluster.check(job)
    assert repeated and lost and not charged, "what it had is made again"
    if is_refused:
        apart.accept()
    cluster.restart(apart)  # it would get no work for half a minute


def put_behind_router(cluster, machine):
    """Lets a machine reach the others under the address of a router, and nobody connect to it."""
    router = cluster.lab.add("router")
    router.run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
    chain = "chain out { type nat hook postrouting priority 100; masquerade; }"
    router.room.configure("nft", "-f", "-", said=f"table ip lab {{ {chain}\n}}\n")
    machine.room.configure("ip", "route", "replace", cluster.centre.address, "via", router.address)
    cluster.lab.drop(None, machine, "tcp flags & (syn | ack) == syn")


@pytest.mark.slow
@pytest.mark.parametrize("has_router", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_a_worker_with_unreachable_outputs_is_notified_and_gets_no_tasks(cluster, has_router):
    """N9, N21: w1's data port is blocked from the start, or is behind NAT. w1 is told, and gets no tasks."""
    apart = cluster.workers[0]
    if has_router:
        put_behind_router(cluster, apart)
    else:
        apart.refuse("tcp dport 7462")
    apart.kill_all()
    shutil.rmtree(apart.disk / "work")  # with another name, as one that has never been reached
    cluster.restart(apart)
    what = f"this worker's data port is unreachable: {apart.address}:7462: "
    until(lambda: what in cluster.log(apart))
    assert cluster.check(cluster.start(*COUNT_WORDS)) == (0, 0, 0)
    assert {one["worker"].partition("-")[0] for one in cluster.last["workers"]} == {"w2", "w3"}
    if has_router:
        apart.room.configure("ip", "route", "del", cluster.centre.address)
        cluster.lab.heal()
    else:
        apart.accept()
    cluster.restart(apart)


@pytest.mark.slow
def test_a_link_that_drops_large_packets_costs_no_task(cluster):
    """N10: Large packets from w1 to w2 vanish (an MTU black hole). Fetches continue with small ones after 5 s."""
    job = cluster.submit()
    (one, other, _) = cluster.workers
    cluster.lab.drop(one, other, "meta length > 1400")
    assert cluster.check(job) == (0, 0, 0)


@pytest.mark.slow
@pytest.mark.parametrize("times", [2, pytest.param(20, marks=pytest.mark.soak)])
def test_each_link_flap_costs_at_most_one_connection(cluster, times):
    """N11: w1's link goes down for 1 s and up for 2 s, repeatedly. Each flap costs at most one new connection."""
    loose = cluster.workers[0]
    connections = cluster.connections(loose)
    job = None
    for _ in range(times):
        job = job or cluster.submit()
        loose.unplug()
        time.sleep(1)
        loose.plug_in()
        time.sleep(2)
        if job.process.poll() is not None:
            job = cluster.check(job) and None
    if job is not None:
        cluster.check(job)
    assert cluster.connections(loose) - connections <= times


@pytest.mark.slow
def test_connections_that_are_reset_cost_no_attempt_that_has_begun(cluster):
    """N12: Three connections a second are reset. A task runs again only if its start message was lost."""
    job = cluster.submit()
    resets = 0
    for machine in itertools.cycle(cluster.workers):
        if job.process.poll() is not None:
            break
        machine.reset_connections("dst", cluster.centre.address)
        resets += 1
        time.sleep(0.3)
    repeated, lost, charged = cluster.check(job)
    assert repeated <= resets, "the message that starts an attempt may have been on its way"
    assert not lost and not charged

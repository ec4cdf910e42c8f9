"""A ring of real processes that are killed: what was acknowledged is still read, and the ring stays one."""

import random
import time

import pytest

from tests.distributed.members.processes import Processes


def play(folder, size, reads, keys=50):
    """Kills two of some processes while another one reads; returns the keys that were not read as they were written."""
    with Processes(folder, size) as ring:
        reader, *others = ring.alive
        for number in range(keys):
            assert others[number % len(others)].ask("write", f"k{number}", f"v{number}") == ["3"]
        reader.tell("reads", reads, keys)
        time.sleep(0.2)
        for victim in random.Random(1).sample(others, 2):
            victim.kill()
        return reader.hear()


@pytest.mark.slow
def test_reads_survive_the_loss_of_two_of_six_members(tmp_path):
    assert play(str(tmp_path), 6, 600) == []


@pytest.mark.soak
@pytest.mark.timeout(600)
def test_ten_thousand_reads_survive_the_loss_of_two_of_eight_members(tmp_path, record_property):
    assert play(str(tmp_path), 8, 10_000) == []
    record_property("soak", "10,000 reads, none wrong")


def list_without_members(ring, size):
    """Looks in the journals for a moment at which a process that lived knew nobody who did; returns what was wrong.

    The ring has begun when so many have said that they are members.
    """
    events = [(then, 0, name, hosts) for then, name, hosts in ring.lists()]
    events += [(one.killed_ns, 1, one.name, []) for one in ring.all if one.killed_ns is not None]
    host_of = {one.name: one.host for one in ring.all}
    known = {}
    alive = {}
    has_begun = False
    for then, is_death, name, hosts in sorted(events):
        if is_death or not hosts:
            known.pop(name, None)
            alive.pop(host_of[name], None)
        else:
            known[name] = hosts
            alive[host_of[name]] = name
        has_begun = has_begun or len(alive) == size
        for other, its in known.items() if has_begun else ():
            if not any(host in alive for host in its):
                return then, other, its
    return None


@pytest.mark.soak
@pytest.mark.timeout(600)
def test_the_ring_of_sixteen_processes_stays_one_for_five_minutes(tmp_path, record_property):
    rng = random.Random(2)
    kills = 0
    end = time.monotonic() + 300
    with Processes(str(tmp_path), 16) as ring:
        while time.monotonic() < end:
            victims = rng.sample(ring.alive, rng.choice([1, 1, 2]))
            for victim in victims:
                victim.kill()
            kills += len(victims)
            time.sleep(rng.uniform(3, 6))
            for victim in victims:
                ring.start(victim.host)
            time.sleep(rng.uniform(0, 4))
        ring.wait(ring.is_one_ring, 60)
        assert len(ring.alive) == 16 and list_without_members(ring, 16) is None
        changes = len(ring.lists())
    record_property("soak", f"{kills} processes killed, {changes} lists of successors")

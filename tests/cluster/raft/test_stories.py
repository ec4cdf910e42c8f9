"""Stories of a group and its clients. Whatever goes wrong, no law is broken, and when all is well they go on."""

import contextlib

import pytest
from each import each
from raft_laws import SECOND, BrokenLawError
from raft_process import MS
from raft_store import Store
from raft_stories import RECOVERY_NS, finish, play
from raft_troubles import OUTSIDE, stop
from raft_world import RaftWorld

from mrcore.cluster.raft.entries import Group

SEEDS_BLIND = 100  # within so many, a story has to break a law where Raft promises nothing


@pytest.mark.parametrize("first", range(0, 300, 100))
def test_simulations_keep_all_invariants(first):
    counts = [play(seed).counts for seed in range(first, first + 100)]
    for what in ("final", "leaders", "kills", "reads", "groups", "snapshots"):
        assert sum(one[what] for one in counts) > 50, what


@pytest.mark.soak
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("first", range(0, 10_000, 2500))
def test_many_simulations_keep_all_invariants(first, record_property):
    counts = [play(seed).counts for seed in range(first, first + 2500)]
    final, answers = (sum(one[what] for one in counts) for what in ("final", "answers"))
    slowest = max(one["recovery_ms"] for one in counts) * MS / SECOND
    record_property(
        "soak",
        f"2,500 seeds, {final:,} final entries, {answers:,} answers to clients; after the trouble "
        f"all clients had answers in {slowest:.1f} s ({RECOVERY_NS // SECOND} s are allowed)",
    )


@each("theme", OUTSIDE)
def test_invariants_detect_faults_that_raft_cannot_tolerate(theme):
    """A node with an old copy of its disk, two processes with one name, and nodes that go on after a failed write."""
    with pytest.raises(BrokenLawError):
        for seed in range(SEEDS_BLIND):
            play(seed, theme)


def test_a_leader_notices_an_old_disk():
    def refusals(seed):
        with contextlib.suppress(AssertionError):
            return play(seed, "old disks").counts["refusals"]

    assert any(map(refusals, range(SEEDS_BLIND)))


class ForgetfulStore(Store):
    """It does again what comes again."""

    def is_new(self, request, last):
        return True


def test_the_linearizability_check_detects_a_request_applied_twice():
    with pytest.raises(BrokenLawError, match="linearizable: no order explains"):
        for seed in range(SEEDS_BLIND):
            play(seed, store=ForgetfulStore)


def test_invariants_detect_a_log_that_is_never_compacted():
    world = calm_world()
    world.entries_max = 10**9
    with pytest.raises(BrokenLawError, match="short log"):
        world.run(60 * SECOND)


def calm_world():
    world = RaftWorld(4, 3)
    world.loss = 0
    world.slow = 0
    world.run(3 * SECOND)
    return world


@each("sleeps", [False, True])
def test_a_leader_paused_for_20_s_loses_its_authority(sleeps):
    """Whether its clock goes on meanwhile, or not."""
    world = calm_world()
    old = world.leader()
    before = world.counts["answers"]
    stop(world, old.place, 20 * SECOND, sleeps=sleeps)
    world.run(19 * SECOND)
    assert world.counts["answers"] > before + 100, "others have gone on"
    for client in world.clients.values():
        client.node = old.name  # they ask it first
    world.run(2 * SECOND)
    assert old.lives and old.stopped is None
    assert world.leader() is not old
    finish(world)


def test_a_new_voter_takes_part():
    world = calm_world()
    leader = world.leader()
    for group in (Group(("n0", "n1", "n2"), ("n3",)), Group(("n0", "n1", "n2", "n3"))):
        leader.do(leader.node.change(group, leader.clock.now_ns)[1])
        world.run(2 * SECOND)
    others = [name for name in ("n0", "n1", "n2") if name != leader.name]
    world.kill(others[0])
    before = world.counts["answers"]
    world.run(2 * SECOND)
    assert world.counts["answers"] > before, "three of four are a quorum"

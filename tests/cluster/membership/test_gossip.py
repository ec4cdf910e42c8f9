"""Stories of members that gossip: who lives is alive for all in the end, and who is dead is dead for all soon."""

import random

import pytest
from gossiping_members import MemberCluster

from mrcore.cluster import Member, MembershipConfig, MemberStatus
from mrcore.cluster.membership.membership import JUMP_MAX
from mrcore.cluster.membership.messages import Kind, Message, encode

ALIVE, SUSPECT, DEAD = MemberStatus
KNOWN_S = 3.0  # for this, a death is known to all; the figure of the benchmark


def beliefs(cluster, name):
    """What anybody believes of a member."""
    return set(cluster.believed(name).values())


def everyone_is_alive(cluster):
    return all(beliefs(cluster, name) == {ALIVE} for name in cluster.running)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("cluster", "drift_ppm"),
    [
        (MemberCluster(1), 0),
        (MemberCluster(2, loss=0.1, doubled=0.1), 0),
        (MemberCluster(3, is_alike=True), 0),
        (MemberCluster(4, loss=0.05), 50_000),
    ],
    ids=["calm", "lost and doubled", "all at once", "clocks of different speed"],
)
def test_all_members_soon_detect_a_failure_without_false_positives(cluster, drift_ppm):
    names = cluster.start_all(60, drift_ppm)
    cluster.run(20)
    for name in names[:3]:
        cluster.end(name)
        cluster.run(KNOWN_S)
        assert beliefs(cluster, name) == {DEAD}
    assert {member.name for _, _, member in cluster.deaths} == {*names[:3]}
    assert everyone_is_alive(cluster)


def test_the_simultaneous_failure_of_a_rack_is_detected():
    """Each machine is looked after by one of another rack, as a rule."""
    cluster = MemberCluster(1)
    names = sorted(cluster.start_all(120))
    cluster.run(2)
    for name in names[40:80]:
        cluster.end(name)
    cluster.run(6)
    assert all(beliefs(cluster, name) == {DEAD} for name in names[40:80])
    assert everyone_is_alive(cluster)


@pytest.mark.parametrize("seed", range(3))
def test_a_reachable_member_is_never_permanently_marked_dead(seed):
    """The network loses most, or lets one side be heard and not hear, until nearly all think each other dead."""
    cluster = MemberCluster(seed, loss=0.7, doubled=0.3)
    names = cluster.start_all(20)
    cluster.run(20)
    cluster.network.loss = 0.05
    cluster.network.partition([f"@{name}" for name in names[:7]], [f"@{name}" for name in names[7:]], both_ways=False)
    cluster.run(20)
    assert cluster.deaths
    cluster.network.heal()
    cluster.run(30)
    assert everyone_is_alive(cluster)


@pytest.mark.parametrize("seed", range(22, 26))
def test_lies_about_members_do_not_last(seed):
    """Also not those about addresses, and those with incarnations that are as high as others believe."""
    cluster = MemberCluster(seed)
    chance = random.Random(seed)
    names = cluster.start_all(4)
    for _ in range(30):
        name = chance.choice(names)
        status = chance.choice(list(MemberStatus))
        address = chance.choice((f"@{name}", "", "@elsewhere"))
        lie = Member(name, chance.choice((0, 1, 3, JUMP_MAX, JUMP_MAX + 1)), status, address)
        liar = cluster.running[name].core.members[name]
        cluster.running[chance.choice(names)].receive(encode(Message(Kind.NEWS, liar, None, 0, "", (lie,))))
        cluster.run(0.05)
    cluster.run(40)
    assert everyone_is_alive(cluster)
    known = [process.core.members for process in cluster.running.values()]
    assert all(members[name].address == f"@{name}" for members in known for name in names)


def test_partitioned_halves_rejoin_after_marking_each_other_dead():
    cluster = MemberCluster(5)
    names = cluster.start_all(20)
    cluster.network.partition([f"@{name}" for name in names[:10]], [f"@{name}" for name in names[10:]])
    cluster.run(30)
    assert beliefs(cluster, names[0]) == beliefs(cluster, names[-1]) == {ALIVE, DEAD}
    cluster.network.heal()
    cluster.run(30)
    assert everyone_is_alive(cluster)


@pytest.mark.parametrize("away_s", [0.01, 10], ids=["before anybody saw it", "when it was dead"])
@pytest.mark.parametrize("address", ["", "@elsewhere"])
def test_a_member_that_starts_again_and_knows_nothing_is_alive_again(away_s, address):
    cluster = MemberCluster(6)
    names = cluster.start_all(12)
    cluster.run(1)
    cluster.end(names[4])
    cluster.run(away_s)
    again = cluster.start(names[4], ["@nobody", "@node1"], address=address)
    cluster.run(10)
    assert everyone_is_alive(cluster)
    assert set(again.core.members) == set(names)
    assert {each.core.members[names[4]].address for each in cluster.running.values()} == {again.address}


def test_members_that_all_start_at_once_with_one_seed_know_each_other():
    cluster = MemberCluster(7, loss=0.05)
    names = [f"a-machine-with-a-long-name-{number}.example.org" for number in range(60)]
    for name in names:
        cluster.start(name, [f"@{names[0]}"])
    cluster.run(40)
    assert everyone_is_alive(cluster)


def test_a_leaving_member_is_marked_dead_at_once():
    cluster = MemberCluster(8)
    names = cluster.start_all(30)
    cluster.run(1)
    leaver = cluster.running[names[3]]
    leaver.perform(leaver.core.leave(leaver.core.due_ns))
    cluster.run(0.3)
    assert beliefs(cluster, names[3]) == {DEAD}
    cluster.run(5)
    assert beliefs(cluster, names[3]) == {DEAD}


def test_a_brief_network_outage_marks_no_member_dead():
    cluster = MemberCluster(9)
    cluster.start_all(60)
    cluster.run(2)
    cluster.network.loss = 1.0
    cluster.run(1.6)
    cluster.network.loss = 0.0
    cluster.run(5)
    assert cluster.deaths == []


def test_processes_that_are_stopped_for_a_second_are_not_dead():
    cluster = MemberCluster(4, loss=0.02)
    names = cluster.start_all(60)
    cluster.run(2)
    for first in range(0, 60, 3):
        for name in names[first : first + 3]:
            cluster.running[name].pause()
            cluster.clock.after(10**9, cluster.running[name].go_on)
        cluster.run(1.5)
    assert cluster.deaths == []


@pytest.mark.parametrize("reads_first", [False, True])
def test_a_paused_member_processes_refutations_sent_during_its_pause(reads_first):
    """One is stopped while it thinks two members suspect: one that objects, and one that is really dead."""
    cluster = MemberCluster(10)
    names = cluster.start_all(10)
    cluster.run(2)
    cluster.end(names[3])
    sleeper = cluster.running[names[0]]
    sender = cluster.running[names[2]].core.members[names[2]]
    accused = tuple(sleeper.core.members[name].but(SUSPECT) for name in (names[1], names[3]))
    sleeper.receive(encode(Message(Kind.NEWS, sender, None, 0, "", accused)))
    assert sleeper.core.members[names[1]] == accused[0]
    sleeper.pause()
    cluster.run(30)
    sleeper.go_on(reads_first)
    assert sleeper.core.members[names[1]].status is ALIVE
    cluster.run(KNOWN_S)
    assert sleeper.core.members[names[3]].status is DEAD
    assert everyone_is_alive(cluster)


def test_a_new_owner_of_a_dead_members_address_does_not_answer_for_it():
    cluster = MemberCluster(11)
    names = cluster.start_all(10)
    cluster.run(1)
    cluster.end(names[2])
    cluster.start("other", ["@node0"], address=f"@{names[2]}")
    cluster.run(5)
    assert beliefs(cluster, names[2]) == {DEAD}
    assert everyone_is_alive(cluster)


def test_a_long_dead_member_is_forgotten_by_all():
    """Nobody hears of it again from those that forget it last."""
    cluster = MemberCluster(12, config=MembershipConfig(forget_ns=20 * 10**9, pull_ns=10**9))
    names = cluster.start_all(20, drift_ppm=100_000)
    cluster.run(1)
    cluster.end(names[2])
    cluster.run(5)
    assert beliefs(cluster, names[2]) == {DEAD}
    cluster.run(40)
    assert beliefs(cluster, names[2]) == {None}

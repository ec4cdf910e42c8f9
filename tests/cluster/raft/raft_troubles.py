"""What goes wrong in a story, and themes: which of it does so above all."""

from raft_laws import SECOND
from raft_process import MS, Disk
from raft_world import CALM, Theme

from mrcore.cluster.raft.entries import Group
from mrcore.errors import UsageError


def kill(world, name):
    if name in world.processes:
        world.kill(name)


def start(world, name):
    world.start(name)


def restart(world, name):
    if name in world.processes:
        world.restart(world.processes[name])


def end_unheard(world, name):
    """A process ends. Nobody has heard what it said last, but it is on its disk, and comes back with it."""
    if name in world.processes:
        said = {(name, other) for other in world.names}
        world.cut |= said
        world.clock.after(60 * MS, world.cut.difference_update, said)
        world.disks[name].sync(len(world.disks[name].wanted))
        world.kill(name)
        world.clock.after(world.rng.randrange(60 * MS, SECOND), world.start, name)


def cut_off(world, name):
    """Most others do not hear it any more. It hears them."""
    world.cut |= {(name, other) for other in world.names if world.rng.random() < 0.7}


def deafen(world, name):
    """It does not hear most others any more. They hear it."""
    world.cut |= {(other, name) for other in world.names if world.rng.random() < 0.7}


def split(world, name):
    """Two parts do not hear each other."""
    side = [one for one in world.names if one == name or world.rng.random() < 0.4]
    world.cut = {(one, other) for one in world.names for other in world.names if (one in side) != (other in side)}


def join(world, _):
    world.cut = set()


def join_one_way(world, name):
    """A split that ends in one direction first."""
    split(world, name)
    side = [one for one in world.names if (one, name) not in world.cut]
    half = {(one, other) for one, other in sorted(world.cut) if one in side}
    world.clock.after(world.rng.randrange(3 * SECOND), world.disturb, cut, half)
    world.clock.after(world.rng.randrange(3 * SECOND, 6 * SECOND), world.disturb, cut, set())


def cut(world, pairs):
    world.cut = pairs


def stop(world, name, time_ns=0, sleeps=False):
    """A process does nothing for a while."""
    process = world.processes.get(name)
    if process is not None and process.stopped is None:
        held = []
        process.stopped = held
        since_ns = process.clock.now_ns if sleeps else 0
        world.clock.after(time_ns or world.rng.randrange(3 * SECOND), go_on, world, process, held, since_ns)


def stop_leader(world, _):
    """For 20 s, in which others go on, and forget it."""
    leader = world.leader()
    if leader is not None:
        stop(world, leader.place, 20 * SECOND)


def suspend(world, name):
    """A machine sleeps, and its clock with it."""
    stop(world, name, world.rng.randrange(1, 20 * SECOND), sleeps=True)


def jump(world, name):
    """A clock goes forward by up to 20 s, as after a machine was moved."""
    world.clocks[name].jump(world.rng.randrange(20 * SECOND))


def go_on(world, process, held, clock_ns=0):
    """Lets a stopped process run. It may be asked for something before it hears what has come."""
    if not process.lives or process.stopped is not held:
        return
    if clock_ns:
        process.clock.jump(clock_ns - process.clock.now_ns)
    process.stopped = None
    if world.rng.random() < 0.5:
        held.sort(key=lambda one: one[0] == process.receive)
    for act, *args in held:
        if process.lives:
            act(*args)


def fill_disk(world, name):
    """All that a node writes fails for a while."""
    world.full.add(name)
    world.clock.after(world.rng.randrange(3 * SECOND), world.full.discard, name)


def suspect(world, name):
    """A node believes that another one has died."""
    process = world.processes.get(name)
    if process is not None and process.stopped is None:
        process.do(process.node.suspect(world.rng.choice(world.names), process.clock.now_ns))


def repeat(world, _):
    """Messages come again that were sent long ago, by whoever led then."""
    for sender, to, payload in world.rng.sample(world.old, min(20, len(world.old))):
        world.clock.after(world.rng.randrange(1, 50 * MS), world.arrive, sender, to, payload)


def change(world, name):
    """Lets a node come or go."""
    leader = world.leader()
    if leader is None:
        return
    group = leader.node.log.group
    voters = set(group.voters)
    learners = set(group.learners)
    if world.rng.random() < 0.3:  # which is refused, unless it happens to be one step
        voters = set(world.rng.sample(world.names, world.rng.randrange(1, len(world.names))))
        learners -= voters
    elif name in voters and len(voters) > world.rng.choice([1, 2, 2]):
        voters.remove(name)
    elif name in learners:
        learners.remove(name)
        voters.add(name)
    elif name not in voters:
        learners.add(name)
    new = Group(tuple(sorted(voters)), tuple(sorted(learners)))
    try:
        leader.do(leader.node.change(new, leader.clock.now_ns)[1])
    except UsageError:
        return


def forget(world, name):
    """A node starts with a copy of its disk that is some time old."""
    if name in world.processes:
        old = world.disks[name].state
        world.clock.after(world.rng.randrange(3 * SECOND), bring_back, world, name, old)


def bring_back(world, name, old):
    kill(world, name)
    world.disks[name] = Disk(old)
    world.start(name)


def double(world, name):
    """Somebody copies the disk of a node, and starts it a second time under the same name."""
    place = f"{name}'"
    if place not in world.processes:
        world.disks[place] = Disk(world.disks[name].state)
        world.clocks[place] = world.clocks[name]
        world.twins[name] = (place,)
        world.start(place, name)


def change_alone(world, name):
    """A leader that only some hear is asked for several other groups at once. Most of that is refused."""
    split(world, name)
    leader = world.leader()
    voters = leader.node.log.group.voters if leader is not None else ()
    for one in world.rng.sample(voters, len(voters)):
        change(world, one)


ALL = (kill, kill, start, start, start, restart, cut_off, deafen, split, join, join, stop, change)
THEMES = {
    "all": Theme((*ALL, join_one_way, suspend, jump, fill_disk, suspect, suspect)),
    "elections": Theme(
        (kill, *[start] * 4, restart, stop, split, *[join] * 4),
        (*[end_unheard] * 3, restart, split),
        (3, 3, 3, 5),
        (2, 2, 100),
        election_ms=200,
        batches=(1,),
        is_close=True,
        restarts=0.3,
        ends=0.4,
    ),
    "cuts": Theme((*ALL, *[split] * 5, *[join_one_way] * 5, *[join] * 3)),
    "changes": Theme(
        (kill, *[start] * 3, restart, split, *[join] * 4, *[change] * 6),
        (end_unheard, *[change_alone] * 4),
        (3, 4, 4, 4, 5),
        (2, 30, 300),
        election_ms=200,
        ends=0.2,
    ),
    "clocks": Theme((*ALL, *[stop_leader] * 2, *[suspend] * 3, *[jump] * 5), speeds=(0, 100_000, -100_000)),
    "disks": Theme((*ALL, *[fill_disk] * 5), failures=0.1),
    "repeats": Theme((*ALL, *[repeat] * 10, *[join] * 3), (split, stop), election_ms=200, repeats=0.1),
}
PLAYED = (*THEMES, *["elections"] * 2, *["changes"] * 4, "repeats")  # those that find most have more stories
OUTSIDE = {  # of what Raft promises anything for: a law has to break, or the laws are blind
    "old disks": Theme((*ALL, *[forget] * 5)),
    "twins": Theme((*ALL, *[double] * 3)),
    "lying disks": THEMES["disks"]._replace(is_stubborn=True),
}


def trouble(world):
    """Lets something go wrong, or right again."""
    name = world.rng.choice(world.names)
    leader = world.leader()
    if leader is not None and world.rng.random() < 0.3:
        name = leader.name
    world.rng.choice(world.theme.troubles)(world, name)


def heal(world):
    """Ends all trouble."""
    world.cut = set()
    world.full = set()
    world.theme = CALM
    world.is_healed = True
    world.loss = 0
    world.slow = 0
    world.sync_ns = 20 * MS
    for name in world.names:
        world.start(name)
        if world.processes[name].stopped is not None:
            go_on(world, world.processes[name], world.processes[name].stopped)

"""A story: a group and its clients are in trouble for a quarter of a minute. Then all is well, and they go on."""

import random

from raft_laws import SECOND
from raft_process import MS
from raft_store import Store
from raft_troubles import OUTSIDE, PLAYED, THEMES, heal, trouble
from raft_world import RaftWorld

from mrcore.testing.linearizability import NotLinearizableError, check_history

STEPS = 150  # of a tenth of a second each, more or less
RECOVERY_NS = 6 * SECOND  # after all trouble, each client has an answer to something new by then
CATCH_UP_NS = 3 * SECOND  # and then, all nodes have all entries


def play(seed, theme="", store=Store):
    """Plays a story of a theme, or else of any; returns its world.

    Raises:
        BrokenLawError: the group did what it never may.
    """
    rng = random.Random(seed)
    chosen = (THEMES | OUTSIDE)[theme or rng.choice(PLAYED)]
    world = RaftWorld(seed, rng.choice(chosen.sizes), chosen, store)
    world.run(2 * SECOND)
    for _ in range(STEPS):
        if world.rng.random() < 0.4:
            world.use()
        if world.rng.random() < 0.3:
            trouble(world)
        world.run(world.rng.randrange(200 * MS))
    if theme not in OUTSIDE:
        recover(world)
        world.laws.check(not world.counts["refusals"], "no false refusal", "a node with a sound disk was refused")
    finish(world)
    return world


def finish(world):
    """Sees that what the clients saw is linearizable."""
    for client in world.clients.values():
        if client.request is not None:
            client.note(None, None)
    try:
        check_history(world.history)
    except NotLinearizableError as error:
        world.laws.check(False, "linearizable", str(error))


def recover(world):
    """Ends all trouble, and sees that the group goes on soon."""
    heal(world)
    began_ns = world.clock.now_ns
    wanted = {name: one.done + 2 for name, one in world.clients.items()}
    await_all(
        world,
        RECOVERY_NS,
        "have no answer",
        lambda: [name for name, count in wanted.items() if world.clients[name].done < count],
    )
    world.counts["recovery_ms"] = (world.clock.now_ns - began_ns) // MS
    length = len(world.laws.log)
    group = world.leader().node.log.group
    await_all(
        world,
        CATCH_UP_NS,
        "do not catch up",
        lambda: [name for name in group.all if world.processes[name].applied < length],
    )


def await_all(world, time_ns, text, late):
    """Lets time go on until nobody is late."""
    end_ns = world.clock.now_ns + time_ns
    while names := late():
        world.laws.check(world.clock.now_ns < end_ns, "goes on", f"{names} {text}")
        world.run(50 * MS)

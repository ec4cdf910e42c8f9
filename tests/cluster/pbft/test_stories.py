"""Stories of a group in which somebody lies: nothing that happens may break a law, unless too many lie."""

import contextlib
import random

import msgspec
import pytest
from each import each
from liars import KINDS, Liar, TwoFaced
from pbft_seeds import FOUND, FOUND_SHORT, SEEDS
from pbft_stories import ALL, play_short, play_with
from pbft_world import CONFIG, MS, SECOND, BrokenLawError, PbftWorld, play

SEVEN = msgspec.structs.replace(CONFIG, size=7)
SEEDS_EACH = 11


@pytest.mark.slow
@pytest.mark.parametrize("kind", ALL)
def test_simulations_keep_all_invariants(kind):
    counts = [play_with(kind, seed).counts for seed in range(SEEDS_EACH)]
    for what, least in {"executed": 150, "answers": 40, "kills": 10, "views": 5, "restored": 2}.items():
        assert sum(one[what] for one in counts) > least, what


@each(("kind", "seed"), sorted({*SEEDS.values(), *FOUND}))
def test_regression_simulations_keep_all_invariants(kind, seed):
    play_with(kind, seed)


@pytest.mark.parametrize("seed", FOUND_SHORT)
def test_short_regression_simulations_keep_all_invariants(seed):
    play_short(seed)


@pytest.mark.soak
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("quarter", range(4))
def test_short_simulations_with_twins_keep_all_invariants(quarter, record_property):
    executed = sum(play_short(seed).counts["executed"] for seed in range(quarter, 100_000, 4))
    record_property("soak", f"short, twins: 25,000 seeds, {executed:,} batches executed")


@pytest.mark.parametrize("seed", range(4))
def test_seven_replicas_tolerate_two_with_different_byzantine_faults(seed):
    rng = random.Random(seed)
    liars = {me: KINDS[rng.choice(list(KINDS))] for me in rng.sample(range(7), 2)}
    assert play(seed, liars, steps=6, config=SEVEN).counts["answers"] > 6


def test_two_liars_of_four_can_break_agreement():
    """Otherwise the laws would see nothing."""
    broken = []
    for seed in range(12):
        with contextlib.suppress(BrokenLawError):
            play(seed, {0: TwoFaced, 1 + seed % 3: TwoFaced})
            continue
        broken.append(seed)
    assert broken


@pytest.mark.soak
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("kind", ALL)
def test_many_simulations_keep_all_invariants(kind, record_property):
    executed = sum(play_with(kind, seed).counts["executed"] for seed in range(1000))
    record_property("soak", f"{kind}: 1,000 seeds, {executed:,} batches executed")


def test_a_primary_whose_window_moves_first_does_not_stall_requests():
    """One replica is silent, so all others are needed, and each checkpoint moves the window."""
    world = PbftWorld(1, {3: Liar}, msgspec.structs.replace(CONFIG, interval=1, batches_max=8))
    world.loss = 0
    world.slow = 0
    world.crash = 0
    world.sync_ns = 2 * MS
    world.rest_ns = 5 * MS
    world.run(2 * SECOND)
    assert world.counts["answers"] > 80
    assert world.slowest_ns < 200 * MS, "something was lost, and had to be said again"


@pytest.mark.parametrize("told", [(), (2, 3)], ids=["nobody", "two"])
def test_a_request_that_the_next_primary_never_got_does_not_keep_its_view_from_working(told):
    """The first one dies when it has told some backups. If two have voted, the request must keep its place."""
    world = PbftWorld(1, {})
    world.loss = 0
    world.slow = 0
    world.crash = 0
    for customer in world.customers.values():
        customer.timer.cancel()
    ann = world.customers["ann"]
    bob = world.customers["bob"]
    world.cut = {(0, other) for other in (1, 2, 3) if other not in told}
    world.cut |= {(1, 0), (2, 0), (3, 0), (2, 1), (3, 1)}  # nothing becomes final, and nobody passes the proposal on
    ann.go_on()
    ann.timer.cancel()  # it never asks again
    world.run(200 * MS)
    world.kill(0)
    bob.go_on()
    while world.replica(2).views.is_active or world.replica(3).views.is_active:
        world.run(MS)
    world.cut = set()
    world.run(5 * SECOND)
    assert bob.answers and world.replica(1).views.view == 1
    assert world.places.get(("ann", 1)) == (1 if told else None)


def test_replicas_make_progress_in_a_slow_network():
    """A message takes up to 2 s, and the first view that fails has lasted 0.3 s."""
    config = msgspec.structs.replace(CONFIG, timeout_ns_max=60 * SECOND, clock_ns_max=10 * SECOND)
    world = PbftWorld(1, {0: Liar}, config)
    world.loss = 0
    world.slow = 1
    world.crash = 0
    world.run(120 * SECOND)
    assert world.counts["answers"] > 20

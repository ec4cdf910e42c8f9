"""Simulated streams, played under all laws of :mod:`epoch_laws`."""

from collections import Counter
from typing import get_args

import pytest
from epoch_world import try_seed

from mrcore.streaming.epochs.epoch import TABLE
from mrcore.streaming.epochs.events import Action

SEEDS = 300
SOAK_SEEDS = 10_000
TRANSITIONS = {f"{row.source}.{row.event}" for row in TABLE.rows}
DEATHS = {f"died.{action.__name__}" for action in get_args(Action)}


def play(seeds):
    """Returns how often each transition of an epoch happened, and each death of a coordinator."""
    happened = Counter()
    for seed in seeds:
        happened += try_seed(seed).happened
    return happened


def test_no_stream_simulation_breaks_an_invariant():
    assert play(range(SEEDS)).keys() >= TRANSITIONS | {"died.before a commit", "died.after a commit"}


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_invariants_hold_in_many_stream_simulations(record_property):
    """And in some of them, the coordinator dies behind each action."""
    happened = play(range(SEEDS, SOAK_SEEDS))
    assert happened.keys() >= TRANSITIONS | DEATHS
    rare = min(DEATHS, key=happened.get)
    stories = f"{SOAK_SEEDS - SEEDS:,} streams, no law was broken"
    record_property("soak", f"{stories}; the rarest death of a coordinator, {rare}, happened {happened[rare]:,} times")

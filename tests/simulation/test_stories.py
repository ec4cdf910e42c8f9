"""Stories of a cluster, played under all laws; and those that once broke one."""

from pathlib import Path

import pytest
from each import some

from mrcore.testing.checkers.laws import declared, try_seed
from mrcore.testing.world.coverage import Coverage

SEEDS = 300
STEP = 25
SOAK_SEEDS = 10_000
ONCE_BROKEN = [int(line.split()[0]) for line in Path(__file__).with_name("seeds.txt").read_text().splitlines()]


@pytest.mark.slow
@pytest.mark.parametrize("first", some(range(0, SEEDS, STEP), 0))
def test_no_simulation_breaks_an_invariant(first):
    coverage = Coverage()
    for seed in range(first, first + STEP):
        coverage.merge(try_seed(seed).coverage)
    names = set(declared())
    assert set(coverage) <= names, "something happened that is not declared, and so would not be missed"
    never = [name for name in names if not coverage[name]]
    assert len(never) < len(names) / 10, f"what is rare is the theme of too few stories: {sorted(never)}"


def test_simulations_that_once_broke_an_invariant_pass():
    for seed in ONCE_BROKEN:
        try_seed(seed)


@pytest.mark.soak
@pytest.mark.timeout(7200)
def test_invariants_hold_in_many_simulations(record_property):
    """And everything that is declared happens in some of them."""
    coverage = declared()
    for seed in range(SEEDS, SOAK_SEEDS):
        coverage.merge(try_seed(seed).coverage)
    assert coverage.below(100) == []
    rare = min(coverage, key=lambda name: coverage[name])
    stories = f"{SOAK_SEEDS - SEEDS:,} stories, no law was broken"
    record_property("soak", f"{stories}; {len(coverage)} kinds of events, the rarest {coverage[rare]} times: {rare}")

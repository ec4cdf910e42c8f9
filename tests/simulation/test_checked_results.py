"""Jobs whose results are checked, in clusters with liars, under the laws of :mod:`checked_world`."""

from collections import Counter

import pytest
from checked_world import try_seed

from tests.simulation import mutants as of

SEEDS = 300


@pytest.mark.slow
def test_no_simulation_with_lying_workers_breaks_an_invariant():
    happened = Counter()
    for seed in range(SEEDS):
        happened.update(try_seed(seed).happened)
    wanted = "lie", "evicted", "crash", "crash in the middle", "said twice", "output lost", "not deterministic"
    assert min(happened[what] for what in wanted) >= 30, happened


@pytest.mark.slow
@pytest.mark.parametrize("mutant", of.mutants(of.CHECKED), ids=lambda mutant: mutant.name)
def test_a_mutant_is_found(mutant):
    """At the seed that ``checked_mutants.txt`` names; where that is out of date, at any."""
    seeds = [mutant.seed, *range(of.SEEDS)]
    assert any(of.hunt(mutant, range(seed, seed + 1), try_seed).law == mutant.law for seed in seeds)

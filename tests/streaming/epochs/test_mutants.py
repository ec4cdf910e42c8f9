"""The laws of :mod:`epoch_laws` find defects: each mutant of the ledger breaks the one that it names."""

import pytest
from epoch_world import try_seed

from tests.simulation import mutants as of


@pytest.mark.slow
@pytest.mark.parametrize("mutant", of.mutants(of.STREAMS), ids=lambda mutant: mutant.name)
def test_a_mutant_is_found(mutant):
    """At the seed that ``mutants.txt`` names; where that is out of date, at any: ``mutants --write`` renews it."""
    seeds = [mutant.seed, *range(3000)]
    assert any(of.hunt(mutant, range(seed, seed + 1), try_seed).law == mutant.law for seed in seeds)

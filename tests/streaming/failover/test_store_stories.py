"""The journal of a state in a store, in the simulated world of :class:`epoch_world.StoreWorld`."""

import functools
from collections import Counter

import pytest
from epoch_world import StoreWorld
from seeded_world import play_seed

from mrcore.streaming.failover.journal import StoreJournal
from mrcore.testing.checkers.law import BrokenLawError

CASES = {
    "answer lost", "holder creates an entry", "holder finds its number taken", "earlier holder creates an entry",
    "earlier holder finds its number taken",
}  # fmt: skip


@pytest.mark.parametrize("seeds", [range(60), pytest.param(range(60, 3000), marks=pytest.mark.soak)])
def test_epochs_published_by_any_holder_stay_in_the_journal(seeds):
    happened = sum([play_seed(StoreWorld, seed).happened for seed in seeds], Counter())
    assert happened.keys() == CASES


def test_without_the_check_of_the_lease_an_earlier_holder_publishes_another_epoch():
    class CreateOnly(StoreJournal):
        def _check_created(self):
            pass

    with pytest.raises(BrokenLawError) as raised:
        for seed in range(60):
            play_seed(functools.partial(StoreWorld, journal=CreateOnly), seed)
    assert raised.value.law == "one_history"

"""Stories in which the clocks of machines are set, far ahead or far back, while all else goes wrong, too."""

import pytest
from pbft_world import MS, SECOND, PbftWorld, play

JUMPS_NS = (3 * SECOND, 10 * SECOND, 3600 * SECOND)


class Jumps(PbftWorld):
    """One clock at a time is wrong, most often that of the primary. In the end all are right."""

    def __init__(self, *how):
        super().__init__(*how)
        self.counts["jumps"] = 0
        self.right = list(self.skews)

    def trouble(self):
        if self.rng.random() < 0.3:
            super().trouble()
            return
        leading = [one.replica.views.primary for some in self.processes for one in some]
        skews = list(self.right)
        me = self.rng.choice([*leading, self.rng.randrange(self.config.size)])
        skews[me] += self.rng.choice(JUMPS_NS) * self.rng.choice([1, 1, -1])
        self.set_clocks(skews)
        self.counts["jumps"] += 1
        self.run(self.rng.randrange(600 * MS))

    def set_clocks(self, skews):
        self.skews = skews
        for some in self.processes:
            for process in some:
                process.replica.offset_ns = skews[process.me]

    def heal(self):
        self.set_clocks(self.right)
        super().heal()


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [20, pytest.param(1000, marks=[pytest.mark.soak, pytest.mark.timeout(3600)])])
def test_simulations_with_clock_jumps_keep_all_invariants(seeds):
    counts = [play(seed, kind=Jumps).counts for seed in range(seeds)]
    for what, least in {"jumps": 3, "views": 1, "answers": 10}.items():
        assert sum(one[what] for one in counts) > least * seeds, what


def test_replicas_whose_clocks_were_ahead_when_they_led_can_lead_again():
    """Each of them has proposed a time that the others have refused, and must not keep to it."""
    world = Jumps(1, {})
    world.loss = 0
    world.slow = 0
    world.crash = 0
    for me in range(4):
        world.set_clocks([(3600 * SECOND if one == me else 0) for one in range(4)])
        while world.replica((me + 1) % 4).views.view <= me:
            world.run(10 * MS)
    world.heal()
    world.finish(10 * SECOND)

"""Stories in which clients use registers: what they see is what a single copy could have said."""

import contextlib

import msgspec
import pytest
from liars import KINDS
from pbft_stories import ALL
from pbft_world import BrokenLawError, PbftWorld, play

from mrcore.testing.linearizability import REGISTER, NotLinearizableError, Operation, check_history
from tests.mutants.mutants import mutants
from tests.simulation.planted import planted

DIGEST_BYTES = 32


class Registers(PbftWorld):
    """A state is the digest of all that has run, and two registers."""

    def __init__(self, *how):
        self.answers = []
        self.seen = {}
        super().__init__(*how)

    def question(self):
        key = self.rng.choice("xy")
        new = self.rng.getrandbits(32)
        what = self.rng.choice([("get",), ("put", new), ("cas", self.seen.get(key), new)])
        return msgspec.msgpack.encode((key, what))

    def apply(self, state, action):
        values = msgspec.msgpack.decode(state[DIGEST_BYTES:]) if state else {}
        results = []
        for one in action.requests:
            key, what = read(one.data)
            result, values[key] = REGISTER.apply(values.get(key), what)
            results.append(msgspec.msgpack.encode(result))
        return super().apply(state, action)[0] + msgspec.msgpack.encode(values), results

    def answered(self, customer, sequence, result):
        super().answered(customer, sequence, result)
        (key, what) = read(self.asked[customer.name, sequence])
        value = msgspec.msgpack.decode(result)
        self.answers.append(Operation(customer.name, key, what, customer.asked_ns, value, self.clock.now_ns))
        if what == ("get",):
            self.seen[key] = value

    def history(self):
        """Returns what clients have seen, and what they still wait for."""
        waiting = [one for one in self.customers.values() if one.client.request is not None]
        return self.answers + [Operation(one.name, *read(one.client.request.data), one.asked_ns) for one in waiting]


class Lawless(Registers):
    """Nobody looks into the replicas."""

    def check(self, is_right, what):
        if "though all is well" in what:  # or the story would have no end
            super().check(is_right, what)


def read(data):
    return msgspec.msgpack.decode(data, type=tuple[str, tuple])


def history_of(kind, seed, world=Registers):
    return play(seed, {} if kind == "nobody" else {seed % 4: KINDS[kind]}, kind=world).history()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("kind", ALL)
@pytest.mark.parametrize("seeds", [3, pytest.param(200, marks=[pytest.mark.soak, pytest.mark.timeout(1200)])])
def test_histories_are_linearizable(kind, seeds):
    for seed in range(seeds):
        check_history(history_of(kind, seed))


@pytest.mark.slow
def test_histories_alone_show_a_request_that_runs_twice():
    """Otherwise the checker would see nothing."""
    (mutant,) = (one for one in mutants() if one.name == "a_request_that_was_ordered_twice_runs_twice")
    with planted(mutant.file.removeprefix("mrcore/"), mutant.old, mutant.new), pytest.raises(NotLinearizableError):
        check_all(range(100))


def check_all(seeds):
    for seed in seeds:
        with contextlib.suppress(BrokenLawError):
            check_history(history_of("two-faced", seed, Lawless))

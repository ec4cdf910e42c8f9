"""Bytes that nobody should send: they are refused, or they are a state like any other."""

import contextlib
import random

import msgspec
import pytest

from mrcore.cluster import Replica
from mrcore.errors import ProtocolError
from tests.cluster.crdt.histories import KINDS, History
from tests.cluster.crdt.test_laws import plan_of

ME = Replica(9, "me")
TRIES = 60  # for each state
NASTY = (
    0,
    1,
    -1,
    2**63 - 1,
    2**63,
    2**64 - 1,
    True,
    None,
    1.0,
    float("nan"),
    "",
    "x" * 300,
    b"",
    b"\xff" * 16384,
    [],
    [[]],
    [[0, "a"]],
    [0, 1],
    [0, 1, []],
    [0, 1, ["a"]],
    {},
    {"a": 1},
    [[[[]]]],
    msgspec.msgpack.Ext(5, b"x"),
)


def states_of(kind):
    for seed in range(8):
        history = History(kind)
        history.play(plan_of(seed))
        yield from (state.encode() for state in history.states)


def use(kind, state, data):
    """Does with a state from bytes what its receiver may do."""
    assert state.encode() == data
    state.value()
    mine = state.decode(data)
    mine.join(state)
    assert mine.encode() == data
    for choice in range(8):
        with contextlib.suppress(ValueError):  # numbers at their limit, or a name that others have used
            delta, _ = KINDS[kind].change(mine, ME, frozenset(), 1, choice, choice)
            state.join(state.decode(delta.encode()))
    if hasattr(state, "prune"):
        state.prune(1)
        state.decode(state.encode()).value()


def changed(part, rng):
    """Returns a copy with something else at one place."""
    if isinstance(part, list) and part and rng.random() < 0.85:
        at = rng.randrange(len(part))
        what = rng.randrange(8)
        if what == 0:
            return part[:at] + part[at + 1 :]
        if what == 1:
            return [*part, part[at]]
        if what == 2:
            return part[::-1]
        return [*part[:at], changed(part[at], rng), *part[at + 1 :]]
    return rng.choice(NASTY)


@pytest.mark.parametrize("kind", KINDS)
def test_changed_bytes_are_refused_or_are_a_state(kind):
    rng = random.Random(1)
    empty = KINDS[kind].make()
    refused = 0
    for data in states_of(kind):
        use(kind, empty.decode(data), data)
        for _ in range(TRIES):
            at = rng.randrange(len(data))
            wrong = rng.choice(
                [
                    msgspec.msgpack.encode(changed(msgspec.msgpack.decode(data), rng)),
                    data[:at],
                    data[:at] + data[at + 1 :],
                    data + data[:at],
                    data[:at] + rng.randbytes(1) + data[at + 1 :],
                ]
            )
            try:
                state = empty.decode(wrong)
            except ProtocolError:
                refused += 1
            else:
                use(kind, state, wrong)
    assert refused > 500


@pytest.mark.parametrize("kind", KINDS)
def test_other_bytes_are_refused(kind):
    empty = KINDS[kind].make()
    others = [KINDS[other].make() for other in KINDS if other != kind]
    deep = b"\x91" * 100_000
    for data in (b"", b"\xc1", b"\x00", deep, msgspec.msgpack.encode([empty.encode()])[:-1] + deep):
        with pytest.raises(ProtocolError, match=type(empty).__name__):
            empty.decode(data)
    for other in others:
        if type(other) is not type(empty) or kind.startswith("or-map"):
            with pytest.raises(ProtocolError):
                empty.decode(other.encode())

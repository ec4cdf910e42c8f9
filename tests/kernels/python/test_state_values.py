"""Random object graphs keep their shape through the encoding of states."""

import collections
import datetime
import decimal
import pickle
import random
import re

import pytest

import mrcore as mr
from mrcore.kernels.python.codec import decode_values, encode_values
from mrcore.kernels.python.state_values import encode_states

MUTABLE = (list, dict, collections.deque, bytearray)


def random_state(draw):
    pool = [None, 7, 2**70, -0.0, re.ASCII, f"text {draw.random()}", datetime.date(2026, 1, 2), decimal.Decimal("-0.0")]
    pool.append(bytearray(b"ab"))
    for _ in range(draw.choice([1, 3, 6, 60])):
        items = draw.choices(pool, k=draw.randrange(4))
        kind = draw.choice([tuple, list, dict, collections.deque])
        pool.append(dict(enumerate(items)) if kind is dict else kind(items))
    state = tuple(draw.choices(pool, k=draw.randrange(1, 5)))
    for value in pool:
        if type(value) is list and draw.random() < 0.2:
            value.append(draw.choice([state, *pool]))
    return state


def shape(value, tracked, numbers):
    """Returns the types and values of a graph, with a number in place of an object that was met before."""
    if isinstance(value, tracked):
        if id(value) in numbers:
            return numbers[id(value)]
        numbers[id(value)] = len(numbers)
    if not isinstance(value, tuple | list | dict | collections.deque):
        return repr(value)
    return type(value), [shape(item, tracked, numbers) for item in (value.values() if type(value) is dict else value)]


@pytest.mark.parametrize("tracks_immutables", [False, True])
def test_shared_objects_and_cycles_survive(tracks_immutables):
    tracked = (*MUTABLE, tuple, str, datetime.date, decimal.Decimal) if tracks_immutables else MUTABLE
    for seed in range(1000):
        state = random_state(random.Random(seed))
        (loaded,) = decode_values(encode_states([state], pickle.dumps, tracks_immutables), pickle.loads)
        assert shape(loaded, tracked, {}) == shape(state, tracked, {}), seed


def test_members_that_share_nothing_keep_their_native_encoding():
    states = [(), (1, 2.5, "a", "a"), ([1], {"a": [2]}, (None, re.ASCII)), ({1}, 2), [1], 3]
    assert encode_states(states, pickle.dumps) == encode_values(states, pickle.dumps)
    assert encode_states([], pickle.dumps) == b""


@pytest.mark.parametrize("is_binary", [False, True])
def test_an_accumulator_keeps_a_shared_object_in_a_shuffle(is_binary):
    def twice(*_):
        return ([],) * 2

    aggregate = twice if is_binary else mr.Aggregate(twice, lambda state, _: state, lambda state, _: state)
    states = mr.from_items([("a", 1)] * 3).reduce_by_key(aggregate)
    assert states.map(lambda pair: pair[1][0] is pair[1][1]).collect(mr.Inline()) == [True]

"""Histories that one object explains, and such that none does."""

import itertools
import random

import pytest
from each import each

from mrcore.testing.linearizability import REGISTER, NotLinearizableError, Operation, check_history


def history(text):
    """Operations of one key, each as ``client called-returned action=result``; without a time of return: no answer."""
    found = []
    for line in text.strip().splitlines():
        client, times, action = line.split()
        called, _, returned = times.partition("-")
        action, _, result = action.partition("=")
        kind, *values = action.split(",")
        answer = {"get": result or None, "put": None, "cas": result == "yes"}[kind]
        found.append(Operation(client, "x", (kind, *values), int(called), answer, int(returned) if returned else None))
    return found


def is_linearizable(operations):
    try:
        check_history(operations)
    except NotLinearizableError:
        return False
    return True


SOUND = {
    "one after the other": "a 1-2 put,1\nb 3-4 get=1\na 5-6 put,2\nb 7-8 get=2",
    "a write may take effect at any time until it returns": "a 1-9 put,1\nb 2-3 get=\nb 4-5 get=1\nc 6-7 get=1",
    "writes at the same time have any order": "a 1-5 put,1\nb 2-4 put,2\nc 6-7 get=1",
    "no answer, and it took effect late": "a 1- put,1\nb 2-3 get=\nb 4-5 get=\nc 6-7 get=1",
    "no answer, and it never took effect": "a 1- put,1\nb 2-3 get=\nb 4-5 put,2\nc 6-7 get=2",
    "no answer to a change that others rely on": "a 1-2 put,1\nb 3- cas,1,2\nc 4-5 cas,2,3=yes\nd 6-7 get=3",
    "a change that could not be": "a 1-2 put,1\nb 3-4 cas,2,3=no\nc 5-6 get=1",
    "only the later one of two writes is seen": "a 1- put,1\nb 2- put,2\nc 3-4 get=2\nc 5-6 get=1",
}
WRONG = {
    "an old value is read": "a 1-2 put,1\na 3-4 put,2\nb 5-6 get=1",
    "a value is read, and then the one before": "a 1-9 put,1\nb 2-3 get=1\nc 4-5 get=",
    "an update is lost": "a 1-2 put,1\nb 3-4 cas,1,2=yes\nc 5-6 cas,1,3=yes",
    "a write takes effect twice": "a 1-2 put,1\nb 3-4 put,2\nc 5-6 get=2\nc 7-8 get=1",
    "a write without an answer takes effect twice": "a 1- put,1\nb 3-4 get=1\nb 5-6 put,2\nc 7-8 get=2\nc 9-10 get=1",
    "a value that nobody wrote": "a 1-2 put,1\nb 3-4 get=7",
    "a value before it was written": "b 1-2 get=1\na 3-4 put,1",
    "two that both come first": "a 1-5 cas,,1=yes\nb 1-5 cas,,1=yes",
}


@each("name", SOUND)
def test_linearizable_histories_are_accepted(name):
    check_history(history(SOUND[name]))


@each("name", WRONG)
def test_non_linearizable_histories_are_rejected(name):
    assert not is_linearizable(history(WRONG[name])), name


def test_the_error_names_the_first_operation_that_does_not_fit():
    later = "\na 11-12 put,5\nb 13-14 get=5"
    with pytest.raises(NotLinearizableError, match=r"no order explains b: \('get',\) on 'x' at 5: '1' at 6") as caught:
        check_history(history(WRONG["an old value is read"] + later))
    assert caught.value.operation.called == 5
    assert "put" in str(caught.value) and "11" not in str(caught.value)


def test_keys_are_checked_independently():
    one = history("a 1-2 put,1\na 5-6 get=1")
    other = [operation._replace(key="y") for operation in history("a 3-4 put,2\na 7-8 get=2")]
    check_history(one + other)


def brute(operations):
    """Tries all orders, with and without what has no answer."""
    known = [one for one in operations if one.returned is not None]
    unknown = [one for one in operations if one.returned is None]
    for count in range(len(unknown) + 1):
        for some in itertools.combinations(unknown, count):
            for order in itertools.permutations([*known, *some]):
                value = None
                ends = [10**9 if one.returned is None else one.returned for one in order]
                if any(one.called > min(ends[at:]) for at, one in enumerate(order)):
                    continue
                for one in order:
                    result, value = REGISTER.apply(value, one.action)
                    if one.returned is not None and result != one.result:
                        break
                else:
                    return True
    return False


def test_the_checker_agrees_with_brute_force():
    rng = random.Random(1)
    answers = []
    for _ in range(1500):
        operations = []
        for at in range(rng.randrange(1, 6)):
            called = rng.randrange(10)
            value = rng.randrange(2)
            action = rng.choice([("get",), ("put", value), ("cas", 1 - value, value)])
            result = {"get": rng.choice([None, 0, 1]), "put": None, "cas": rng.random() < 0.5}[action[0]]
            returned = None if rng.random() < 0.2 else called + rng.randrange(6)
            operations.append(Operation(f"c{at}", "x", action, called, result, returned))
        answers.append(is_linearizable(operations))
        assert answers[-1] == brute(operations), operations
    assert 300 < sum(answers) < 1200


def long_history(rng, count, clients, values, lost=0.01):
    """What clients see of a true register: each operation takes effect at some time between its call and return."""
    free = [0] * clients
    events = []
    for _ in range(count):
        client = rng.randrange(clients)
        called = free[client] + rng.randrange(1, 10)
        effect = called + rng.randrange(1, 50)
        free[client] = effect + rng.randrange(1, 50)
        value = rng.randrange(values)
        action = rng.choice([("get",), ("get",), ("put", value), ("cas", rng.randrange(values), value)])
        events.append((effect, client, action, called, free[client]))
    value = None
    operations = []
    for _, client, action, called, returned in sorted(events, key=lambda event: event[0]):
        if rng.random() < lost:
            if rng.random() < 0.5:
                value = REGISTER.apply(value, action)[1]
            operations.append(Operation(f"c{client}", "x", action, called))
            continue
        result, value = REGISTER.apply(value, action)
        operations.append(Operation(f"c{client}", "x", action, called, result, returned))
    return operations


@pytest.mark.slow
@each("values", [3, 10**6])
def test_long_histories_of_one_key_are_checked_efficiently(values):
    """Ten clients that are always at work: the time of a search that tried too much would be felt."""
    check_history(long_history(random.Random(values), 10_000, 10, values, lost=0.002))
    operations = long_history(random.Random(values), 2_000, 10, values)
    at = next(at for at in range(1500, 2000) if operations[at].action == ("get",) and operations[at].returned)
    operations[at] = operations[at]._replace(result="never")
    with pytest.raises(NotLinearizableError) as caught:
        check_history(operations)
    assert caught.value.operation.returned == operations[at].returned

"""Implements ``verify=True``: searches for values on which a combiner or aggregate violates its declared laws.

The test combines the first values of a key in several groupings, which must all give the same result. The error shows
the first counterexample. A map task tests the groups that it folds, and writes the tested values before the states. A
reduce task can then test the values of several map tasks together, which matters for small data, where each map task
may have only one value per key. Passing proves nothing: only some values are tested, and a key with one value shows
little.
"""

from __future__ import annotations

import copy
import functools
import itertools
import math
from typing import Any

from mrcore.engine.aggregates.function_aggregates import Aggregate, Reduce
from mrcore.engine.python.user_code import report_second_loop
from mrcore.engine.value_pickles import dumps
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import elements_of_group
from mrcore.kernels.python.codec import State, encode_values
from mrcore.kernels.python.groups import values_from

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import Shuffle

VALUES_MAX = 6  # values of a group that are tested
STATES_MAX = 1000  # states that a reduce task holds while it looks for samples
SHOWN_MAX = 300  # characters of a value in a counterexample


def is_verifiable(shuffle: Shuffle) -> bool:
    """Whether the shuffle has a user-defined aggregate or combiner that can be verified."""
    aggregate: object = shuffle.aggregate  # mrcore's own aggregates need no test
    return isinstance(aggregate, Aggregate | Reduce) or shuffle.combine is not None


def verify_and_fold(
    shuffle: Shuffle, key: Any, values: Iterable[Any], ctx: Context, fold: Callable[[Iterator[Any]], Iterable[Any]]
) -> Iterator[Any]:
    """Verifies the combiner on a group's first values, and then folds the group.

    Yields the tested values as one sample, for the reduce task to test again, and then the results of ``fold`` on all
    values.

    Raises:
        UserCodeError: the test failed; the message has the counterexample.
    """
    remaining = iter(values)
    sample = list(itertools.islice(remaining, VALUES_MAX))
    _check(shuffle, key, sample, ctx)
    yield State(sample)  # encoded before the next line runs, so that the fold may change the values
    yield from fold(values_from(itertools.chain(sample, remaining), report_second_loop))


def tried_again(shuffle: Shuffle, key: Any, values: Iterable[Any], ctx: Context) -> Iterator[Any]:
    """Verifies the combiner on the samples of several map tasks, and returns the group's values without samples.

    Raises:
        UserCodeError: the test failed; the message has the counterexample.
    """
    remaining = iter(values)
    sample = list[Any]()
    states = list[Any]()
    sample_count = 0
    for value in remaining:
        if type(value) is State:
            sample.extend(value)
            sample_count += 1
        else:
            states.append(value)
        if len(sample) >= VALUES_MAX or len(states) == STATES_MAX:
            break
    if sample_count > 1:  # a single sample was already tested by its map task
        _check(shuffle, key, sample[:VALUES_MAX], ctx)
    return itertools.chain(states, (value for value in remaining if type(value) is not State))


def _check(shuffle: Shuffle, key: Any, sample: list[Any], ctx: Context) -> None:
    """Tests the shuffle's aggregate or combiner on sample values, with a throwaway context."""
    aggregate: object = shuffle.aggregate
    with ctx.on_trial().as_current() as trial_ctx:
        if isinstance(aggregate, Aggregate | Reduce):
            _check_aggregate(aggregate, key, sample)
        elif shuffle.combine is not None:
            _check_combine(shuffle, key, sample, trial_ctx)


def _check_combine(shuffle: Shuffle, key: Any, sample: list[Any], ctx: Context) -> None:
    """Checks that the result is the same if ``combine`` runs on any two halves first, or on its own output."""

    def combined(values: list[Any]) -> list[Any]:
        assert shuffle.combine is not None
        pairs = shuffle.combine(key, iter(copy.deepcopy(values)), ctx)
        return [value for _, value in elements_of_group(pairs, key, "combine", None)]

    def reduced(values: list[Any]) -> list[Any]:
        combined_values = combined(values)
        if shuffle.reduce is None:
            return combined_values
        result = shuffle.reduce(key, iter(combined_values), ctx)
        if result is None:
            raise UserCodeError(
                f"verify cannot test combine(): key {_show(key)}: the combined values depend on how the values are "
                "divided, and reduce() returned None instead of a result to compare: run the job without verify"
            )
        return list(elements_of_group(result, key, "reduce", None))

    halves = [combined(sample[:cut]) + combined(sample[cut:]) for cut in range(1, len(sample))]
    once = combined(sample)
    # Identical values need no trial call of reduce, which may add them to a total that teardown emits.
    encoded_once = encode_values(once, dumps)
    if all(encode_values(combined(values), dumps) == encoded_once for values in [*halves, once]):
        return
    expected = reduced(sample)
    for cut, values in enumerate(halves, 1):
        split_result = reduced(values)
        if not _same(expected, split_result, exact=True):
            raise _violation_error(
                "combine() is not associative",
                key,
                f"the values {_show(sample)} give {_show(expected)} at once, but {_show(sample[:cut])} and "
                f"{_show(sample[cut:])} combined separately give {_show(split_result)}",
            )
    if not _same(expected, twice := reduced(once), exact=True):
        raise _violation_error(
            "combine() is not associative",
            key,
            f"the values {_show(sample)} give {_show(expected)}, but running combine() again on its own output, "
            f"{_show(once)}, gives {_show(twice)}",
        )


def _check_aggregate(aggregate: Aggregate | Reduce, key: Any, sample: list[Any]) -> None:
    """Checks on sample values that an aggregate is associative, and commutative or idempotent if it claims so."""
    finish = aggregate.finish

    def state(values: list[Any]) -> Any:
        return functools.reduce(aggregate.add, copy.deepcopy(values), aggregate.zero())

    def merge(a: Any, b: Any) -> Any:
        return aggregate.merge(copy.deepcopy(a), copy.deepcopy(b))

    expected = finish(state(sample))
    for cut in range(1, len(sample)):
        a = state(sample[:cut])
        b = state(sample[cut:])
        split_result = finish(merge(a, b))
        if not _same(expected, split_result, exact=aggregate.exact):
            raise _violation_error(
                "the aggregate is not associative",
                key,
                f"the values {_show(sample)} give {_show(expected)} at once, but {_show(sample[:cut])} and "
                f"{_show(sample[cut:])} merge to {_show(split_result)}",
            )
        if aggregate.commutative and not _same(
            split_result, swapped_result := finish(merge(b, a)), exact=aggregate.exact
        ):
            raise _violation_error(
                "the aggregate is not commutative",
                key,
                f"{_show(a)} and {_show(b)} merge to {_show(split_result)}, but in reverse order to "
                f"{_show(swapped_result)}",
            )
    if len(sample) > 2:
        _check_one_by_one(aggregate, key, sample, expected, finish, merge, [state([value]) for value in sample])
    if aggregate.idempotent and not _same(finish(merge(state(sample), state(sample))), expected, exact=aggregate.exact):
        raise _violation_error(
            "the aggregate is not idempotent",
            key,
            f"{_show(state(sample))} merged with itself gives {_show(finish(merge(state(sample), state(sample))))}, "
            f"but alone it gives {_show(expected)}",
        )


def _check_one_by_one(
    aggregate: Aggregate | Reduce,
    key: Any,
    sample: list[Any],
    expected: Any,
    finish: Callable[[Any], Any],
    merge: Callable[[Any, Any], Any],
    states: list[Any],
) -> None:
    """Checks that single-value states merge to the expected result from the left (as in a reducer) and the right."""
    left_fold = functools.reduce(merge, states)
    right_fold = functools.reduce(lambda later, state: merge(state, later), reversed(states))
    for order, merged in (("first", left_fold), ("last", right_fold)):
        if not _same(expected, actual := finish(merged), exact=aggregate.exact):
            raise _violation_error(
                "the aggregate is not associative",
                key,
                f"the values {_show(sample)} give {_show(expected)} at once, but merged one by one from the {order} "
                f"they give {_show(actual)}",
            )


def _same(a: Any, b: Any, *, exact: bool) -> bool:
    """Whether two results are equal. NaN equals NaN, and unless ``exact``, close floats are equal."""
    if isinstance(a, float) and isinstance(b, float):
        return a == b or (a != a and b != b) or (not exact and math.isclose(a, b))
    if type(a) is type(b) and isinstance(a, list | tuple):
        return len(a) == len(b) and all(_same(x, y, exact=exact) for x, y in zip(a, b, strict=True))
    same = a == b
    every = getattr(same, "all", None)  # NumPy arrays are compared element by element
    return bool(every() if callable(every) else same)


def _show(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= SHOWN_MAX else text[:SHOWN_MAX] + "..."


def _violation_error(problem: str, key: Any, counterexample: str) -> UserCodeError:
    return UserCodeError(f"{problem}: key {_show(key)}: {counterexample}: fix or remove the function")

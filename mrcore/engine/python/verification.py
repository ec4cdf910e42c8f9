"""``verify=True``: looks for values with which a combiner or an aggregate breaks what it promises.

The test combines the first values of a key in several groupings, which must all give the same result. The error shows
the first values that do not. A map task tests the groups that it folds, and writes the tested values before the states.
So a reduce task can test the values of several map tasks together, because with small data each map task may have only
one value of a key. A test that finds nothing proves nothing: it covers some values, not all, and a key with one value
shows little.
"""

from __future__ import annotations

import copy
import functools
import itertools
import math
from typing import Any

from mrcore.engine.aggregates.function_aggregates import Aggregate, Reduce
from mrcore.errors import UserCodeError
from mrcore.kernels.python.chain import elements_of_group
from mrcore.kernels.python.codec import State
from mrcore.kernels.python.groups import values_from

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from mrcore.engine.context import Context
    from mrcore.engine.operators.program import Shuffle

VALUES_MAX = 6  # values of a group that are tested
STATES_MAX = 1000  # states that a reduce task holds while it looks for samples
SHOWN_MAX = 300  # characters of a value in a counterexample


def is_tried(shuffle: Shuffle) -> bool:
    """Whether there is an aggregate or a combiner of the user's, whose promises can be tested."""
    aggregate: object = shuffle.aggregate  # mrcore's own aggregates need no test
    return isinstance(aggregate, Aggregate | Reduce) or shuffle.combine is not None


def tried(
    shuffle: Shuffle, key: Any, values: Iterable[Any], ctx: Context, fold: Callable[[Iterator[Any]], Iterable[Any]]
) -> Iterator[Any]:
    """Tests the first values of a map task's group; yields them as a sample, then what ``fold`` makes of all values.

    Raises:
        UserCodeError: with a counterexample.
    """
    each = iter(values)
    some = list(itertools.islice(each, VALUES_MAX))
    _check(shuffle, key, some, ctx)
    yield State(some)  # encoded before the next line runs, so that the fold may change the values
    yield from fold(values_from(itertools.chain(some, each)))


def tried_again(shuffle: Shuffle, key: Any, values: Iterable[Any], ctx: Context) -> Iterator[Any]:
    """Tests the first samples of several map tasks together; returns a reduce task's values without the samples.

    Raises:
        UserCodeError: with a counterexample.
    """
    each = iter(values)
    some = list[Any]()
    passed = list[Any]()
    samples = 0
    for value in each:
        if type(value) is State:
            some.extend(value)
            samples += 1
        else:
            passed.append(value)
        if len(some) >= VALUES_MAX or len(passed) == STATES_MAX:
            break
    if samples > 1:  # its map task has tested a single one
        _check(shuffle, key, some[:VALUES_MAX], ctx)
    return itertools.chain(passed, (value for value in each if type(value) is not State))


def _check(shuffle: Shuffle, key: Any, some: list[Any], ctx: Context) -> None:
    aggregate: object = shuffle.aggregate
    with ctx.on_trial().as_current() as trial_ctx:
        if isinstance(aggregate, Aggregate | Reduce):
            _check_aggregate(aggregate, key, some)
        elif shuffle.combine is not None:
            _check_combine(shuffle, key, some, trial_ctx)


def _check_combine(shuffle: Shuffle, key: Any, some: list[Any], ctx: Context) -> None:
    def combined(values: list[Any]) -> list[Any]:
        assert shuffle.combine is not None
        pairs = shuffle.combine(key, iter(copy.deepcopy(values)), ctx)
        return [value for _, value in elements_of_group(pairs, key, "combine", None)]

    def reduced(values: list[Any]) -> list[Any]:
        made = combined(values)
        if shuffle.reduce is None:
            return made
        return list(elements_of_group(shuffle.reduce(key, iter(made), ctx), key, "reduce", None))

    whole = reduced(some)
    for cut in range(1, len(some)):
        apart = reduced(combined(some[:cut]) + combined(some[cut:]))
        if not _same(whole, apart, exact=True):
            raise _broken(
                "combine() is not associative",
                key,
                f"the values {_show(some)} give {_show(whole)} at once, but {_show(some[:cut])} and "
                f"{_show(some[cut:])} combined separately give {_show(apart)}",
            )
    once = combined(some)
    if not _same(whole, twice := reduced(once), exact=True):
        raise _broken(
            "combine() is not associative",
            key,
            f"the values {_show(some)} give {_show(whole)}, but its own output for them, {_show(once)}, gives "
            f"{_show(twice)}",
        )


def _check_aggregate(aggregate: Aggregate | Reduce, key: Any, some: list[Any]) -> None:
    end = aggregate.finish

    def state(values: list[Any]) -> Any:
        return functools.reduce(aggregate.add, copy.deepcopy(values), aggregate.zero())

    def merge(a: Any, b: Any) -> Any:
        return aggregate.merge(copy.deepcopy(a), copy.deepcopy(b))

    whole = end(state(some))
    for cut in range(1, len(some)):
        a = state(some[:cut])
        b = state(some[cut:])
        apart = end(merge(a, b))
        if not _same(whole, apart, exact=aggregate.exact):
            raise _broken(
                "the aggregate is not associative",
                key,
                f"the values {_show(some)} give {_show(whole)} at once, but {_show(some[:cut])} and "
                f"{_show(some[cut:])} merge to {_show(apart)}",
            )
        if aggregate.commutative and not _same(apart, turned := end(merge(b, a)), exact=aggregate.exact):
            raise _broken(
                "the aggregate is not commutative",
                key,
                f"{_show(a)} and {_show(b)} merge to {_show(apart)}, but in reverse order to {_show(turned)}",
            )
    if len(some) > 2:
        _check_one_by_one(aggregate, key, some, whole, end, merge, [state([value]) for value in some])
    if aggregate.idempotent and not _same(end(merge(state(some), state(some))), whole, exact=aggregate.exact):
        raise _broken(
            "the aggregate is not idempotent",
            key,
            f"{_show(state(some))} merged with itself gives {_show(end(merge(state(some), state(some))))}, but alone "
            f"it gives {_show(whole)}",
        )


def _check_one_by_one(
    aggregate: Aggregate | Reduce,
    key: Any,
    some: list[Any],
    whole: Any,
    end: Callable[[Any], Any],
    merge: Callable[[Any, Any], Any],
    states: list[Any],
) -> None:
    """Tests the states of single values, merged from the first on, as a reduce task does, and from the last on."""
    first_on = functools.reduce(merge, states)
    last_on = functools.reduce(lambda later, state: merge(state, later), reversed(states))
    for order, merged in (("first", first_on), ("last", last_on)):
        if not _same(whole, apart := end(merged), exact=aggregate.exact):
            raise _broken(
                "the aggregate is not associative",
                key,
                f"the values {_show(some)} give {_show(whole)} at once, but merged one by one from the {order} they "
                f"give {_show(apart)}",
            )


def _same(a: Any, b: Any, *, exact: bool) -> bool:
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


def _broken(what: str, key: Any, how: str) -> UserCodeError:
    return UserCodeError(f"{what}: key {_show(key)}: {how}: fix it, or remove it")

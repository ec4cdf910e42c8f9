"""Aggregates built from user functions."""

from __future__ import annotations

import copy
import functools
from typing import Any

from mrcore.engine.aggregates import Folded, Several
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


class Aggregate(Folded):
    """A user-defined aggregate function (UDAF), built from Python functions.

    To test on a job's real values that the aggregate has the properties you declare, such as ``commutative``, pass
    ``verify=True`` to :func:`mrcore.run`.

    Args:
        zero: the initial state, which is copied, or a function that returns it.
        add: ``add(state, value)`` gives the state with one more value. It may change ``state``.
        merge: ``merge(state, later)`` combines two states into one. It must be associative.
        finish: ``finish(state)`` gives the result; by default it is the state.
        commutative: the order of the arguments of ``merge`` does not matter.
        idempotent: merging a state with itself changes nothing.
        exact: results are identical, not merely close, however the values are grouped.

    Example:
        >>> longest = mr.Aggregate(0, lambda state, word: max(state, len(word)), max, commutative=True)
        >>> mr.from_items([("a", "fig"), ("a", "banana"), ("b", "pear")]).reduce_by_key(longest).collect()
        [('a', 6), ('b', 4)]
    """

    def __init__(
        self,
        zero: Any,
        add: Callable[[Any, Any], Any],
        merge: Callable[[Any, Any], Any],
        finish: Callable[[Any], Any] | None = None,
        *,
        commutative: bool = False,
        idempotent: bool = False,
        exact: bool = True,
    ) -> None:
        for name, function in (("add", add), ("merge", merge), ("finish", finish)):
            if not callable(function) and not (function is None and name == "finish"):
                raise UsageError(f"Aggregate({name}=...) is not a function: {function!r}")
        self._zero = zero
        # Assigned directly, without wrapper methods, because they are called for every value and key.
        self.add = add  # type: ignore[method-assign]
        self.merge = merge  # type: ignore[method-assign]
        if finish is not None:
            self.finish = finish  # type: ignore[method-assign]
        self.commutative = commutative
        self.idempotent = idempotent
        self.exact = exact

    def zero(self) -> Any:
        """Returns a fresh initial state."""
        if type(self._zero) in (int, float, str):  # for most keys, deepcopy() would take longer than the fold
            return self._zero
        return self._zero() if callable(self._zero) else copy.deepcopy(self._zero)

    def __repr__(self) -> str:
        return f"mr.Aggregate(add={getattr(self.add, '__qualname__', self.add)})"


class Reduce(Several):
    """Combines values pairwise with a user function, ``function(a, b)``, which must be associative.

    The state is a list of one value, or an empty list.

    Args:
        function: ``b`` comes after ``a`` in input order.
    """

    # The function is only assumed to be associative and exact.
    commutative = False
    idempotent = False
    exact = True

    def __init__(self, function: Callable[[Any, Any], Any]) -> None:
        self.function = function

    def add(self, state: list[Any], value: Any, /) -> list[Any]:
        """Returns the state combined with one more value."""
        return self.fold([*state, value])

    def merge(self, state: list[Any], later: list[Any], /) -> list[Any]:
        """Returns both states combined."""
        values = [*state, *later]
        return self.fold(values) if values else values

    def finish(self, state: list[Any], /) -> Any:
        """Returns the value; None if there is none."""
        return state[0] if state else None

    def fold(self, values: Iterable[Any], /) -> list[Any]:
        """Reduces the values, and returns the result as a one-element list."""
        return [functools.reduce(self.function, values)]

    def result(self, stored: Iterable[Any], /) -> Any:
        """Reduces all stored partial results to the final value."""
        return functools.reduce(self.function, stored)

    def __repr__(self) -> str:
        return f"reduce_by_key({getattr(self.function, '__qualname__', self.function)})"

"""The map side of a sort of any elements by a key function."""

from __future__ import annotations

from typing import Any

import msgspec

from mrcore.engine.operators import Operator
from mrcore.engine.operators.user_functions import UserObject

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.operators import Step


class SortKey(Operator, msgspec.Struct, frozen=True, array_like=True, tag="sort key"):
    """Makes a pair of each element: bytes that compare as its key does, and the element.

    Attributes:
        function: returns the key of an element; None: that is the element itself.
        limit: only so many first elements are wanted, so a task drops those that cannot be among them; None: all.
    """

    function: UserObject | None
    descending: bool = False
    limit: int | None = None

    @property
    def method(self) -> str:
        return "sort" if self.limit is None else "top"

    @property
    def calls_user(self) -> bool:
        return self.function is not None

    def describe(self) -> str:
        details = ["element" if self.function is None else str(self.function)]
        if self.descending:
            details.append("descending")
        if self.limit is not None:
            details.append(f"first {self.limit} in each task")
        return f"sort key({', '.join(details)})"

    def python_step(self) -> Step:
        """Returns its Python implementation. Stored fingerprints have the qualified names of the inner functions."""
        from mrcore.kernels.python.sort_keys import sort_key

        descending = self.descending
        function = None if self.function is None else self.function.value
        if self.limit is not None:
            return "flat_map", _first_records(function, descending, self.limit)
        if function is None:
            return "key_by", (lambda element: sort_key(element, True)) if descending else sort_key
        return "key_by", lambda element: sort_key(function(element), descending)


def _first_records(
    function: Callable[[Any], Any] | None, descending: bool, limit: int
) -> Callable[[Any], tuple[tuple[bytes, Any], ...]]:
    """Returns a function that gives the pair of an element, unless enough earlier elements come before it."""
    from mrcore.engine.shuffle.least_keys import LeastKeys
    from mrcore.kernels.python.sort_keys import sort_key

    least = LeastKeys(limit)

    def record(element: Any) -> tuple[tuple[bytes, Any], ...]:
        key = sort_key(element if function is None else function(element), descending)
        bound = least.bound
        if bound is not None and key >= bound:  # as for nearly all elements, which so save a call
            return ()
        return ((key, element),) if least.take(key) else ()

    return record

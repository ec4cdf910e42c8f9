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
    """Converts each element to the pair of its normalized sort key and the element itself.

    Attributes:
        function: the key function, or None to sort by the element itself.
        limit: the number of leading elements needed, or None for all. A task drops elements that cannot be among them.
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
        """Returns the Python implementation. Stored fingerprints include the qualified names of its inner functions."""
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
    """Returns a function that emits ``(sort key, element)`` unless ``limit`` earlier elements sort before it."""
    from mrcore.engine.shuffle.least_keys import LeastKeys
    from mrcore.kernels.python.sort_keys import sort_key

    least = LeastKeys(limit)

    def record(element: Any) -> tuple[tuple[bytes, Any], ...]:
        key = sort_key(element if function is None else function(element), descending)
        bound = least.bound
        if bound is not None and key >= bound:  # the common case; checking it here saves a call
            return ()
        return ((key, element),) if least.take(key) else ()

    return record

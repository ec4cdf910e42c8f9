"""Functions on ``(key, value)`` pairs: access to keys and values, and the reduce side of a join."""

from __future__ import annotations

from typing import Any

from mrcore.engine.operators.user_functions import UserObject
from mrcore.engine.rows.spilled_rows import BLOCK_ROWS, HoldsRows
from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.groups import Values
from mrcore.kernels.python.pair_joins import checked_pair, filtered_pairs, joined_pairs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

Pair = tuple[Any, Any]


def checked_key(element: Any) -> Any:
    """Returns the key of a ``(key, value)`` pair for ``keys()``; raises if the element is not a pair."""
    return (element if type(element) is tuple and len(element) == 2 else checked_pair("keys", element))[0]


def checked_value(element: Any) -> Any:
    """Returns the value of a ``(key, value)`` pair for ``values()``; raises if the element is not a pair."""
    return (element if type(element) is tuple and len(element) == 2 else checked_pair("values", element))[1]


def count_values(values: Iterable[Any]) -> int:
    """Counts the values of a group. It replaces ``len``, which does not accept an iterator."""
    return sum(1 for _ in values)


class MapValues:
    """Implements ``map_values()``."""

    step = "map_values"
    calls_users = True
    element_type = "pairs"

    def __init__(self, function: Callable[[Any], Any]) -> None:
        self.function = function

    def __call__(self, pair: Any) -> Any:
        key, value = pair if type(pair) is tuple and len(pair) == 2 else checked_pair(self.step, pair)
        return key, self.function(value)

    def __repr__(self) -> str:
        return f"{self.step}({UserObject(self.function)})"


class FlatMapValues(MapValues):
    """Implements ``flat_map_values()``."""

    step = "flat_map_values"

    def __call__(self, pair: Any) -> Iterator[Pair]:
        key, value = pair if type(pair) is tuple and len(pair) == 2 else checked_pair(self.step, pair)
        results = self.function(value)
        if results is None or isinstance(results, str | bytes | bytearray):  # flat_map() rejects these too
            type_name = "None" if results is None else type(results).__name__
            raise YieldError(f"flat_map_values() returned {type_name}: return a list, such as [x] for a single x")
        for result in results.passed_on() if isinstance(results, Values) else results:
            yield key, result


class JoinedPairs(HoldsRows):
    """Yields the joined pairs of one key. The right values are buffered, and spilled if there are many."""

    def __init__(self, how: str) -> None:
        self.how = how
        self._is_filter = how in ("semi", "anti")
        self._keeps_left = how in ("left", "outer")
        self._keeps_right = how in ("right", "outer")

    def __call__(self, group: tuple[Any, Iterable[Pair]]) -> Iterator[Pair]:
        if self._is_filter:
            return filtered_pairs(group, self.how == "semi")
        return joined_pairs(group, self._keeps_left, self._keeps_right, self.held, BLOCK_ROWS)

    def __repr__(self) -> str:
        return f"sort-merge join ({self.how})"

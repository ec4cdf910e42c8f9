"""Functions of ``(key, value)`` pairs: their parts, and the two halves of ``cogroup()`` and of a join of pairs.

A join is a reduce-side join. Each value is tagged with the number of its input, the pairs of all inputs are shuffled
together, and the values of a key arrive one input after the other.
"""

from __future__ import annotations

import reprlib
from typing import Any

from mrcore.engine.operators.user_functions import UserObject
from mrcore.engine.rows.spilled_rows import BLOCK_ROWS, HoldsRows
from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.groups import Values

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

Pair = tuple[Any, Any]

RIGHT = 0  # the right input of a join is shuffled first, so that its values are known when the left ones arrive
LEFT = 1


def checked_pair(method: str, element: Any) -> Pair:
    """Returns the key and the value of a tuple or list. Plain unpacking would also take ``"ab"``, or a dict."""
    if not isinstance(element, tuple | list) or len(element) != 2:
        got = f"{type(element).__name__} {reprlib.repr(element)}"
        raise YieldError(f"{method}() needs (key, value) pairs, got {got}: call key_by() or map() first")
    return element[0], element[1]


def checked_key(element: Any) -> Any:
    """Implements ``keys()``."""
    return (element if type(element) is tuple and len(element) == 2 else checked_pair("keys", element))[0]


def checked_value(element: Any) -> Any:
    """Implements ``values()``."""
    return (element if type(element) is tuple and len(element) == 2 else checked_pair("values", element))[1]


def count_values(values: Iterable[Any]) -> int:
    """Does what ``len`` does, for the values of a group, which are an iterator."""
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
        if results is None or isinstance(results, str | bytes | bytearray):  # which flat_map() refuses, too
            got = "None" if results is None else type(results).__name__
            raise YieldError(f"flat_map_values() returned {got}: return a list, such as [x] for a single x")
        for result in results.passed_on() if isinstance(results, Values) else results:
            yield key, result


def tagged(method: str, side: int, pair: Any) -> tuple[Any, Pair]:
    """Returns a pair whose value says from which input it is."""
    key, value = pair if type(pair) is tuple and len(pair) == 2 else checked_pair(method, pair)
    return key, (side, value)


def cogrouped(sides: int, group: tuple[Any, Iterable[Pair]]) -> tuple[Any, tuple[list[Any], ...]]:
    """Returns a key with a list of the values of each input."""
    lists: tuple[list[Any], ...] = ([], []) if sides == 2 else tuple([[] for _ in range(sides)])
    for side, value in group[1]:
        lists[side].append(value)
    return group[0], lists


class JoinedPairs(HoldsRows):
    """Yields the joined pairs of one key. Its right values are held, in a file if they are many."""

    def __init__(self, how: str) -> None:
        self.how = how
        self._is_filter = how in ("semi", "anti")
        self._keeps_left = how in ("left", "outer")
        self._keeps_right = how in ("right", "outer")

    def __call__(self, group: tuple[Any, Iterable[Pair]]) -> Iterator[Pair]:
        return self._filtered(*group) if self._is_filter else self._joined(*group)

    def _filtered(self, key: Any, values: Iterable[Pair]) -> Iterator[Pair]:
        has_right = False
        for side, value in values:
            if side == RIGHT:
                has_right = True
            elif has_right == (self.how == "semi"):
                yield key, value

    def _joined(self, key: Any, values: Iterable[Pair]) -> Iterator[Pair]:
        rights: list[Any] = []
        spilled = None  # the file, once it has some of the right values
        has_left = False
        for side, value in values:
            if side == RIGHT:
                rights.append(value)
                if len(rights) % BLOCK_ROWS == 0 and self.held is not None:
                    if len(rights) == BLOCK_ROWS and spilled is None:  # it still knows an earlier key
                        self.held.clear()
                    self.held.measure(rights)
                    spilled = self.held if self.held.is_spilled else None
                continue
            has_left = True
            if rights or spilled:
                for right in spilled.before(rights) if spilled else rights:
                    yield key, (value, right)
            elif self._keeps_left:
                yield key, (value, None)
        if self._keeps_right and not has_left:
            for right in spilled.before(rights) if spilled else rights:
                yield key, (None, right)

    def __repr__(self) -> str:
        return f"sort-merge join ({self.how})"

"""Carries the hidden event-time columns of ``with_time()`` past a user function, which does not see them."""

from __future__ import annotations

from typing import Any

from mrcore.engine.column_names import HIDDEN
from mrcore.engine.functions.row_makers import RowMaker
from mrcore.engine.operators.user_functions import name_of
from mrcore.formats.row_form import Column

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

ELEMENT = f"{HIDDEN}element"
"""The hidden column that holds a non-dict result until a later function converts it to a row."""


class WithTimes(RowMaker):
    """Calls a function on a row without its hidden columns, and adds them back to each result.

    Args:
        kind: ``map``, ``flat_map`` or ``filter``.
        carried: the types of the hidden columns, by name.
    """

    calls_users = True

    def __init__(self, kind: str, function: Callable[[Any], Any], carried: Mapping[str, str]) -> None:
        if isinstance(function, WithTimes):
            function = function.function
        self.step = kind
        self.function: Callable[[Any], Any] = function
        self._carried = dict(carried)
        self.columns = None
        if isinstance(function, RowMaker) and function.columns is not None:
            self.columns = (*function.columns, *[Column(name, of_type) for name, of_type in carried.items()])
            self.inner = function.inner
            self.made = getattr(function, "made", ())

    def __reduce__(self) -> tuple[type[WithTimes], tuple[Any, ...]]:
        return WithTimes, (self.step, self.function, self._carried)

    def __repr__(self) -> str:
        function = self.function
        if isinstance(function, RowMaker):
            return repr(function)
        return f"{self.step}({name_of(function) if hasattr(function, '__qualname__') else type(function).__name__})"

    def __call__(self, row: dict[str, Any]) -> Any:
        element = dict(row)
        hidden = {name: element.pop(name) for name in self._carried}
        result = self.function(element.get(ELEMENT, element))
        if self.step == "filter":
            return result
        if self.step == "map":
            return _with_hidden(result, hidden)
        return [_with_hidden(item, hidden) for item in result]


def _with_hidden(result: Any, hidden: dict[str, Any]) -> dict[str, Any]:
    return result | hidden if isinstance(result, dict) else {ELEMENT: result, **hidden}

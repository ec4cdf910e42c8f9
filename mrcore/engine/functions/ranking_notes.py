"""The warning for users who expect ``top(n)`` to rank elements by value; see :mod:`mrcore.plan.counted_top`."""

from __future__ import annotations

from typing import Any

from mrcore.base.findings import Kind, example_of, report

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def report_rankable(elements: Sequence[Any]) -> None:
    """Warns that ``top(n)`` ranks by frequency, if its elements look as if the user meant to rank them by value.

    That is assumed if they are all numbers, or all pairs with a number.
    """
    if not elements:
        return
    are_pairs = all(isinstance(element, tuple) and len(element) == 2 for element in elements)
    if all(map(_is_number, elements)):
        kind = ranking_note("numbers", "top(n, key=lambda x: x)")
    elif are_pairs and all(_is_number(value) for _, value in elements):
        kind = ranking_note("pairs", "top(n, key=lambda pair: pair[1])")
    elif are_pairs and all(_is_number(key) for key, _ in elements):
        kind = ranking_note("pairs", "top(n, key=lambda pair: pair[0])")
    else:
        return
    report(kind, 0, f"the first is {example_of(elements[0])}")


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def ranking_note(elements: str, ranking: str) -> Kind:
    """Returns the warning that ``top(n)`` counts, given a noun for the elements and the call that would rank them."""
    message = f"top(n) counts equal {elements} and returns the most frequent, not the largest"
    return Kind("", message, f"for the largest, write {ranking}; count().top(n) counts without this note")

"""The note for those who expected ``top(n)`` to rank elements; see :mod:`mrcore.plan.counted_top`."""

from __future__ import annotations

from typing import Any

from mrcore.findings import Kind, example_of, report

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence


def report_rankable(elements: Sequence[Any]) -> None:
    """Reports a finding if the most frequent elements are all numbers, or all pairs with a number."""
    if not elements:
        return
    are_pairs = all(isinstance(element, tuple) and len(element) == 2 for element in elements)
    if all(map(_is_number, elements)):
        number_type = "int" if isinstance(elements[0], int) else "float"  # the keys of a job have one type
        kind = ranking_note("numbers", f"named(value={number_type}).top_k(n, by='value')")
    elif are_pairs and all(_is_number(value) for _, value in elements):
        kind = ranking_note("pairs", "reduce_by_key(mr.Sum()).top(n)")
    elif are_pairs and all(_is_number(key) for key, _ in elements):
        kind = ranking_note("pairs", "map(lambda pair: pair[::-1]).reduce_by_key(mr.Sum()).top(n)")
    else:
        return
    report(kind, 0, f"the first is {example_of(elements[0])}")


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def ranking_note(elements: str, ranking: str) -> Kind:
    """Returns the note, given what the elements are and the calls that would rank them."""
    what = f"top(n) counts equal {elements} and returns the most frequent, not the largest"
    return Kind("", what, f"for the largest, write {ranking}; count().top(n) counts without this note")

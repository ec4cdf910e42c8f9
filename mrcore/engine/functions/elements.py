"""Functions of single elements, pairs and text. Plans name them through :mod:`mrcore.engine.functions.builtins`."""

from __future__ import annotations

import heapq
import os
from collections import Counter
from typing import Any

import msgspec

from mrcore.engine.aggregates import Several
from mrcore.engine.spec import UNICODE_REGEX, KeyExtraction
from mrcore.kernels.python.sort_keys import sort_key

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.context import Context
    from mrcore.formats.text.line_order import LineOrder

INDEX = "index"  # the column in which with_index() numbers the elements


def same(element: Any) -> Any:
    """Returns the element unchanged. It is the key function for counting elements."""
    return element


def nothing(element: Any) -> int:
    """Returns the same key for every element."""
    return 0


def nothing_of(element: Any) -> tuple[int, int]:
    """Returns the same pair for every element, so that the elements themselves are not shuffled."""
    return 0, 0


def alone(element: Any) -> tuple[Any, int]:
    """Returns a pair with the element as its key and a placeholder value."""
    return element, 0


def listed(group: tuple[Any, Iterable[Any]]) -> tuple[Any, list[Any]]:
    """Returns a key with its values materialized as a list, which outlives the group's iterator."""
    return group[0], list(group[1])


def key_of(pair: tuple[Any, Any]) -> Any:
    """Returns the first item of a pair."""
    return pair[0]


def value_of(pair: tuple[Any, Any]) -> Any:
    """Returns the second item of a pair."""
    return pair[1]


def sorted_element(record: tuple[bytes, Any]) -> Any:
    """Returns the element of a sort's record."""
    return record[1]


def row_of_element(element: Any) -> dict[str, Any]:
    """Returns a row that holds an element, because only rows can be numbered."""
    return {"element": element}


def indexed_element(row: dict[str, Any]) -> tuple[int, Any]:
    """Returns ``(index, element)`` from a numbered row that :func:`row_of_element` created."""
    return row[INDEX], row["element"]


def with_file(token: Any, ctx: Context) -> Iterable[tuple[Any, bytes]]:
    """Returns one pair: a token, and the file that it was found in."""
    assert ctx.input.file is not None
    return ((token, os.fsencode(ctx.input.file)),)


class AtLeast:
    """Tests whether the count of a ``(key, count)`` pair is at least ``least``."""

    def __init__(self, least: int) -> None:
        self.least = least

    def __call__(self, pair: tuple[Any, int]) -> bool:
        return pair[1] >= self.least

    def __repr__(self) -> str:
        return f"count >= {self.least}"


class TokensOf:
    """Splits an element into words, n-grams or lines, as the kernels split a file.

    A str gives str tokens, and bytes give bytes. Unlike an empty file, an empty element has one empty line, so that
    splitting into lines is idempotent.
    """

    def __init__(self, keys: KeyExtraction) -> None:
        from mrcore.engine.text.splitter import splitter

        self.keys = keys
        self._split = splitter(keys)
        bytes_need_own_splitter = keys.matches_str and not keys.tokenizer.startswith(UNICODE_REGEX)
        # Built lazily: a str pattern may be invalid for bytes.
        self._split_bytes = None if bytes_need_own_splitter else self._split

    def __reduce__(self) -> tuple[type[TokensOf], tuple[KeyExtraction]]:
        return TokensOf, (self.keys,)

    def __call__(self, element: Any) -> Iterable[Any]:
        if isinstance(element, str):
            return [token.decode() for token in self._split(element.encode())]
        if isinstance(element, bytes):
            if self._split_bytes is None:
                self._split_bytes = TokensOf(msgspec.structs.replace(self.keys, matches_str=msgspec.UNSET))._split
            return self._split_bytes(element)
        raise TypeError(f"words, n-grams and lines need text, got {type(element).__name__}: convert it to str")


class KeyOfLine:
    """Returns the bytes by which an element sorts as a line. A str sorts as its UTF-8."""

    def __init__(self, order: LineOrder) -> None:
        from mrcore.kernels.shuffle.line_key import LineKeys

        self.order = order
        self._key = LineKeys(order).full_key

    def __reduce__(self) -> tuple[type[KeyOfLine], tuple[LineOrder]]:
        return KeyOfLine, (self.order,)

    def __call__(self, element: Any) -> bytes:
        if isinstance(element, str):
            return self._key(element.encode("utf-8", "surrogatepass"))
        if isinstance(element, bytes):
            return self._key(element)
        raise TypeError(f"sort() needs text, got {type(element).__name__}: convert it to str, or write sort(key=f)")


class Largest(Several):
    """Keeps the pairs with the largest numbers, largest first; pairs with equal numbers are sorted by key."""

    def __init__(self, limit: int) -> None:
        self.limit = limit

    def fold(self, pairs: Iterable[tuple[Any, Any]]) -> list[tuple[Any, Any]]:
        """Returns the ``limit`` pairs with the largest numbers. Each is stored as a separate state."""
        return heapq.nsmallest(self.limit, pairs, key=_rank)

    result = fold

    def __repr__(self) -> str:
        return f"top {self.limit}"


class MostFrequent(Largest):
    """Keeps the most frequent elements, and warns if the user probably meant to rank them by value."""

    def result(self, pairs: Iterable[tuple[Any, Any]]) -> list[tuple[Any, Any]]:
        """Returns the ``limit`` pairs with the largest counts."""
        from mrcore.engine.functions.ranking_notes import report_rankable

        best = self.fold(pairs)
        report_rankable([element for element, _ in best])
        return best


def _rank(pair: tuple[Any, Any]) -> tuple[Any, Any]:
    """Returns the sort key that orders ``(key, number)`` pairs by descending number, then by key."""
    key, number = pair
    if not isinstance(number, int | float) or number != number:
        description = "NaN" if isinstance(number, float) else f"a {type(number).__name__}"
        raise TypeError(f"top() ranks by numbers, but {key!r} has {description}")
    return -number, sort_key(key)  # Python cannot compare None with other keys


class Files(Several):
    """Lists the files of a token in path order; with ``counts``, also how often the token is in each."""

    def __init__(self, counts: bool) -> None:
        self.counts = counts

    def fold(self, files: Iterable[bytes]) -> list[tuple[tuple[bytes, int], ...]]:
        """Returns one state: pairs of a file and its count."""
        return [tuple(sorted(Counter(files).items()))]

    def result(self, states: Iterable[tuple[tuple[bytes, int], ...]]) -> list[Any]:
        """Returns the sorted files of all states, with their total counts if ``counts`` is set."""
        file_counts: Counter[bytes] = Counter()
        for state in states:
            file_counts.update(dict(state))
        return sorted(file_counts.items()) if self.counts else sorted(file_counts)

    def __repr__(self) -> str:
        return "files" + (" with counts" if self.counts else "")


class Estimate(Several):
    """Estimates how many distinct keys there are, with the sketch of :mod:`mrcore.engine.text.sketch`."""

    def fold(self, keys: Iterable[Any]) -> list[bytes]:
        """Returns one state: the registers of the sketch."""
        from mrcore.engine.text.sketch import PRECISION
        from mrcore.kernels.aggregates.hyperloglog import HyperLogLog
        from mrcore.kernels.python.codec import encode_key

        sketch = HyperLogLog(PRECISION)
        for key in keys:
            sketch.add(encode_key(key)[0])
        return [sketch.registers]

    def result(self, states: Iterable[bytes]) -> int:
        """Returns the estimate for the keys of all states together."""
        from mrcore.engine.text.sketch import PRECISION
        from mrcore.kernels.aggregates.hyperloglog import HyperLogLog

        merged = HyperLogLog(PRECISION)
        for registers in states:
            merged.merge(registers)
        return round(merged.estimate())

    def __repr__(self) -> str:
        return "estimate"

"""Generated lists, and the calls on them that tests compare: in both tiers, and with Polars."""

from __future__ import annotations

import math
import random
from typing import Any

TOP = (1 << 63) - 1
VALUES: dict[str, list[Any]] = {
    "string": ["", "a", "b", "ab", "é", "日本😀", 'q"', "\\", "a,b", "]", "\n\x01", "null", "more than 16 bytes"],
    "int": [0, 1, -1, 7, 12, 1 << 40, -(1 << 55) - 1],
    "float": [0.0, 1.0, -1.5, 0.25, 1e15, 2.0**-9],
    "bool": [True, False],
}
ODD_FLOATS = [-0.0, math.nan, math.inf, -math.inf, 5e-324, 0.1, 1e300]
OF_ALL = [
    "len()", "first()", "last()", "get(2, null_on_oob=True)", "get(-3, null_on_oob=True)", "get('i', null_on_oob=True)",
    "contains(col('x'))", "contains(col('x'), nulls_equal=False)", "contains(None)", "min()", "max()", "head(2)",
    "head(-1)", "tail(2)", "tail(0)", "tail(-1)", "slice(-7, 3)", "slice(1)", "slice('i', 2)", "reverse()", "sort()",
    "sort(descending=True)", "sort(nulls_last=True)", "sort(descending=True, nulls_last=True)",
    "unique(maintain_order=True)", "n_unique()", "reverse().list.head(3).list.last()",
]  # fmt: skip
OF_NUMBERS = [*OF_ALL, "sum()", "mean()"]
CALLS = {
    "string": [*OF_ALL, "contains('é')", "join('-')", "join('', ignore_nulls=False)", "join(col('x'))"],
    "int": [*OF_NUMBERS, "contains(7)"],
    "float": [*OF_NUMBERS, "contains(1.0)"],
    "bool": OF_NUMBERS,
}
"""Methods of ``.list``, by the type of the elements, for the rows of :func:`rows_with_lists`."""

SPLITS = [
    f"split({by}{inclusive}){then}"
    for by in ("','", "'aa'", "''", "'\\t'", "'é'", "col('x')")
    for inclusive in ("", ", inclusive=True")
    for then in ("", ".list.len()", ".list.first()", ".list.last()", ".list.get('i', null_on_oob=True)")
]
"""Methods of ``.str``, for the rows of :func:`rows_with_texts`."""


def rows_with_lists(kind: str, count: int, more: list[Any] | None = None) -> list[dict[str, Any]]:
    """Returns rows with a list ``v``, an index ``i``, and ``x``, which may be an element."""
    rng = random.Random(kind)
    values = [None, *VALUES[kind], *(more or ())]

    def some() -> list[Any] | None:
        return None if rng.random() < 0.1 else rng.choices(values, k=rng.choice([0, 1, 2, 3, 5, 24, 25, 60]))

    return [{"v": some(), "i": rng.choice([None, *range(-4, 4)]), "x": rng.choice(values)} for _ in range(count)]


def rows_with_texts(count: int) -> list[dict[str, Any]]:
    """Returns rows with a text ``v``, an index ``i``, and a separator ``x``."""
    rng = random.Random(count)

    def text() -> str | None:
        letters = rng.choice(["a,", "aab,é", 'a,\t"\\😀é\n'])
        return None if rng.random() < 0.1 else "".join(rng.choices(letters, k=rng.choice([0, 1, 2, 5, 9, 70])))

    indices = [None, *range(-4, 4)]
    separators = [None, "", ",", "a,", '"']
    return [{"v": text(), "i": rng.choice(indices), "x": rng.choice(separators)} for _ in range(count)]


def method(library: Any, namespace: str, call: str) -> Any:
    """Returns the expression of a call on column ``v``, in mrcore or in Polars."""
    return eval(f"col('v').{namespace}.{call}", {"col": library.col})

"""Functions that choose a sample of elements. Workers call them like a user's own functions.

The same elements are chosen whatever the splits, the workers and the order of files are.
"""

from __future__ import annotations

import os
from typing import Any

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.engine.value_pickles import dumps
from mrcore.kernels.base.hash import draw

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.context import Context, RecordInput
    from mrcore.engine.operators.row_spec import Sampling

_encode = msgspec.msgpack.Encoder(enc_hook=dumps).encode


class ByPlace:
    """Yields an element if the sample has it, by the place of its record: file, offset, and number of the element.

    Several elements may come of one record; they are numbered from 0.
    """

    def __init__(self, sample: Sampling) -> None:
        self.sample = sample
        self._input: RecordInput | None = None
        self._salt = 0
        self._offset = 0
        self._number = 0

    def __call__(self, element: Any, ctx: Context) -> Iterable[Any]:
        place = ctx.input
        offset = place.position
        if place is not self._input:
            self._input = place
            self._salt = self.sample.salt(b"" if place.path is None else os.fsencode(place.path))
            self._offset = -1
        self._number = self._number + 1 if offset == self._offset else 0
        self._offset = offset
        return (element,) if draw(self._salt, offset, self._number) < self.sample.fraction else ()

    def __repr__(self) -> str:
        return f"sample {self.sample.fraction}"


class ByContent:
    """Tests whether the sample has an element, by what it is. Of pairs with distinct keys, the keys are enough."""

    def __init__(self, sample: Sampling, by_key: bool) -> None:
        self.sample = sample
        self.by_key = by_key

    def __call__(self, element: Any) -> bool:
        found = element[0] if self.by_key else element
        try:
            data = _encode(found)
        except (OverflowError, TypeError, ValueError):  # a large int, or a key of a dict that is no plain value
            data = dumps(found)
        return draw(xxh3_64_intdigest(data, self.sample.seed), 0) < self.sample.fraction

    def __repr__(self) -> str:
        return f"sample {self.sample.fraction}"


class Apart:
    """Passes everything on. A chain with its own object of this class is equal to no other."""

    def __call__(self, element: Any) -> bool:
        return True

"""JSON text of values and of lists, against the json module."""

from __future__ import annotations

import array
import itertools
import json

import pytest
from list_cases import ODD_FLOATS, VALUES
from row_batches import json_batches

from mrcore.kernels.expr.list_text import texts_of


def split(ends: bytearray, text: bytes) -> list[str]:
    return [text[start:stop].decode() for start, stop in itertools.pairwise(memoryview(ends).cast("q"))]


@pytest.mark.parametrize("kind", VALUES)
def test_texts_are_those_of_python(kind: str) -> None:
    values = [
        None,
        *VALUES[kind],
        *(ODD_FLOATS if kind == "float" else []),
        *(["\x01" * 300] if kind == "string" else []),
    ] * 400
    rows = [(one,) for one in values]
    offsets = array.array("q", [5, 5, 6, 9, 9, len(values) + 5])
    lists = [values[start - 5 : stop - 5] for start, stop in itertools.pairwise(offsets)]
    alone = split(*texts_of(json_batches(rows, (kind,)), len(values)))
    assert alone == [json.dumps(one, ensure_ascii=False) for one in values]
    together = split(*texts_of(json_batches(rows, (kind,)), len(lists), offsets, 2))
    assert together == ["", "", *[json.dumps(one, ensure_ascii=False) for one in lists]]


def test_too_few_values_or_offsets_are_refused() -> None:
    with pytest.raises(ValueError, match="too few values"):
        texts_of(json_batches([(1,)], ("int",)), 2)
    with pytest.raises(ValueError, match="2 offsets for 1 lists, got 1"):
        texts_of([], 1, array.array("q", [0]))

"""The native explode, against the function that does the same."""

from __future__ import annotations

from typing import Any

import pytest
from list_cases import CALLS, VALUES, rows_with_lists
from row_batches import json_batches

from mrcore.engine.functions.exploded import Exploded
from mrcore.engine.operators.row_spec import Explode
from mrcore.formats.row_form import Column
from mrcore.kernels.expr.explode import Exploder
from mrcore.kernels.values.columns import BATCH


def natively(rows: list[dict[str, Any]], types: dict[str, str], step: Explode) -> list[list[dict[str, Any]]]:
    names = tuple(types)
    kinds = tuple(types.values())
    found = []
    lists = [(names.index(column.name), column.name, column.type) for column in step.columns]
    exploder = Exploder(kinds, lists, step.empty_as_null, step.keep_nulls)
    for batch in json_batches([tuple(map(row.get, names)) for row in rows], kinds):
        next(exploder.run(batch), None)  # a batch may be given up
        found += [made.dicts(names) for made in exploder.run(batch)]
    return found


def check(rows: list[dict[str, Any]], types: dict[str, str], step: Explode) -> list[int]:
    batches = natively(rows, types, step)
    assert [row for batch in batches for row in batch] == [made for row in rows for made in Exploded(step)(row)]
    return list(map(len, batches))


@pytest.mark.parametrize("options", [(False, True), (True, False)])
@pytest.mark.parametrize("kind", CALLS)
def test_explode_works_on_one_or_two_columns(kind: str, options: tuple[bool, bool]) -> None:
    rows = [*rows_with_lists(kind, 200), {"v": VALUES[kind][:2] * BATCH, "i": 1, "x": None}]
    types = {"v": "json", "i": "int", "x": kind}
    assert BATCH in check(rows, types, Explode((Column("v", kind),), *options))
    rows = [{**row, "w": row["v"] and [[one] for one in row["v"]]} for row in rows]
    assert BATCH in check(rows, {**types, "w": "json"}, Explode((Column("w", "json"), Column("v", kind)), *options))


def test_batches_that_repeat_long_strings_are_short() -> None:
    rows = [{"v": list(range(count)), "s": "x" * size} for count, size in [(3000, 0), (30, 300_000), (2, 1 << 21)]]
    sizes = check(rows, {"v": "json", "s": "string"}, Explode((Column("v", "int"),)))
    assert sizes[:2] == [BATCH, BATCH] and max(sizes[3:]) == 4 and sizes[-1] == 1


@pytest.mark.parametrize(
    ("v", "w", "said"),
    [
        ([1, 2], [1], r"explode\('w'\): lists of different lengths"),
        ([], [1], "different lengths"),
        ([1], None, "different lengths"),
        ([1] * BATCH, [1] * (BATCH + 1), "different lengths"),
        ([1], ["a"], r"explode\('w'\): an element that does not fit type int: \"a\""),
        (5, [], r"\('v'\): not a list: 5"),
    ],
    ids=range(6),
)
def test_both_tiers_raise_the_same_explode_errors(v: Any, w: Any, said: str) -> None:
    row = {"v": v, "w": w}
    step = Explode((Column("v", "int"), Column("w", "int")))
    with pytest.raises(OverflowError, match=said):
        natively([row], {"v": "json", "w": "json"}, step)
    with pytest.raises(OverflowError, match=said):
        Exploded(step)(row)

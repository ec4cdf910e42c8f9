"""The Python implementation of ``explode()``. The native one is :mod:`mrcore.kernels.expr.explode`."""

from __future__ import annotations

from typing import Any

from mrcore.engine.functions.row_functions import value_of_column
from mrcore.errors import with_code_of
from mrcore.kernels.values.cell_types import logical_type

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.engine.operators.row_spec import Explode


class Exploded:
    """Yields a row for each element of the lists of a row."""

    def __init__(self, step: Explode) -> None:
        from mrcore.engine.expr import list_values  # imported lazily, because every plan on rows loads this module

        self.step = step
        self._elements = list_values.exploded
        self._types = [logical_type(column.type) for column in step.columns]

    def __reduce__(self) -> tuple[type[Exploded], tuple[Explode]]:
        return Exploded, (self.step,)

    def __repr__(self) -> str:
        return str(self.step)

    def __call__(self, row: dict[str, Any]) -> Iterator[dict[str, Any]]:
        step = self.step
        lists = list[list[Any]]()
        names = step.names
        for column, kind in zip(step.columns, self._types, strict=True):
            values = value_of_column(row, column.name)
            try:
                lists.append(self._elements(values, kind, len(lists[0]) if lists else None))
            except OverflowError as error:
                raise with_code_of(error, OverflowError(f"explode({column.name!r}): {error}")) from None
        if not lists[0] and (step.keep_nulls if value_of_column(row, names[0]) is None else step.empty_as_null):
            lists = [[None]] * len(names)
        return (row | dict(zip(names, values, strict=True)) for values in zip(*lists, strict=True))

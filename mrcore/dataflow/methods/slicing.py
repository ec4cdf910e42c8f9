"""The methods that choose rows by their positions: ``slice()``, ``tail()``, ``reverse()`` and ``gather_every()``."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.arguments import whole_number
from mrcore.dataflow.methods.row_methods import column, numbered, with_known_columns
from mrcore.errors import UsageError
from mrcore.plan import nodes
from mrcore.plan.properties import schema_of
from mrcore.plan.row_index import OFFSET_MAX
from mrcore.plan.unions import check_one_schema

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]


def slice_of(method: str, rows: Rows, offset: int, length: int | None) -> Rows:
    """Implements :meth:`mrcore.Dataset.slice`."""
    if type(offset) is not int:
        raise UsageError(f"the offset of slice() must be an integer, got {offset!r}")
    if length is None:
        return rows_between(method, rows, offset, None) if offset else rows
    stop = offset + whole_number(length, 0, "the length of slice()")
    if not offset:
        return rows.limit(stop)
    return rows_between(method, rows, offset, None if offset < 0 <= stop else stop)


def rows_between(method: str, rows: Rows, start: int, stop: int | None) -> Rows:
    """Returns ``rows[start:stop]``, with the semantics of a Python list slice."""
    stop = None if stop is None else _clamped(stop)
    return type(rows)(nodes.Slice(_sliceable_plan(method, rows), _clamped(start), stop))


def reversed_rows(rows: Rows) -> Rows:
    """Returns the rows in reverse order."""
    return type(rows)(nodes.Slice(_sliceable_plan("reverse", rows._rows()), is_reversed=True))


def every_nth(rows: Rows, n: int, offset: int) -> Rows:
    """Implements :meth:`mrcore.Dataset.gather_every`."""
    step = _clamped(whole_number(n, 1, "n of gather_every()"))
    first = _clamped(whole_number(offset, 0, "the offset of gather_every()"))
    rows = type(rows)(_sliceable_plan("gather_every", rows))
    rows, name = numbered(rows, shows_order=True)
    position = column(name)
    return rows.filter(position >= first, position % step == first % step).drop(position)


def _sliceable_plan(method: str, rows: Rows) -> nodes.Node:
    """Checks that the rows are bounded and have a schema, and returns a plan that columnar files can store."""
    if not rows.plan.is_bounded:
        raise UsageError(
            f"{method}() cannot number a stream, because its files have no defined order: remove follow=True"
        )
    if schema_of(rows.plan) is None:
        check_one_schema(method, rows.plan)
        remedy = "call it before map(), or declare them with named()"
        raise UsageError(f"{method}() needs rows whose columns are known: {remedy}")
    return with_known_columns(method, rows).plan


def _clamped(position: int) -> int:
    """Clamps a row position to fit the 64 bits that plans and kernels use. No input has that many rows."""
    return max(-OFFSET_MAX, min(position, OFFSET_MAX))

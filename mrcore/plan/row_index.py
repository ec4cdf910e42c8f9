"""Numbers rows in the order of ``collect()``.

A task cannot know how many rows the tasks before it output. One stage therefore writes the rows to column files in
order, and each task of the next stage sums the row counts of the files before its own
(:mod:`mrcore.engine.scan.column_rows`). Rows that column files cannot hold, such as rows with lists, are pickled first.

A separate job that counts the rows of each split would read and filter the input twice, and call user functions twice.
Numbers derived from a task and a position, like Spark's ``monotonically_increasing_id``, would depend on the splits.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.engine.functions.builtins import Builtin
from mrcore.errors import UsageError
from mrcore.formats.row_form import Column
from mrcore.plan.nodes import Node, Operate, RowIndex, Slice
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import unused_name

OFFSET_MAX = 1 << 62  # so that no index overflows int64


def with_row_index(rows: Node, name: str = "index", offset: int = 0) -> Node:
    """Returns a plan that prepends a column of row numbers.

    Raises:
        UsageError: the input is a stream, its columns are unknown, or an argument is invalid.
    """
    if not isinstance(name, str) or not name:
        raise UsageError(f"with_row_index() needs the name of a column, such as 'index', got {name!r}")
    if type(offset) is not int or not 0 <= offset <= OFFSET_MAX:
        raise UsageError(f"the offset of with_row_index() must be an integer from 0 to 2**62, got {offset!r}")
    if not rows.is_bounded:
        raise UsageError(
            "with_row_index() cannot number a stream, because its files have no defined order: remove follow=True, "
            "or number the rows of the stream's output in a batch job"
        )
    if (schema := schema_of(rows)) is None:
        from mrcore.plan.unions import check_one_schema

        check_one_schema("with_row_index", rows)
        raise UsageError(
            "with_row_index() needs rows whose columns are known: call it before map(), or declare them with named()"
        )
    if name in schema:
        raise UsageError(f"with_row_index(): the column {name!r} exists: pass another name, as in name='{name}_2'")
    return RowIndex(rows, name, offset)


def through_pickles(node: RowIndex | Slice) -> Node:
    """Returns an equivalent plan that pickles each row into one binary column, applies the node, and unpickles."""
    index_name = node.name if isinstance(node, RowIndex) else ""
    column = Column(unused_name("row", (index_name,)), "binary")
    pickled = Operate(node.input, Builtin("map", "PickleRow", (column.name,)))
    on_pickles = replace(node, input=pickled, columns=(column,))
    return Operate(on_pickles, Builtin("map", "UnpickleRow", (column.name, index_name)))

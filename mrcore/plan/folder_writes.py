"""Makes the end of a plan that writes rows into folders, one for each combination of values of some columns.

The rows are sorted by these columns first. So all rows of a folder come to one task, one after the other, and a task
writes one file at a time. Rows that were sorted before stay sorted in their folders; then one task writes all of them.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.errors import UsageError, did_you_mean
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_DECIMALS
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.nodes import Node, Order, Table, Write, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column

_NARROW = {**dict(zip(WIDE_DECIMALS, DECIMALS, strict=False)), "uuid": "string"}
"""The types in which wide columns of Parquet are read if they name folders, because native code writes these."""


def _narrow(column: Column, by: tuple[str, ...]) -> Column:
    is_wide = column.name in by and column.type in _NARROW
    return replace(column, type=_NARROW[column.type], arrow="") if is_wide else column


def _with_narrow(node: Node, by: tuple[str, ...]) -> Node:
    return replace(node, columns=tuple([_narrow(one, by) for one in node.columns])) if isinstance(node, Table) else node


def write_in_folders(
    rows: Node, form: str, partitions: int | None, columns: Sequence[Column], by: tuple[str, ...]
) -> Write:
    """Returns the end.

    Args:
        form: as of :class:`mrcore.plan.nodes.Write`.
        partitions: tasks that write, if the user says how many.
        columns: of the rows.
        by: names of the columns that become folders.

    Raises:
        UsageError: there is no such column, or it is named twice, or no other column is left.
    """
    if any(column.name in by and column.type in _NARROW for column in columns):
        rows = rebuild(rows, lambda node: _with_narrow(node, by))
        columns = [_narrow(one, by) for one in columns]
    known = {column.name: column for column in columns}
    for name in by:
        if name not in known:
            listed = f"the columns are {', '.join(known)}"
            raise UsageError(f"no column {name!r}{did_you_mean(name, known, listed)}")
        if known[name].type not in PLAIN_TYPES:
            raise UsageError(f"cannot partition by column {name!r}, which is not scalar: state its type in a schema")
        if known[name].type == "binary":
            raise UsageError(f"cannot partition by binary column {name!r}: convert it with cast(str)")
    if len(set(by)) < len(by) or len(by) == len(known):
        raise UsageError(f"cannot partition by {', '.join(by)}: name each column once, and leave one for the files")
    order = tuple([(name, False) for name in by])
    if isinstance(rows, Order) and rows == Order(rows.input, rows.by, rows.names):  # and nothing else is asked of it
        order = (*order, *[one for one in rows.by if one[0] not in by])
        partitions = 1
        rows = rows.input
    left = tuple([column for column in columns if column.name not in by])
    folders = tuple([known[name] for name in by])
    return Write(Order(rows, order), form, False, partitions, left, folders)

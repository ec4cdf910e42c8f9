"""Plans a Hive-partitioned write: one directory per combination of values of the partition columns.

The rows are first sorted by the partition columns, so all rows of a directory reach one task consecutively, and a task
writes one file at a time. Rows that were already sorted stay sorted within their directories; in that case a single
task writes all of them.
"""

from __future__ import annotations

from msgspec.structs import replace

from mrcore.errors import UsageError, did_you_mean, missing_column, wrong_column_type
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_DECIMALS
from mrcore.kernels.values.value import DECIMALS
from mrcore.plan.nodes import Node, Order, Table, Write, rebuild

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.formats.row_form import Column

_NARROW = {**dict(zip(WIDE_DECIMALS, DECIMALS, strict=False)), "uuid": "string"}
"""The narrower types in which wide Parquet columns are read when native code must write them as directory names."""


def _narrow(column: Column, by: tuple[str, ...]) -> Column:
    """Returns the column, with a type that native code can write as a directory name if ``by`` names it.

    Wide decimals become narrow decimals, and UUIDs become strings. Other types are unchanged.
    """
    is_wide = column.name in by and column.type in _NARROW
    return replace(column, type=_NARROW[column.type], arrow="") if is_wide else column


def _with_narrow(node: Node, by: tuple[str, ...]) -> Node:
    """Returns a table scan with :func:`_narrow` applied to its columns. Other nodes are returned unchanged.

    The scan then reads the partition columns ``by`` in types that native code can write as directory names.
    """
    return (
        replace(node, columns=tuple([_narrow(column, by) for column in node.columns]))
        if isinstance(node, Table)
        else node
    )


def write_in_folders(
    rows: Node, form: str, partitions: int | None, columns: Sequence[Column], by: tuple[str, ...]
) -> Write:
    """Returns the sink that writes the rows to ``name=value`` directories.

    Args:
        form: the output format, as in :class:`mrcore.plan.nodes.Write`.
        partitions: the number of writing tasks, if the user specified it.
        columns: the columns of ``rows``.
        by: the names of the partition columns.

    Raises:
        UsageError: a partition column does not exist or is named twice, or no column is left for the files.
    """
    if any(column.name in by and column.type in _NARROW for column in columns):
        rows = rebuild(rows, lambda node: _with_narrow(node, by))
        columns = [_narrow(column, by) for column in columns]
    columns_by_name = {column.name: column for column in columns}
    for name in by:
        if name not in columns_by_name:
            hint = f"the columns are {', '.join(columns_by_name)}"
            raise missing_column(f"no column {name!r}{did_you_mean(name, columns_by_name, hint)}")
        if columns_by_name[name].type not in PLAIN_TYPES:
            raise wrong_column_type(
                f"cannot partition by column {name!r}, which is not scalar: state its type in a schema", name
            )
        if columns_by_name[name].type == "binary":
            raise UsageError(f"cannot partition by binary column {name!r}: convert it with cast(str)")
    if len(set(by)) < len(by) or len(by) == len(columns_by_name):
        raise UsageError(
            f"cannot partition by {', '.join(by)}: name each column once, and leave at least one other column to "
            "store in the files"
        )
    order = tuple([(name, False) for name in by])
    # A plain sort, with no limit or other options.
    if isinstance(rows, Order) and rows == Order(rows.input, rows.by, rows.names):
        order = (*order, *[key for key in rows.by if key[0] not in by])
        partitions = 1
        rows = rows.input
    file_columns = tuple([column for column in columns if column.name not in by])
    partition_columns = tuple([columns_by_name[name] for name in by])
    return Write(Order(rows, order), form, False, partitions, file_columns, partition_columns)

"""Resolves ``delete=`` of ``write_postgres()``, ``write_kafka()`` and ``join_asof()``."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr
from mrcore.dataflow.expr.selection import column_names, expressions_of, is_bool
from mrcore.engine.expr.expressions import Col
from mrcore.errors import UsageError, did_you_mean, missing_column, shown, wrong_column_type
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import unused_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection

    from mrcore.dataflow.dataset import Dataset


def with_delete_flag(method: str, rows: Dataset[Any], delete: object, key: Collection[str]) -> tuple[Dataset[Any], str]:
    """Returns the rows with a bool column that marks deletions and is never null, and the name of that column.

    The caller neither writes nor joins that column. Without ``delete``, the rows are unchanged and the name is empty.

    Args:
        delete: the name of a bool column, which becomes the flag, or a bool expression, which adds a column.
        key: the columns that identify the row to delete. A caller that requires a key must check for it.

    Raises:
        UsageError: ``delete`` is neither a bool column nor a bool expression, or it names a key column.
    """
    if delete is None:
        return rows, ""
    names = column_names(method, rows.plan)
    example = "write a condition, such as delete=mr.col('op') == 'd'"
    if isinstance(delete, str):
        if delete not in names:
            remedy = did_you_mean(delete, names, f"choose delete= among {shown(', '.join(names))}")
            raise missing_column(f"{method}() has no column {delete!r}{remedy}")
        if delete in key:
            raise UsageError(f"{method}(delete={delete!r}) names a column of the key: {example}")
        flag = delete
    elif isinstance(delete, Expr) and len(expressions_of(method, rows.plan, [delete])) == 1:
        flag = unused_name("mrcore_delete", schema_of(rows.plan) or names)
        rows = rows.with_columns(delete.alias(flag))
    else:
        raise UsageError(f"{method}() needs a column name or one expression as delete=, got {delete!r}: {example}")
    is_deletion = Expr(Col(flag))
    if not is_bool(rows.plan, is_deletion.unresolved):
        raise wrong_column_type(f"{method}(delete={delete!r}) is not of type bool: {example}")
    # "& True" also converts a text column of "true" and "false" to bool.
    return rows.with_columns((is_deletion & True).fill_null(False).alias(flag)), flag

"""Names of Polars that are short for what the manual teaches. ``Dataset.__getattr__`` finds them.

``dir()`` does not list them, so that no debugger starts a job by looking at ``height``.
"""

from __future__ import annotations

import functools
import inspect
from typing import Any

from mrcore.dataflow.diagnostics.guesses import CallError
from mrcore.dataflow.expr.expressions import row_count
from mrcore.dataflow.lineage import call_recorded
from mrcore.dataflow.methods.element_methods import STATISTICS
from mrcore.dataflow.methods.row_methods import column, null_of
from mrcore.dataflow.methods.slicing import reversed_rows
from mrcore.dataflow.methods.summary import is_number
from mrcore.errors import UsageError
from mrcore.plan.lost_sorts import ignoring_lost_sorts
from mrcore.plan.properties import columns_of
from mrcore.plan.untyped_scores import scored_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]


def _of_each(method: str, rows: Rows) -> Rows:
    """Returns an aggregate of each column; null for those that it does not apply to."""
    rows = rows._rows()
    others = [one for one in columns_of(rows.plan) or () if not is_number(one) and one.type != "bool"]
    nulls = {one.name: null_of(one) for one in others if method not in ("min", "max") or one.type == "json"}
    made = rows.select([getattr(column(name), "len" if name in nulls else method)() for name in rows.columns])
    return made.with_columns(**nulls) if nulls else made


def _shape(rows: Rows) -> tuple[int, int] | None:
    """Editors ask each variable for its shape, so only a small job runs."""
    from mrcore.dataflow.display.small_jobs import take_if_cheap

    names = getattr(rows, "columns", None)
    found = take_if_cheap(rows.select(row_count()).plan, 1) if names and rows.plan.is_bounded else None
    return (found[0]["len"], len(rows.columns)) if found else None


def _is_empty(rows: Rows) -> bool:
    with ignoring_lost_sorts():
        return not rows.take(1)


def _item(rows: Rows) -> Any:
    with ignoring_lost_sorts():
        first_rows = rows.head(2).to_dicts()
    if len(first_rows) != 1 or len(first_rows[0]) != 1:
        raise UsageError("item() needs one row with one column: otherwise write collect()[0]['column']")
    return next(iter(first_rows[0].values()))


_AGGREGATES = ("sum", "mean", "median", "std", "var", "min", "max")
_METHODS: dict[str, Callable[..., Any]] = {
    **{name: functools.partial(_of_each, name) for name in _AGGREGATES},
    "n_unique": lambda rows, subset=None: rows.unique(subset).size(),
    "is_empty": _is_empty,
    "item": _item,
    "reverse": reversed_rows,
    "rows": lambda rows: [tuple(row.values()) for row in rows.to_dicts()],
    "get_column": lambda rows, name: rows[name],
    "to_series": lambda rows, index=0: rows[rows.columns[index]],
    "collect_schema": lambda rows: rows.schema,
}
_PROPERTIES: dict[str, Callable[[Rows], Any]] = {
    "height": lambda rows: rows.size(),
    "width": lambda rows: len(rows.columns),
    "shape": _shape,
}
_ALIASES = {
    "vstack": "union", "write_ndjson": "write_jsonl", "sink_ndjson": "write_jsonl", "sink_csv": "write_csv",
    "sink_parquet": "write_parquet", "sink_ipc": "write_ipc",
}  # fmt: skip


def _takes_elements(dataset: Rows, arguments: list[object]) -> bool:
    """Whether an aggregate applies to whole elements: they have no columns, or a function gives their keys."""
    if any(map(callable, arguments)):
        return True
    return columns_of(dataset._rows().plan) is None and not scored_columns(dataset.plan)


def _call(name: str, rows: Rows, /, *arguments: object, **keywords: object) -> Any:
    """Calls one of the methods. Python's own error for wrong arguments would name the function behind it."""
    is_of_elements = name in _AGGREGATES and _takes_elements(rows, [*arguments[:1], keywords.get("key")])
    method = functools.partial((STATISTICS if is_of_elements else _METHODS)[name], rows)
    signature = inspect.signature(method)
    try:
        signature.bind(*arguments, **keywords)
    except TypeError as error:
        if name in _AGGREGATES and not is_of_elements:
            wanted = arguments[0] if arguments and isinstance(arguments[0], str) else "a"
            remedy = f"for one column, write select(mr.col({wanted!r}).{name}())"
            raise CallError(f"{name}() applies to each column and takes no arguments: {remedy}") from None
        raise CallError(f"{name}(): {error}: the call is {name}({', '.join(signature.parameters)})") from None
    return method(*arguments, **keywords)


def _recorded_call(*arguments: object, **keywords: object) -> Any:
    return call_recorded(_call, arguments, keywords)


def shorthand(rows: Rows, name: str) -> Any:
    """Returns an attribute of a dataset; None if it has no such one."""
    if name in _METHODS:
        return functools.partial(_recorded_call, name, rows)
    if name in _ALIASES:
        return getattr(rows, _ALIASES[name])
    return _PROPERTIES[name](rows) if name in _PROPERTIES else None

"""Turns rows into columns and back: ``pivot()``, ``unpivot()`` and ``unnest()``."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr, all_of, lit
from mrcore.dataflow.expr.selection import column_names, existing_names
from mrcore.dataflow.methods.row_methods import NUMBERS, as_key, column, new_name, with_only
from mrcore.errors import UsageError
from mrcore.plan.lists import field_names, is_ambiguous
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.dataset import Dataset

    Rows = Dataset[Any]

COLUMNS_MAX = 1000  # that pivot() makes; each is computed for every row
FUNCTIONS = ("sum", "mean", "median", "min", "max", "first", "last", "len")


def pivoted(rows: Rows, on: Any, index: Any, values: Any, function: str | None) -> Rows:
    """Implements :meth:`mrcore.Dataset.pivot`."""
    by, keys, cells = [existing_names("pivot", rows.plan, [] if one is None else [one]) for one in (on, index, values)]
    others = [name for name in rows.columns if name not in (*by, *keys, *cells)]
    keys = others if index is None else keys
    cells = others if values is None else cells
    if len(by) != 1 or keys is cells or not keys or not cells or function not in (None, *FUNCTIONS):
        functions = f"aggregate_function may be one of {', '.join(FUNCTIONS)}"
        raise UsageError(f"pivot() needs one column to spread, and index= or values=; {functions}")
    if function in ("sum", "mean", "median"):  # so that an error names the user's column, and comes before the jobs
        rows.select([getattr(column(cell), function)() for cell in cells])
    count = new_name(rows, "rows")
    found = [row[by[0]] for row in rows.group_by(by, maintain_order=True).len(count).take(COLUMNS_MAX + 1)]
    if len(found) * len(cells) > COLUMNS_MAX:
        raise UsageError(f"pivot() of {by[0]!r} would make more than {COLUMNS_MAX:,} columns: use group_by() instead")
    if function is None and rows.group_by(*keys, *by).len(count).filter(column(count) > 1).take(1):
        raise UsageError("pivot() has several values for one cell: pass aggregate_function, such as 'sum' or 'first'")
    made = []
    for cell, value in [(cell, value) for cell in cells for value in found]:
        is_its = as_key(rows.plan, by[0]).is_null() if value is None else all_of("pivot", (), {by[0]: value})
        name = {None: "null", True: "true", False: "false"}[value] if isinstance(value, bool | None) else str(value)
        result = getattr(column(cell).filter(is_its), function or "first")()
        made.append(result.alias(f"{cell}_{name}" if len(cells) > 1 else name))
    return rows.group_by(keys, maintain_order=True).agg(made)


def unpivoted(rows: Rows, on: Any, index: Any, names: tuple[str, str]) -> Rows:
    """Implements :meth:`mrcore.Dataset.unpivot`."""
    if not rows.plan.is_bounded:
        raise UsageError("unpivot() is not available in streams: use flat_map(), or remove follow=True")
    keys = existing_names("unpivot", rows.plan, [] if index is None else [index])
    others = [name for name in rows.columns if name not in keys]
    cells = others if on is None else existing_names("unpivot", rows.plan, [on])
    if not cells:
        raise UsageError("unpivot() needs at least one column that is not in index")
    types = {rows.schema[name] for name in cells}
    values = [column(name) for name in cells]
    if len(types) > 1:
        common = float if all(kind.startswith(NUMBERS) for kind in sorted(types)) else str
        values = [one.cast(common) for one in values]
    first, *more = [
        rows.select(*map(column, keys), lit(name).alias(names[0]), value.alias(names[1]))
        for name, value in zip(cells, values, strict=True)
    ]
    return first.union(*more)


def unnested(rows: Rows, columns: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.unnest`."""
    names = column_names("unnest", rows.plan)
    objects = existing_names("unnest", rows.plan, columns)
    if not columns:
        objects = [name for name in names if field_names(rows.plan, name)]
    sources: dict[str, str] = {}  # by output column
    fields: dict[str, Expr] = {}  # by temporary column
    for name in names:
        for key, value in (_fields_of(rows, name) if name in objects else {name: column(name)}).items():
            if key in sources:
                outer = name if name in objects else next(outer for outer in objects if key in _fields_of(rows, outer))
                remedy = f"write select(mr.col({outer!r}).struct.field({key!r}).alias('other'), ...) instead"
                raise UsageError(f"unnest() would make column {key!r} twice: {remedy}")
            sources[key] = new_name(rows, f"field {len(sources)}") if name in objects else name
            if name in objects:
                fields[sources[key]] = value
    return with_only("unnest", rows.with_columns(**fields) if fields else rows, sources)


def _fields_of(rows: Rows, name: str) -> dict[str, Expr]:
    """Returns the fields of a column's objects by key. They are found by path, since any name may have dots."""
    schema = schema_of(rows.plan) or NO_COLUMNS
    listed = [field for field in schema.inner if field.path[:-1] == (name,)]
    dotted = {field.path[-1]: column(field.name) for field in listed if not is_ambiguous(rows.plan, field)}
    keys = [field.path[-1] for field in listed]
    # The schema lists no field behind a projection, nor one whose dotted name is taken, or was so in the input.
    origin = schema.field(name).lineage.first
    flat = [other.name for other in (*schema.columns, *getattr(origin.source, "columns", ())) if "." in other.name]
    all_keys = field_names(rows.plan, name) if flat or not listed or origin.column.arrow else []
    unlisted = [key for key in all_keys if key not in keys]
    if not keys or any(f"{name}.{key}" in schema or f"{origin.column.name}.{key}" in flat for key in unlisted):
        keys = [*all_keys, *keys]
    if not keys:
        raise UsageError(f"unnest(): column {name!r} has no known fields: it must hold objects, as they were read")
    return {key: dotted[key] if key in dotted else column(name).struct.field(key) for key in keys}

"""Turns rows into columns and back: ``pivot()``, ``unpivot()`` and ``unnest()``."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr, all_of, lit
from mrcore.dataflow.expr.selection import column_names, existing_names
from mrcore.dataflow.methods.row_methods import NUMBERS, as_key, column, new_name, with_only
from mrcore.errors import UsageError
from mrcore.plan.lists import field_names
from mrcore.plan.properties import fields_of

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
    keys = keys or others
    cells = cells or others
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
    objects = existing_names("unnest", rows.plan, columns)
    made = dict[str, str]()
    computed: dict[str, Expr] = {}  # fields without a dotted name, as behind a projection
    for name in column_names("unnest", rows.plan):
        inner = [one.name for one in fields_of(rows.plan) or () if one.name.startswith(f"{name}.")]
        fields = [one for one in inner if not one.startswith(tuple([f"{above}." for above in inner]))]
        if name in objects and not fields:
            of_values = {f"{name}.{key}": column(name).struct.field(key) for key in field_names(rows.plan, name)}
            computed |= of_values
            fields = list(of_values)
        if name in objects and not fields:
            raise UsageError(f"unnest(): column {name!r} has no known fields: it must hold objects, as they were read")
        for old in fields if name in objects else [name]:
            if made.setdefault(new := old.removeprefix(f"{name}."), old) != old:
                raise UsageError(f"unnest() would make column {new!r} twice: write select({old!r}, ...) instead")
    copies = {old: new_name(rows, f"field {at}") for at, old in enumerate(made.values()) if old not in rows.columns}
    values = [(computed[old] if old in computed else column(old)).alias(name) for old, name in copies.items()]
    rows = rows.with_columns(values) if copies else rows
    return with_only("unnest", rows, {new: copies.get(old, old) for new, old in made.items()})

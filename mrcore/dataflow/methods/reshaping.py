"""Turns rows into columns and back: ``pivot()``, ``unpivot()`` and ``unnest()``."""

from __future__ import annotations

from typing import Any

from mrcore.dataflow.expr.expressions import Expr, all_of, lit
from mrcore.dataflow.expr.selection import column_names, existing_names
from mrcore.dataflow.methods.key_selectors import key_patterns
from mrcore.dataflow.methods.row_methods import NUMBERS, as_key, column, new_name, project_columns
from mrcore.engine.expr.expressions import TIMES
from mrcore.errors import UsageError, wrong_column_type
from mrcore.formats.row_form import JsonLines
from mrcore.plan.json_keys import ALL_KEYS, UnnestedKeys, needing_keys
from mrcore.plan.lists import field_names, is_ambiguous
from mrcore.plan.nodes import Table
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS
from mrcore.plan.text_numbers import as_numeric_text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.dataset import Dataset
    from mrcore.plan.schemas import Origin

    Rows = Dataset[Any]

COLUMNS_MAX = 1000  # the most columns that pivot() may create; each is computed for every row
FUNCTIONS = ("sum", "mean", "median", "min", "max", "first", "last", "len")


def pivoted(rows: Rows, on: Any, index: Any, values: Any, function: str | None) -> Rows:
    """Implements :meth:`mrcore.Dataset.pivot`."""
    by, keys, value_columns = [
        existing_names("pivot", rows.plan, [] if argument is None else [argument]) for argument in (on, index, values)
    ]
    remaining = [name for name in rows.columns if name not in (*by, *keys, *value_columns)]
    if index is None or values is None:
        rows = type(rows)(needing_keys(rows.plan))
    keys = remaining if index is None else keys
    value_columns = remaining if values is None else value_columns
    if len(by) != 1 or keys is value_columns or not keys or not value_columns or function not in (None, *FUNCTIONS):
        functions = f"aggregate_function may be one of {', '.join(FUNCTIONS)}"
        raise UsageError(
            f"pivot() needs one column whose values become the new columns, and index= or values=; {functions}"
        )
    # Check the types first, so that an error names the user's column and is raised before any job runs.
    if function in ("sum", "mean", "median"):
        rows.select([getattr(column(value_column), function)() for value_column in value_columns])
    count = new_name(rows, "rows")
    # Run a job to find the distinct values. Each becomes a filtered aggregate of every value column.
    pivot_values = [row[by[0]] for row in rows.group_by(by, maintain_order=True).len(count).take(COLUMNS_MAX + 1)]
    if len(pivot_values) * len(value_columns) > COLUMNS_MAX:
        raise UsageError(f"pivot() of {by[0]!r} would make more than {COLUMNS_MAX:,} columns: use group_by() instead")
    if function is None and rows.group_by(*keys, *by).len(count).filter(column(count) > 1).take(1):
        raise UsageError(
            "pivot() has several values for the same output row and column: pass aggregate_function, such as 'sum' "
            "or 'first'"
        )
    aggregates = []
    for value_column, value in [(value_column, value) for value_column in value_columns for value in pivot_values]:
        matches_value = as_key(rows.plan, by[0]).is_null() if value is None else all_of("pivot", (), {by[0]: value})
        name = {None: "null", True: "true", False: "false"}[value] if isinstance(value, bool | None) else str(value)
        result = getattr(column(value_column).filter(matches_value), function or "first")()
        aggregates.append(result.alias(f"{value_column}_{name}" if len(value_columns) > 1 else name))
    return rows.group_by(keys, maintain_order=True).agg(aggregates)


def unpivoted(rows: Rows, on: Any, index: Any, names: tuple[str, str]) -> Rows:
    """Implements :meth:`mrcore.Dataset.unpivot`."""
    if not rows.plan.is_bounded:
        raise UsageError("unpivot() is not available in streams: use flat_map(), or remove follow=True")
    keys = existing_names("unpivot", rows.plan, [] if index is None else [index])
    non_keys = [name for name in rows.columns if name not in keys]
    value_columns = non_keys if on is None else existing_names("unpivot", rows.plan, [on])
    if not value_columns:
        raise UsageError("unpivot() needs at least one column that is not in index")
    rows = type(rows)(needing_keys(rows.plan, ALL_KEYS if on is None else key_patterns(rows.plan, [on])))
    types = {rows.schema[name] for name in value_columns}
    values = [column(name) for name in value_columns]
    if len(types) > 1 and (texts := as_numeric_text(rows.plan, value_columns)) is not None:
        values = [Expr(text) for text in texts]
    elif "string" in types and types <= {"string", *TIMES}:  # a cast would make times in text plain text
        pairs = zip(value_columns, values, strict=True)
        values = [value if rows.schema[name] == "string" else value.cast(str) for name, value in pairs]
    elif len(types) > 1:
        common_type = float if all(kind.startswith(NUMBERS) for kind in sorted(types)) else str
        values = [value.cast(common_type) for value in values]
    first, *more = [
        rows.select(*map(column, keys), lit(name).alias(names[0]), value.alias(names[1]))
        for name, value in zip(value_columns, values, strict=True)
    ]
    return first.union(*more)


def unnested(rows: Rows, columns: Any) -> Rows:
    """Implements :meth:`mrcore.Dataset.unnest`."""
    names = column_names("unnest", rows.plan)
    objects = existing_names("unnest", rows.plan, columns)
    if not columns:
        objects = [name for name in names if field_names(rows.plan, name)]
    sources: dict[str, str] = {}  # the source of each output column
    fields: dict[str, Expr] = {}  # the expression of each temporary column
    object_fields = {name: _fields_of(rows, name) for name in names if name in objects}
    for name in names:
        for key, value in object_fields.get(name, {name: column(name)}).items():
            if key in sources:
                outer = name if name in objects else next(outer for outer in objects if key in object_fields[outer])
                remedy = f"write select(mr.col({outer!r}).struct.field({key!r}).alias('other'), ...) instead"
                raise UsageError(f"unnest() would make column {key!r} twice: {remedy}")
            sources[key] = new_name(rows, f"field {len(sources)}") if name in objects else name
            if name in objects:
                fields[sources[key]] = value
    sampled = tuple(
        [(name, tuple(known)) for name, known in object_fields.items() if _may_have_late_fields(rows, name)]
    )
    rows = rows.with_columns(**fields) if fields else rows
    return project_columns("unnest", type(rows)(UnnestedKeys(rows.plan, objects=sampled)) if sampled else rows, sources)


def _may_have_late_fields(rows: Rows, name: str) -> bool:
    """Whether a column of a batch job holds objects from JSON files, whose fields are known only from a sample."""
    from mrcore.plan.nested_types import is_json_value

    origins = (schema_of(rows.plan) or NO_COLUMNS).field(name).lineage.origins
    return rows.plan.is_bounded and any(
        is_json_value(origin) and not _has_declared_fields(origin) for origin in origins
    )


def _has_declared_fields(origin: Origin) -> bool:
    """Whether a reader's ``schema`` lists the fields of an object, and so leaves out all others."""
    table = origin.source
    if not (isinstance(table, Table) and isinstance(table.form, JsonLines) and table.form.is_closed):
        return False
    return any(field.path[:1] == origin.column.path[:1] for field in table.inner)


def _fields_of(rows: Rows, name: str) -> dict[str, Expr]:
    """Returns an expression for each field of the object column ``name``, by key.

    Fields are looked up by path, because any name may contain dots.
    """
    schema = schema_of(rows.plan) or NO_COLUMNS
    schema_fields = [field for field in schema.inner if field.path[:-1] == (name,)]
    dotted = {field.path[-1]: column(field.name) for field in schema_fields if not is_ambiguous(rows.plan, field)}
    keys = [field.path[-1] for field in schema_fields]
    # The schema may not list all fields. It omits them after a projection. It also omits a field whose dotted name,
    # such as "user.name", is the name of a column here or in the input.
    origin = schema.field(name).lineage.first
    dotted_names = [
        other.name for other in (*schema.columns, *getattr(origin.source, "columns", ())) if "." in other.name
    ]
    all_keys = field_names(rows.plan, name) if dotted_names or not schema_fields or origin.column.arrow else []
    unlisted = [key for key in all_keys if key not in keys]
    if not keys or any(f"{name}.{key}" in schema or f"{origin.column.name}.{key}" in dotted_names for key in unlisted):
        keys = [*all_keys, *keys]
    if not keys:
        raise wrong_column_type(
            f"unnest(): column {name!r} has no known fields: the column must hold objects that are unchanged since "
            "they were read",
            name,
        )
    return {key: dotted[key] if key in dotted else column(name).struct.field(key) for key in keys}

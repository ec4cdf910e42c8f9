"""Derives the schema of a node from the schemas of its inputs; see :mod:`mrcore.plan.schemas`.

:func:`mrcore.plan.properties.schema_of` calls :func:`infer_schema` once for each node that changes rows, and keeps the
result. A new kind of node needs a function here, and a line in :func:`infer_schema`.
"""

from __future__ import annotations

from typing import cast

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, EVENT_TIME, HIDDEN, TIMES
from mrcore.engine.expr.expressions import ON_CELLS, Call, Col, Lit
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import Grouping, columns_after, projected_columns
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.plan import nodes, text_types
from mrcore.plan.logical_types import (
    TIMEDELTA_LINEAGE,
    common_logical_type,
    evaluate,
    logical_type_of_column,
    part_of,
    power_of,
)
from mrcore.plan.narrow_floats import float_width, with_width_of
from mrcore.plan.schemas import (
    ELEMENTS,
    NO_COLUMNS,
    PLAIN,
    TIMEDELTA,
    Field,
    Lineage,
    Origin,
    Schema,
    computed_field,
    computed_lineage,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.keyed.steps import AnyKeyedStep
    from mrcore.engine.operators.row_spec import RowAggregate

_NO_VALUES = computed_lineage("json")
"""The lineage of untyped nulls, as in a diagonal ``concat`` and in the ``agg()`` plans of mrcore 0.10.0."""


def infer_schema(node: nodes.Node, inputs: Sequence[Schema | None]) -> Schema | None:
    """Returns the output schema of a node, or None if a user function determines its columns.

    Raises:
        UsageError: an expression is invalid for the input columns, or a join has duplicate column names.
    """
    if isinstance(node, nodes.Table):
        return _of_table(node)
    if isinstance(node, nodes.RowBatches):
        return _of_batch_function(node, inputs[0] or NO_COLUMNS)
    if isinstance(node, nodes.Apply):
        return _of_row_maker(node, inputs[0] or NO_COLUMNS)
    if isinstance(node, nodes.GroupBy):
        return _of_groups(node, inputs[0] or Schema(map(computed_field, node.columns)))
    schemas = [schema for schema in inputs if schema is not None]
    if not schemas or len(schemas) < len(inputs):
        return None
    match node:
        case nodes.Select():
            fields = _selected_fields(schemas[0], node.columns)
            if node.keeps and node.columns and all(_only_retypes(name, value) for name, value in node.columns):
                return Schema(schemas[0].with_fields(fields).fields, schemas[0].inner_fields)
            if isinstance(node, nodes.SelectWithFields):
                selected_columns = dict(node.columns)
                return Schema(
                    fields, [field for field in schemas[0].inner_fields if field.column.path[0] in selected_columns]
                )
            return schemas[0].with_fields(fields) if node.keeps else Schema(fields)
        case nodes.Union():
            return _of_union(schemas)
        case nodes.Mixture():
            names = {tuple([(column.name, column.type) for column in schema.columns]) for schema in schemas}
            return schemas[0] if len(names) == 1 else None
        case nodes.Curate():
            columns = [Column(name, kind) for name, kind in node.step.new_columns]
            if any(column.type == "json" for column in columns):  # numbers or dicts, as the user's model decides
                return None
            return schemas[0].with_fields(list(map(computed_field, columns)))
        case nodes.Join():
            return _of_join(node, *schemas)
        case nodes.Over():
            from mrcore.plan.analytic import schema_after

            return schema_after(node.step, schemas)
        case nodes.Keyed():
            return _of_keyed(node.step, schemas)
        case nodes.Explode():
            return _of_explode(node, schemas[0])
        case nodes.RowIndex():
            return Schema((computed_field(Column(node.name, "int")), *schemas[0].fields), schemas[0].inner_fields)
        case nodes.Clocked() | nodes.InWindows() | nodes.InSessions():
            return _of_event_time(node, schemas[0])
    assert isinstance(node, nodes.LateForSessions)
    return Schema([field for field in schemas[0].fields if not field.name.startswith(HIDDEN)])


# ---- sources and functions


def _of_table(table: nodes.Table) -> Schema:
    """Returns the output schema of a table scan, after any steps that are fused into it."""
    if table.steps:
        return Schema(map(computed_field, columns_after((*table.columns, *table.inner), table.steps)))
    # The node caches its schema, so refer to a copy. A reference cycle would keep temporary files alive until the
    # garbage collector runs.
    source = replace(table)
    fields = [_read_field(column, source) for column in table.columns]
    return Schema(fields, [_read_field(column, source) for column in table.inner])


def _read_field(column: Column, source: nodes.Table | None = None) -> Field:
    """Returns the field for a column that originates in ``source``, or in a user function if that is None."""
    logical = logical_type_of_column(column).with_text(text_types.of_column(column, source))
    return Field(column, logical, Lineage(Origin(column, source)))


def _of_batch_function(node: nodes.RowBatches, input_schema: Schema) -> Schema:
    """Returns the output schema of ``map_batches``. Unchanged columns keep the logical type of their input."""
    fields = {column.name: _read_field(column) for column in node.code.made}
    for unchanged in node.code.kept:
        if unchanged.given.name in input_schema:
            old = input_schema.field(unchanged.given.name)
            new = fields[unchanged.name]
            lineage = (
                old.lineage if new.column.type == "json" else Lineage(Origin(with_width_of(old.lineage, new.column)))
            )
            fields[unchanged.name] = Field(new.column, old.logical.with_text(None), lineage)
    return Schema(
        fields.values(), [_nested_field(column, fields[column.path[0]], column.path[1:]) for column in node.inner]
    )


def _of_row_maker(node: nodes.Apply, input_schema: Schema) -> Schema | None:
    """Returns the schema that a ``RowMaker`` function declares, or None if the function declares no columns.

    Columns without a function or expression of their own are copied from the input.
    """
    from mrcore.engine.functions.row_makers import Named, RowMaker

    maker = node.code
    if not isinstance(maker, RowMaker) or maker.columns is None:
        return None
    if isinstance(node.input, nodes.Items):
        return Schema([_field_of_items(node.input, column, position) for position, column in enumerate(maker.columns)])
    expressions = dict(getattr(maker, "made", ()))

    def field_of(column: Column) -> Field:
        expression = expressions.get(column.name, Col(column.name))
        if not isinstance(expression, Col | Lit | Call):
            return computed_field(column)
        value = evaluate(input_schema, expression)
        if value.type != column.type:
            return computed_field(column)
        if isinstance(maker, Named) and column.type != "json":  # the declared type overrides the type in the files
            return computed_field(column, value.logical.with_text(None))
        # Lists that Python code built or checked are written to Parquet and Arrow as JSON text.
        is_text = column.type == "json" and (isinstance(maker, Named) or isinstance(expression, Call))
        is_text = is_text and value.logical.unit != TIMEDELTA
        return Field(column, value.logical, value.lineage.as_computed() if is_text else value.lineage)

    return Schema(map(field_of, maker.columns), map(field_of, maker.inner))


def _field_of_items(items: nodes.Items, column: Column, position: int) -> Field:
    """Returns the field for a column of in-memory objects. A lone null or empty list is treated as untyped."""
    if len(items.items) == 1 and isinstance(row := items.items[0], dict):
        value = row.get(column.name)
        if value is None or (type(value) is list and not value):
            return Field(column, PLAIN, _NO_VALUES)
    return Field(column, PLAIN, Lineage(Origin(column, items, position), is_computed=True))


# ---- steps with one input


def _selected_fields(input_schema: Schema, projection: Sequence[tuple[str, Expression]]) -> list[Field]:
    """Returns the output fields of a projection, given its ``(name, expression)`` pairs."""
    fields = []
    for column, (_, expression) in zip(projected_columns(input_schema, projection), projection, strict=True):
        if isinstance(expression, Col):  # fast path: the common case in projections that rules insert
            input_field = input_schema.field(expression.name)
            fields.append(Field(column, input_field.logical, input_field.lineage))
            continue
        value = evaluate(input_schema, expression)
        if column.name == TIMES[0]:  # the event time of a window's result keeps the time zone for later windows
            fields.append(computed_field(column, input_schema.logical_type(BOUNDS[1])))
        elif isinstance(expression, Call) and column.arrow and expression.operation != "list.padded_slice":
            # For lists built by native code, the column records the element type. The lists of top_k() keep their
            # stored type instead.
            origin = Origin(with_width_of(value.lineage.part(ELEMENTS), column, (ELEMENTS,)))
            fields.append(Field(column, value.logical, Lineage(origin)))
        elif column.type == "json" and isinstance(expression, Lit) and expression.value is None:
            fields.append(Field(column, value.logical, _NO_VALUES))
        else:
            fields.append(Field(column, value.logical, value.lineage))
    return fields


def _only_retypes(name: str, value: Expression) -> bool:
    """Whether the expression only changes the representation of column ``name``, which preserves its nested fields.

    The two representations are native encoded values (cells) and Python objects.
    """
    is_retyped = isinstance(value, Call) and value.operation in (ON_CELLS, "cells.objects")
    return is_retyped and cast("Call", value).arguments[0] == Col(name)


def _of_groups(node: nodes.GroupBy, input_schema: Schema) -> Schema | None:
    """Returns the output schema of an aggregation, or None if its input columns are unknown."""
    if not input_schema:
        return None
    columns = Grouping(input_schema.columns + input_schema.inner, node.by, node.aggregates, node.shown).results
    keys = [input_schema.field(column.name)._replace(column=column) for column in columns[: len(node.by)]]
    pairs = zip(node.aggregates, columns[len(node.by) :], strict=True)
    results = [_aggregated_field(input_schema, aggregate, column) for aggregate, column in pairs]
    if any(field.logical.zone for field in results) and node.is_bounded:  # a stream's files keep one type
        from mrcore.plan.list_zones import with_zone_in_lists

        results = [*map(with_zone_in_lists, results)]
    return Schema([*keys, *results])


def _aggregated_field(input_schema: Schema, aggregate: RowAggregate, column: Column) -> Field:
    """Returns the field for ``column``, which holds the result of ``aggregate``."""
    result_kind = aggregate.definition.returns
    if result_kind == "int" or aggregate.definition.takes_two_columns or aggregate.column not in input_schema:
        return computed_field(column)
    input_field = input_schema.field(aggregate.column)
    is_timedelta = input_field.logical.unit == TIMEDELTA
    if result_kind == "value":
        return input_field._replace(column=column)
    if result_kind == "list":
        element_column = with_width_of(input_field.lineage, Column("", input_field.column.type))
        elements = Lineage(Origin(element_column)) if input_field.lineage.is_computed else input_field.lineage
        logical = input_field.logical.with_text(text_types.derived(input_field.logical.text, 1))
        return Field(column, PLAIN if is_timedelta else logical, elements.collected())
    if is_timedelta:  # the mean of timedeltas is a timedelta, not a float
        return Field(replace(column, type="json"), input_field.logical, TIMEDELTA_LINEAGE)
    # The result is often an input value, so keep its float width.
    if aggregate.function.startswith(("median", "quantile")) and float_width(input_field.lineage):
        return Field(column, input_field.logical, input_field.lineage.as_computed())
    is_squared = aggregate.function == "var" and bool(input_field.logical.unit)
    return computed_field(column, power_of(input_field.logical) if is_squared else input_field.logical.with_text(None))


def _of_explode(node: nodes.Explode, input_schema: Schema) -> Schema:
    """Returns the output schema of ``explode()``."""
    exploded = input_schema.with_fields(
        [_nested_field(column, input_schema.field(column.name), [ELEMENTS]) for column in node.step.columns]
    )
    inner = [_nested_field(column, exploded.field(column.path[0]), column.path[1:]) for column in node.inner]
    return Schema(exploded.fields, (*exploded.inner_fields, *inner))


def _nested_field(column: Column, outer: Field, path: Sequence[str | None]) -> Field:
    """Returns the field for ``column``, which holds the values at ``path`` inside ``outer``."""
    return Field(column, *part_of(outer.logical, outer.lineage, column.type, path))


def _of_event_time(node: nodes.Clocked | nodes.InWindows | nodes.InSessions, input_schema: Schema) -> Schema:
    """Returns the output schema of a node that adds event times or window bounds.

    The hidden event-time column inherits the time zone of the user's time column and passes it on to the bounds.
    """
    step = row_spec.Windows(1, 1) if isinstance(node, nodes.InSessions) else node.step
    added_names, time_name = (TIMES, node.step.time) if isinstance(node, nodes.Clocked) else (BOUNDS, TIMES[0])
    time_type = input_schema.logical_type(time_name)
    fields = [
        computed_field(column, time_type if time_type.zone else PLAIN)
        if column.name in added_names
        else input_schema.field(column.name)
        for column in columns_after(input_schema.columns, (step,))
    ]
    return Schema(fields, input_schema.inner_fields)


# ---- steps with several inputs


def _of_union(branches: Sequence[Schema]) -> Schema | None:
    """Returns the schema of a union, or None if its branches differ in column names or types."""
    types = [[(column.name, column.type) for column in branch.columns] for branch in branches]
    if any(branch_types != types[0] for branch_types in types):
        return None
    fields = [
        _merged_field(same_name[0].column, same_name)
        for same_name in zip(*[branch.fields for branch in branches], strict=True)
    ]
    inner_by_name: dict[str, list[Field]] = {}
    for branch in branches:
        for field in branch.inner_fields:
            inner_by_name.setdefault(field.name, []).append(field)
    inner = []
    for same_name in inner_by_name.values():
        column = same_name[0].column
        if any(field.column.type != column.type for field in same_name):
            column = Column(column.name, "json", path=column.path)
        inner.append(_merged_field(column, same_name))
    return _with_visible_inner_fields(fields, inner)


def _of_join(node: nodes.Join, left: Schema, right: Schema) -> Schema:
    """Returns the left columns and then the right ones under their new names. Semi and anti joins add none."""
    from mrcore.plan.joins import joined_columns, right_output_names

    columns = joined_columns(node, left.columns, right.columns)
    sources = {field.name: [field] for field in left.fields}  # by output column: the input fields that fill it
    inner = list(left.inner_fields)
    if node.how not in ("semi", "anti"):
        new_names = {old: new for new, old in right_output_names(node, sources, [field.name for field in right.fields])}
        sources |= {new_names[field.name]: [field] for field in right.fields if field.name in new_names}
        inner += right.renamed_inner_fields(new_names)
    if node.how in ("right", "outer"):  # an unmatched right row puts its key into the left key columns
        for left_key, right_key in zip(node.left_on, node.right_on, strict=True):
            sources[left_key].append(right.field(right_key))
    return _with_visible_inner_fields([_merged_field(column, sources[column.name]) for column in columns], inner)


def _of_keyed(step: AnyKeyedStep, inputs: Sequence[Schema]) -> Schema:
    """Returns the output schema of a keyed operator, given the schemas of its inputs."""
    from mrcore.engine.keyed.steps import LEFT, Process, right_name

    side_schemas = [inputs[step.input_sides.index(number)] for number in range(len(step.sides))]
    fields = {column.name: computed_field(column) for column in step.results}
    for number, (side, schema) in enumerate(zip(step.sides, side_schemas, strict=True)):
        for column in () if isinstance(step, Process) else side.columns:
            field = schema.field(column.name)
            name = right_name(column.name) if number else column.name
            fields[name] = field._replace(column=replace(field.column, name=name, path=()))
    fields[EVENT_TIME] = computed_field(Column(EVENT_TIME, "int"), side_schemas[LEFT].logical_type(TIMES[0]))
    return Schema(fields.values())


def _merged_field(column: Column, fields: Sequence[Field]) -> Field:
    """Returns the field for a column that receives the values of all ``fields``, as in a union."""
    if len(fields) == 1:
        return Field(column, fields[0].logical, fields[0].lineage)
    logical = common_logical_type([field.logical for field in fields])
    lineages = [field.lineage for field in fields if field.lineage is not _NO_VALUES] or [_NO_VALUES]
    if logical.unit == TIMEDELTA:  # other values can only be nulls
        lineages = [field.lineage for field in fields if field.logical == logical]
    logical = logical.with_text(text_types.of_union([field.logical.text for field in fields]))
    if len(lineages) == 1:
        return Field(column, logical, lineages[0])
    is_computed = any(lineage.is_computed for lineage in lineages)
    return Field(column, logical, Lineage(lineages[0].first, tuple(lineages), is_computed))


def _with_visible_inner_fields(fields: Sequence[Field], inner: Sequence[Field]) -> Schema:
    """Builds a schema, omitting nested fields that a column shadows, or all of them if no column holds objects."""
    if all(logical_type(field.column.type) != "json" for field in fields):
        return Schema(fields)
    names = {field.name for field in fields}
    return Schema(fields, [field for field in inner if field.name not in names])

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
from mrcore.engine.operators.row_spec import Grouping, columns_after, columns_made
from mrcore.formats.row_form import Column
from mrcore.kernels.values.cell_types import logical_type
from mrcore.plan import nodes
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
"""The lineage of nulls that say nothing of a type: of a diagonal ``concat``, and in 0.10.0's plan of ``agg()``."""


def infer_schema(node: nodes.Node, inputs: Sequence[Schema | None]) -> Schema | None:
    """Returns the schema of a node's rows; None if only the user's functions know their columns.

    Raises:
        UsageError: an expression does not fit the columns, or the columns of a join have the same name.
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
                kept = dict(node.columns)
                return Schema(fields, [field for field in schemas[0].inner_fields if field.column.path[0] in kept])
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
    if table.steps:
        return Schema(map(computed_field, columns_after((*table.columns, *table.inner), table.steps)))
    # The node holds its schema. If the schema held the node, temporary files would wait for the garbage collector.
    source = replace(table)
    fields = [_read_field(column, source) for column in table.columns]
    return Schema(fields, [_read_field(column, source) for column in table.inner])


def _read_field(column: Column, source: nodes.Table | None = None) -> Field:
    return Field(column, logical_type_of_column(column), Lineage(Origin(column, source)))


def _of_batch_function(node: nodes.RowBatches, given: Schema) -> Schema:
    """Columns have the types that the function returns, unless it leaves them alone."""
    fields = {column.name: _read_field(column) for column in node.code.made}
    for kept in node.code.kept:
        if kept.given.name in given:
            old = given.field(kept.given.name)
            new = fields[kept.name]
            lineage = (
                old.lineage if new.column.type == "json" else Lineage(Origin(with_width_of(old.lineage, new.column)))
            )
            fields[kept.name] = Field(new.column, old.logical, lineage)
    return Schema(fields.values(), [_part(column, fields[column.path[0]], column.path[1:]) for column in node.inner])


def _of_row_maker(node: nodes.Apply, given: Schema) -> Schema | None:
    """A row maker states its columns. Those that it has no function or expression for come from the rows it gets."""
    from mrcore.engine.functions.row_makers import Named, RowMaker

    maker = node.code
    if not isinstance(maker, RowMaker) or maker.columns is None:
        return None
    if isinstance(node.input, nodes.Items):
        return Schema([_field_of_items(node.input, column, at) for at, column in enumerate(maker.columns)])
    expressions = dict(getattr(maker, "made", ()))

    def field_of(column: Column) -> Field:
        expression = expressions.get(column.name, Col(column.name))
        if not isinstance(expression, Col | Lit | Call):
            return computed_field(column)
        value = evaluate(given, expression)
        if value.type != column.type:
            return computed_field(column)
        if isinstance(maker, Named) and column.type != "json":  # the declared type replaces that of the files
            return computed_field(column, value.logical)
        # Lists that Python has made or checked are JSON text in Parquet and Arrow output.
        is_text = column.type == "json" and (isinstance(maker, Named) or isinstance(expression, Call))
        is_text = is_text and value.logical.unit != TIMEDELTA
        return Field(column, value.logical, value.lineage.as_computed() if is_text else value.lineage)

    return Schema(map(field_of, maker.columns), map(field_of, maker.inner))


def _field_of_items(items: nodes.Items, column: Column, position: int) -> Field:
    if len(items.items) == 1 and isinstance(row := items.items[0], dict):
        value = row.get(column.name)
        if value is None or (type(value) is list and not value):
            return Field(column, PLAIN, _NO_VALUES)
    return Field(column, PLAIN, Lineage(Origin(column, items, position), is_computed=True))


# ---- steps with one input


def _selected_fields(given: Schema, named: Sequence[tuple[str, Expression]]) -> list[Field]:
    fields = []
    for column, (_, expression) in zip(columns_made(given, named), named, strict=True):
        if isinstance(expression, Col):  # most are, in the projections that rules insert
            copied = given.field(expression.name)
            fields.append(Field(column, copied.logical, copied.lineage))
            continue
        value = evaluate(given, expression)
        if column.name == TIMES[0]:  # the time of a window's row, which keeps the zone for the next windows
            fields.append(computed_field(column, given.logical_type(BOUNDS[1])))
        elif isinstance(expression, Call) and column.arrow and expression.operation != "list.padded_slice":
            # Native code makes lists, and the column says of what. Those of top_k() keep the stored type.
            origin = Origin(with_width_of(value.lineage.part(ELEMENTS), column, (ELEMENTS,)))
            fields.append(Field(column, value.logical, Lineage(origin)))
        elif column.type == "json" and isinstance(expression, Lit) and expression.value is None:
            fields.append(Field(column, value.logical, _NO_VALUES))
        else:
            fields.append(Field(column, value.logical, value.lineage))
    return fields


def _only_retypes(name: str, value: Expression) -> bool:
    """Whether a column gets its own values as cells or as objects, so that the fields inside them stay."""
    is_retyped = isinstance(value, Call) and value.operation in (ON_CELLS, "cells.objects")
    return is_retyped and cast("Call", value).arguments[0] == Col(name)


def _of_groups(node: nodes.GroupBy, given: Schema) -> Schema | None:
    if not given:
        return None
    columns = Grouping(given.columns + given.inner, node.by, node.aggregates, node.shown).results
    keys = [given.field(column.name)._replace(column=column) for column in columns[: len(node.by)]]
    pairs = zip(node.aggregates, columns[len(node.by) :], strict=True)
    return Schema([*keys, *[_aggregated_field(given, aggregate, column) for aggregate, column in pairs]])


def _aggregated_field(given: Schema, aggregate: RowAggregate, column: Column) -> Field:
    returns = aggregate.definition.returns
    if returns == "int" or aggregate.definition.takes_two_columns or aggregate.column not in given:
        return computed_field(column)
    values = given.field(aggregate.column)
    is_timedelta = values.logical.unit == TIMEDELTA
    if returns == "value":
        return values._replace(column=column)
    if returns == "list":
        computed = with_width_of(values.lineage, Column("", values.column.type))
        elements = Lineage(Origin(computed)) if values.lineage.is_computed else values.lineage
        return Field(column, PLAIN if is_timedelta else values.logical, elements.collected())
    if is_timedelta:  # their mean is a timedelta too, and no float
        return Field(replace(column, type="json"), values.logical, TIMEDELTA_LINEAGE)
    if aggregate.function.startswith(("median", "quantile")) and float_width(values.lineage):  # often one of the values
        return Field(column, values.logical, values.lineage.as_computed())
    is_squared = aggregate.function == "var" and bool(values.logical.unit)
    return computed_field(column, power_of(values.logical) if is_squared else values.logical)


def _of_explode(node: nodes.Explode, given: Schema) -> Schema:
    exploded = given.with_fields([_part(column, given.field(column.name), [ELEMENTS]) for column in node.step.columns])
    inner = [_part(column, exploded.field(column.path[0]), column.path[1:]) for column in node.inner]
    return Schema(exploded.fields, (*exploded.inner_fields, *inner))


def _part(column: Column, outer: Field, path: Sequence[str | None]) -> Field:
    """Returns the field of a column with the values that a path leads to inside of another."""
    return Field(column, *part_of(outer.logical, outer.lineage, column.type, path))


def _of_event_time(node: nodes.Clocked | nodes.InWindows | nodes.InSessions, given: Schema) -> Schema:
    """The hidden column of event times takes the zone of the time column, and hands it on to the window's bounds."""
    step = row_spec.Windows(1, 1) if isinstance(node, nodes.InSessions) else node.step
    added, time_name = (TIMES, node.step.time) if isinstance(node, nodes.Clocked) else (BOUNDS, TIMES[0])
    time = given.logical_type(time_name)
    fields = [
        computed_field(column, time if time.zone else PLAIN) if column.name in added else given.field(column.name)
        for column in columns_after(given.columns, (step,))
    ]
    return Schema(fields, given.inner_fields)


# ---- steps with several inputs


def _of_union(branches: Sequence[Schema]) -> Schema | None:
    types = [[(column.name, column.type) for column in branch.columns] for branch in branches]
    if any(branch_types != types[0] for branch_types in types):
        return None
    fields = [_merged(alike[0].column, alike) for alike in zip(*[branch.fields for branch in branches], strict=True)]
    inner_by_name: dict[str, list[Field]] = {}
    for branch in branches:
        for field in branch.inner_fields:
            inner_by_name.setdefault(field.name, []).append(field)
    inner = []
    for alike in inner_by_name.values():
        column = alike[0].column
        if any(field.column.type != column.type for field in alike):
            column = Column(column.name, "json", path=column.path)
        inner.append(_merged(column, alike))
    return _with_visible_inner_fields(fields, inner)


def _of_join(node: nodes.Join, left: Schema, right: Schema) -> Schema:
    """Returns the left columns and then the right ones under their new names. Semi and anti joins add none."""
    from mrcore.plan.joins import joined_columns, renamed

    columns = joined_columns(node, left.columns, right.columns)
    sources = {field.name: [field] for field in left.fields}  # by output column: the input fields that fill it
    inner = list(left.inner_fields)
    if node.how not in ("semi", "anti"):
        new_names = {old: new for new, old in renamed(node, sources, [field.name for field in right.fields])}
        sources |= {new_names[field.name]: [field] for field in right.fields if field.name in new_names}
        inner += right.renamed_inner_fields(new_names)
    if node.how in ("right", "outer"):  # an unmatched right row puts its key into the left key columns
        for left_key, right_key in zip(node.left_on, node.right_on, strict=True):
            sources[left_key].append(right.field(right_key))
    return _with_visible_inner_fields([_merged(column, sources[column.name]) for column in columns], inner)


def _of_keyed(step: AnyKeyedStep, inputs: Sequence[Schema]) -> Schema:
    """Returns the schema of an operator's rows, given that of each input."""
    from mrcore.engine.keyed.steps import LEFT, Process, right_name

    of_sides = [inputs[step.input_sides.index(number)] for number in range(len(step.sides))]
    fields = {column.name: computed_field(column) for column in step.results}
    for number, (side, known) in enumerate(zip(step.sides, of_sides, strict=True)):
        for column in () if isinstance(step, Process) else side.columns:
            field = known.field(column.name)
            name = right_name(column.name) if number else column.name
            fields[name] = field._replace(column=replace(field.column, name=name, path=()))
    fields[EVENT_TIME] = computed_field(Column(EVENT_TIME, "int"), of_sides[LEFT].logical_type(TIMES[0]))
    return Schema(fields.values())


def _merged(column: Column, fields: Sequence[Field]) -> Field:
    """Returns the field of a column that has the values of all of these."""
    if len(fields) == 1:
        return Field(column, fields[0].logical, fields[0].lineage)
    logical = common_logical_type([field.logical for field in fields])
    lineages = [field.lineage for field in fields if field.lineage is not _NO_VALUES] or [_NO_VALUES]
    if logical.unit == TIMEDELTA:  # other values can only be nulls
        lineages = [field.lineage for field in fields if field.logical == logical]
    if len(lineages) == 1:
        return Field(column, logical, lineages[0])
    is_computed = any(lineage.is_computed for lineage in lineages)
    return Field(column, logical, Lineage(lineages[0].first, tuple(lineages), is_computed))


def _with_visible_inner_fields(fields: Sequence[Field], inner: Sequence[Field]) -> Schema:
    """Returns a schema without the inner fields that no object can have, or whose names are those of columns."""
    if all(logical_type(field.column.type) != "json" for field in fields):
        return Schema(fields)
    names = {field.name for field in fields}
    return Schema(fields, [field for field in inner if field.name not in names])

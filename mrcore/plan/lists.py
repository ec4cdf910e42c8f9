"""Plans ``explode()`` and operations on nested values: infers element types and resolves the fields of objects."""

from __future__ import annotations

import functools

from msgspec.structs import replace

from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in, compact, fold, show
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import TypesOf, columns_used
from mrcore.errors import ErrorCode, UsageError, did_you_mean, missing_column, type_error, with_code, wrong_column_type
from mrcore.formats.row_form import Column, JsonLines
from mrcore.plan.nodes import Explode, GroupBy, InSessions, InWindows, Select, Table, Where, cached_in_nodes, rebuild
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nested_types import Shape
    from mrcore.plan.nodes import Node
    from mrcore.plan.schemas import Lineage


def explode(rows: Node, names: Sequence[str], empty_as_null: bool = False, keep_nulls: bool = True) -> Node:
    """Returns a plan with one row per list element of the named columns; see :meth:`mrcore.Dataset.explode`.

    Raises:
        UsageError: a column does not exist, is named twice, or has no lists.
    """
    from mrcore.plan.nested_types import FIELDS_MAX, shape_of, shape_of_elements, type_of_shape

    if not names or not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise UsageError("explode() needs the names of one or more different columns, as in explode('tags')")
    rows = with_field_columns(rows, names)
    if (schema := schema_of(rows)) is None:
        untyped_columns = tuple([Column(name, "json") for name in names])
        return Explode(rows, row_spec.Explode(untyped_columns, empty_as_null, keep_nulls))
    element_columns = list[Column]()
    inner = list[Column]()
    for name in names:
        if name not in schema:
            available = ", ".join(schema)
            raise missing_column(
                f"no column {name!r}{did_you_mean(name, TypesOf(schema))}: the columns are {available}"
            )
        if (kind := schema[name].type) != "json":
            remedy = f": split it first: with_columns(mr.col({name!r}).str.split(' '))" if kind == "string" else ""
            raise wrong_column_type(f"explode() needs lists, but column {name!r} is {kind}{remedy}", name)
        shape = shape_of(schema.field(name).lineage)
        if isinstance(shape, dict):
            field = f"{name}.{next(iter(shape), 'key')}"
            raise wrong_column_type(
                f"explode() needs lists, but column {name!r} has objects: name a field, as in {field!r}", name
            )
        element_columns.append(Column(name, type_of_shape(shape_of_elements(shape))))
        inferred_fields = list(_inferred_fields(shape_of_elements(shape), (name,)))[:FIELDS_MAX]
        inner += {column.name: column for column in (*inferred_fields, *_stated_fields(name, schema.inner))}.values()
    inner_names = {column.name for column in schema.inner}
    if names_to_copy := [name for name in names if name in inner_names or _has_nulls_inside(rows)]:
        rows = Select(rows, tuple([(name, _lists_in(rows, name)) for name in names_to_copy]), keeps=True)
    fields = tuple([column for column in inner if column.name not in schema or column.name in inner_names])
    return Explode(rows, row_spec.Explode(tuple(element_columns), empty_as_null, keep_nulls), fields)


def _inferred_fields(shape: Shape, path: tuple[str, ...]) -> Iterator[Column]:
    """Yields a column with a dotted name for each field of an object shape at ``path``, recursively."""
    for key, inner in shape.items() if isinstance(shape, dict) else ():
        kind = inner if isinstance(inner, str) else "json"
        yield Column(".".join((*path, key)), kind, guessed=True, path=(*path, key))
        yield from _inferred_fields(inner, (*path, key))


def _stated_fields(name: str, inner: Iterable[Column]) -> Iterator[Column]:
    """Yields the fields inside the elements of column ``name`` whose types the user declared to the reader."""
    for field in inner:
        if not field.guessed and field.name.startswith(f"{name}."):
            if field.type not in ("string", "int", "float", "bool", "json"):
                raise UsageError(
                    f"type {field.type} of {field.name!r} is not supported in a list: read it as str, and cast() it"
                )
            yield Column(field.name, field.type, path=(name, *field.name[len(name) + 1 :].split(".")))


def has_lists(expression: Expression) -> bool:
    """Whether an expression has an operation on lists."""
    return fold(expression, lambda _: False, lambda call, inner: call.operation.startswith("list.") or any(inner))


def fit_lists(rows: Node, expression: Expression) -> Expression:
    """Returns the expression with element types added to its list operations, and nested fields resolved."""
    schema = schema_of(rows)
    used_names = [name for name in columns_in(expression) if schema and name in schema]
    fields = _read_fields(rows, used_names)
    paths = field_paths(rows, columns_in(expression))
    if schema is None or not (fields or paths or has_lists(expression)):
        return expression
    from mrcore.plan.logical_types import apply, literal_in, value_of
    from mrcore.plan.nested_types import shape_of, shape_of_elements, type_of_shape

    def of_leaf(leaf: Col | Lit) -> Value:
        """Resolves a column or literal, replacing a nested field with the expression that extracts it."""
        if isinstance(leaf, Col) and leaf.name in paths:
            return fold(paths[leaf.name], of_leaf, of_call)
        value = value_of(schema, leaf)
        return value._replace(expression=fields.get(leaf.name, leaf)) if isinstance(leaf, Col) else value

    def of_call(call: Call, arguments: list[Value]) -> Value:
        """Resolves a call. An empty last argument of a list operation is replaced with the inferred type."""
        lists, *options = arguments
        if not call.operation.startswith("list.") or call.operation in ("list.decoded", "list.if_present"):
            return apply(call.operation, *arguments)
        is_new_field = call.operation == "list.struct_field" and options[-1].expression == Lit("")
        key = str(literal_in(options[0])) if is_new_field else ""
        if is_new_field and (name := _dotted_name(rows, lists.expression, key)):
            return value_of(schema, Col(name))
        if isinstance(lists.expression, Col) and lists.type == "json":
            lists = lists._replace(expression=_lists_in(rows, lists.expression.name))
        if is_new_field:
            return apply(call.operation, lists, *options[:-1], _type_of_field(lists, key))
        if options[-1].expression == Lit(""):
            element_type = type_of_shape(shape_of_elements(shape_of(lists.lineage)))
            return apply(call.operation, lists, *options[:-1], element_type)
        return apply(call.operation, lists, *options)

    return compact(fold(expression, of_leaf, of_call).expression)


def _dotted_name(rows: Node, objects: Expression, key: str) -> str:
    """Returns the dotted name under which field ``key`` of ``objects`` can be read from the input.

    Returns "" if the field must be extracted from the objects instead.
    """
    schema = schema_of(rows)
    if schema is None or not isinstance(objects, Col) or objects.name not in schema:
        return ""
    path = (*(schema[objects.name].path if "." in objects.name else ()), key)
    path = path if len(path) > 1 else (objects.name, key)
    field = next((column for column in schema.inner if column.path == path), None)
    if field is None or path[0] in _exploded_object_columns(rows) or is_ambiguous(rows, field):
        return ""
    # After other steps, looking up a JSON field by name needs Python, so avoid it. The exception is a field with a
    # declared type, which only that lookup converts.
    return field.name if not field.guessed or _is_scan(rows) else ""


def is_ambiguous(rows: Node, field: Column) -> bool:
    """Whether the dotted name of a field also spells another path, as ``a.b.c`` does if ``a`` has a key ``b.c``."""
    return any(other.name == field.name and other.path != field.path for other in (schema_of(rows) or NO_COLUMNS).inner)


def field_paths(rows: Node, names: Iterable[object]) -> dict[str, Expression]:
    """Returns ``struct.field()`` calls for the dotted names whose fields cannot be read by name.

    For example, a projection such as ``drop()`` keeps objects, but its output schema does not list their fields.
    """
    schema = schema_of(rows) or NO_COLUMNS
    calls: dict[str, Expression] = {}
    for name in [name for name in names if isinstance(name, str) and "." in name]:
        path = tuple(name.split("."))
        if name not in schema:
            is_needed = path[0] in schema and _has_field(schema.field(path[0]).lineage, path[1:])
        else:  # After the scan, Python finds a field of JSON by splitting its name, which fails if a key has a dot.
            field = schema[name]
            is_needed = field.path != path and field in schema.inner and field.guessed
            is_needed = is_needed and rows.is_bounded and not _is_scan(rows)
            path = field.path
        if is_needed:
            calls[name] = Col(path[0])
            for key in path[1:]:
                calls[name] = Call("list.struct_field", (calls[name], Lit(key), Lit(False), Lit("")))
    return calls


def with_field_columns(rows: Node, names: Iterable[object]) -> Node:
    """Returns a plan that extracts nested fields, such as ``a.b``, into columns, for steps that accept only names.

    Fields that can already be read by name are skipped.
    """
    columns = tuple([(name, fit_lists(rows, call)) for name, call in field_paths(rows, names).items()])
    return Select(rows, columns, keeps=True) if columns else rows


def _has_field(objects: Lineage, keys: tuple[str, ...]) -> bool:
    """Whether the objects have a field at ``keys`` that already is of its declared type, if one was declared.

    Only the reader converts a field to a declared type.
    """
    from mrcore.plan.nested_types import is_json_value, shape_of, type_of_shape

    shape = shape_of(objects)
    for key in keys:
        if not isinstance(shape, dict) or key not in shape:
            return False
        shape = shape[key]
    for origin in filter(is_json_value, objects.origins):
        path = (*origin.column.path, *filter(None, origin.path), *keys)
        declared_fields = [
            field for field in getattr(origin.source, "inner", ()) if field.path == path and not field.guessed
        ]
        if declared_fields and declared_fields[0].type != type_of_shape(shape):
            return False
    return True


def _is_scan(rows: Node) -> bool:
    """Whether the plan is a table scan followed only by filters and projections."""
    while isinstance(rows, Where | Select):
        rows = rows.input
    return isinstance(rows, Table)


def _type_of_field(objects: Value, key: str) -> str:
    """Returns the type of field ``key`` of the objects, or ``json`` if it is unknown.

    Raises:
        UsageError: the values are lists, or are known to lack the field.
    """
    from mrcore.plan.nested_types import FIELDS_MAX, shape_of, type_of_shape

    shape = shape_of(objects.lineage) if objects.type == "json" else "json"
    call = f"{show(objects.expression)}.struct.field({key!r})"
    if isinstance(shape, list):
        raise type_error(call, "the values are lists: take an element with list.get(), or all with explode()")
    if not isinstance(shape, dict) or (key not in shape and len(shape) >= FIELDS_MAX):
        return "json"
    if key not in shape:
        hint = f"the fields are {', '.join(shape)}; if the first JSON rows lack the field, declare it with types="
        raise with_code(type_error(call, f"no such field{did_you_mean(key, shape, hint)}"), ErrorCode.MISSING_COLUMN)
    return type_of_shape(shape[key])


def field_names(rows: Node, name: str) -> list[str]:
    """Returns the keys of the objects in a column, as far as they can be inferred from the input."""
    from mrcore.plan.nested_types import shape_of

    schema = schema_of(rows)
    shape = shape_of(schema.field(name).lineage) if schema and schema[name].type == "json" else None
    return list(shape) if isinstance(shape, dict) else []


def _lists_in(rows: Node, name: str) -> Expression:
    """Returns the expression that reads the lists in column ``name``."""
    lists = _read_fields(rows, (name,)).get(name, Col(name))
    return Call("list.decoded", (lists, Lit("json"))) if _has_nulls_inside(rows) else lists


@cached_in_nodes()
def _has_nulls_inside(rows: Node) -> bool:
    """Whether the plan has a JSON reader with ``nulls=``, which turns matching strings into null at any depth."""
    if isinstance(rows, Table):
        return isinstance(rows.form, JsonLines) and bool(rows.form.nulls)
    return any(map(_has_nulls_inside, rows.inputs))


@cached_in_nodes()
def _exploded_object_columns(rows: Node) -> frozenset[str]:
    """Returns the names of the columns that ``explode()`` has turned into objects with known fields."""
    names = [column.path[0] for column in rows.inner] if isinstance(rows, Explode) else []
    return frozenset(names).union(*map(_exploded_object_columns, rows.inputs))


def _read_fields(rows: Node, names: Iterable[str]) -> dict[str, Expression]:
    """Returns an extracting expression for each name that is a field of exploded objects.

    No reader provides these fields as columns.
    """
    schema = schema_of(rows)
    if schema is None or not schema.inner or not (exploded := _exploded_object_columns(rows)):
        return {}
    wanted_names = set(names)
    return {
        field.name: _field_expression(field)
        for field in schema.inner
        if field.name in wanted_names and field.path[0] in exploded
    }


def _field_expression(column: Column) -> Expression:
    """Returns the expression that extracts a nested field by following the column's path."""

    def inside(value: Expression, key: str, kind: str = "json") -> Expression:
        return Call("list.field", (value, Lit(key), Lit(not column.guessed), Lit(kind)))

    outer: Expression = Col(column.path[0])
    return inside(functools.reduce(inside, column.path[1:-1], outer), column.path[-1], column.type)


def read_fields(plan: Node) -> Node:
    """Returns a plan that explicitly extracts the fields of exploded objects wherever they are used.

    This covers aggregations, and the filters and projections that other rules have inserted.
    """

    def change(node: Node) -> Node:
        if isinstance(node, Where):
            return Where(node.input, fit_lists(node.input, node.condition))
        if isinstance(node, Select):
            columns = tuple([(name, fit_lists(node.input, expression)) for name, expression in node.columns])
            return replace(node, columns=columns)
        if not isinstance(node, GroupBy):
            return node
        # Must stay directly below the aggregation.
        windows = node.input if isinstance(node.input, InWindows | InSessions) else None
        rows = (windows or node).input
        if not (fields := _read_fields(rows, columns_used(node.by, node.aggregates))):
            return node
        rows = Select(rows, tuple(fields.items()), keeps=True)
        return node.with_inputs((rows if windows is None else windows.with_inputs((rows,)),))

    return rebuild(plan, change) if _exploded_object_columns(plan) else plan

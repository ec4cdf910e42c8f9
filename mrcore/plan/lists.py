"""Plans the steps that take lists apart: it gives their elements a type, and the objects among them fields."""

from __future__ import annotations

import functools

from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in, compact, fold, show
from mrcore.engine.operators import row_spec
from mrcore.engine.operators.row_spec import TypesOf, columns_used
from mrcore.errors import UsageError, did_you_mean, type_error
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
    """Returns a row for each element of the lists in some columns; see :meth:`mrcore.Dataset.explode`.

    Raises:
        UsageError: a column does not exist, is named twice, or has no lists.
    """
    from mrcore.plan.nested_types import FIELDS_MAX, shape_of, shape_of_elements, type_of_shape

    if not names or not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise UsageError("explode() needs the names of one or more different columns, as in explode('tags')")
    rows = with_field_columns(rows, names)
    if (schema := schema_of(rows)) is None:
        unknown = tuple([Column(name, "json") for name in names])
        return Explode(rows, row_spec.Explode(unknown, empty_as_null, keep_nulls))
    made = list[Column]()
    inner = list[Column]()
    for name in names:
        if name not in schema:
            known = ", ".join(schema)
            raise UsageError(f"no column {name!r}{did_you_mean(name, TypesOf(schema))}: the columns are {known}")
        if (kind := schema[name].type) != "json":
            remedy = f": split it first: with_columns(mr.col({name!r}).str.split(' '))" if kind == "string" else ""
            raise UsageError(f"explode() needs lists, but column {name!r} is {kind}{remedy}")
        shape = shape_of(schema.field(name).lineage)
        if isinstance(shape, dict):
            field = f"{name}.{next(iter(shape), 'key')}"
            raise UsageError(f"explode() needs lists, but column {name!r} has objects: name a field, as in {field!r}")
        made.append(Column(name, type_of_shape(shape_of_elements(shape))))
        found = list(_fields(shape_of_elements(shape), (name,)))[:FIELDS_MAX]
        inner += {one.name: one for one in (*found, *_stated_fields(name, schema.inner))}.values()
    is_inner = {column.name for column in schema.inner}
    if copied := [name for name in names if name in is_inner or _has_nulls_inside(rows)]:
        rows = Select(rows, tuple([(name, _lists_in(rows, name)) for name in copied]), keeps=True)
    fields = tuple([one for one in inner if one.name not in schema or one.name in is_inner])
    return Explode(rows, row_spec.Explode(tuple(made), empty_as_null, keep_nulls), fields)


def _fields(shape: Shape, path: tuple[str, ...]) -> Iterator[Column]:
    for key, inner in shape.items() if isinstance(shape, dict) else ():
        kind = inner if isinstance(inner, str) else "json"
        yield Column(".".join((*path, key)), kind, guessed=True, path=(*path, key))
        yield from _fields(inner, (*path, key))


def _stated_fields(name: str, inner: Iterable[Column]) -> Iterator[Column]:
    """Yields the fields of a column's elements whose types the user has told the reader."""
    for one in inner:
        if not one.guessed and one.name.startswith(f"{name}."):
            if one.type not in ("string", "int", "float", "bool", "json"):
                raise UsageError(f"type {one.type} of {one.name!r} in a list: read it as str, and cast() it")
            yield Column(one.name, one.type, path=(name, *one.name[len(name) + 1 :].split(".")))


def has_lists(expression: Expression) -> bool:
    """Whether an expression has an operation on lists."""
    return fold(expression, lambda _: False, lambda call, inner: call.operation.startswith("list.") or any(inner))


def fit_lists(rows: Node, expression: Expression) -> Expression:
    """Returns an expression whose operations on lists know the types of the elements, and which finds their fields."""
    schema = schema_of(rows)
    used = [name for name in columns_in(expression) if schema and name in schema]
    fields = _read_fields(rows, used)
    paths = field_paths(rows, columns_in(expression))
    if schema is None or not (fields or paths or has_lists(expression)):
        return expression
    from mrcore.plan.logical_types import apply, literal_in, value_of
    from mrcore.plan.nested_types import shape_of, shape_of_elements, type_of_shape

    def of_leaf(leaf: Col | Lit) -> Value:
        if isinstance(leaf, Col) and leaf.name in paths:
            return fold(paths[leaf.name], of_leaf, of_call)
        value = value_of(schema, leaf)
        return value._replace(expression=fields.get(leaf.name, leaf)) if isinstance(leaf, Col) else value

    def of_call(call: Call, arguments: list[Value]) -> Value:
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
    """Returns the name by which a field of a column is read from the input; empty if it is taken out of the values."""
    schema = schema_of(rows)
    if schema is None or not isinstance(objects, Col) or objects.name not in schema:
        return ""
    path = (*(schema[objects.name].path if "." in objects.name else ()), key)
    path = path if len(path) > 1 else (objects.name, key)
    field = next((column for column in schema.inner if column.path == path), None)
    if field is None or path[0] in _exploded(rows) or is_ambiguous(rows, field):
        return ""
    # Behind other steps, only Python finds a field of JSON by its name. It alone converts one of a stated type, though.
    return field.name if not field.guessed or _is_scan(rows) else ""


def is_ambiguous(rows: Node, field: Column) -> bool:
    """Whether the dotted name of a field also spells another path, as ``a.b.c`` does if ``a`` has a key ``b.c``."""
    return any(other.name == field.name and other.path != field.path for other in (schema_of(rows) or NO_COLUMNS).inner)


def field_paths(rows: Node, names: Iterable[object]) -> dict[str, Expression]:
    """Returns calls of ``struct.field()`` for those dotted names whose fields cannot be read by name.

    A projection such as ``drop()`` keeps objects, but the schema behind it does not list their fields.
    """
    schema = schema_of(rows) or NO_COLUMNS
    calls: dict[str, Expression] = {}
    for name in [name for name in names if isinstance(name, str) and "." in name]:
        path = tuple(name.split("."))
        if name not in schema:
            is_needed = path[0] in schema and _has_field(schema.field(path[0]).lineage, path[1:])
        else:  # Behind the scan, Python finds a field of JSON by splitting its name, which fails if a key has a dot.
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
    """Returns rows with a column for each of the :func:`field_paths`, for a step that takes names only."""
    columns = tuple([(name, fit_lists(rows, call)) for name, call in field_paths(rows, names).items()])
    return Select(rows, columns, keeps=True) if columns else rows


def _has_field(objects: Lineage, keys: tuple[str, ...]) -> bool:
    """Whether objects have a field, and in the type that was stated for it: only the reader converts it."""
    from mrcore.plan.nested_types import is_json_value, shape_of, type_of_shape

    shape = shape_of(objects)
    for key in keys:
        if not isinstance(shape, dict) or key not in shape:
            return False
        shape = shape[key]
    for origin in filter(is_json_value, objects.origins):
        path = (*origin.column.path, *filter(None, origin.path), *keys)
        stated = [field for field in getattr(origin.source, "inner", ()) if field.path == path and not field.guessed]
        if stated and stated[0].type != type_of_shape(shape):
            return False
    return True


def _is_scan(rows: Node) -> bool:
    while isinstance(rows, Where | Select):
        rows = rows.input
    return isinstance(rows, Table)


def _type_of_field(objects: Value, key: str) -> str:
    """Returns the type of a field of some values.

    Raises:
        UsageError: they are known to lack it.
    """
    from mrcore.plan.nested_types import FIELDS_MAX, shape_of, type_of_shape

    shape = shape_of(objects.lineage) if objects.type == "json" else "json"
    call = f"{show(objects.expression)}.struct.field({key!r})"
    if isinstance(shape, list):
        raise type_error(call, "the values are lists: take an element with list.get(), or all with explode()")
    if not isinstance(shape, dict) or (key not in shape and len(shape) >= FIELDS_MAX):
        return "json"
    if key not in shape:
        known = f"the fields are {', '.join(shape)}; declare one that the first rows of JSON lack with types="
        raise type_error(call, f"no such field{did_you_mean(key, shape, known)}")
    return type_of_shape(shape[key])


def field_names(rows: Node, name: str) -> list[str]:
    """Returns the keys of the objects in a column, as far as the input shows them."""
    from mrcore.plan.nested_types import shape_of

    schema = schema_of(rows)
    shape = shape_of(schema.field(name).lineage) if schema and schema[name].type == "json" else None
    return list(shape) if isinstance(shape, dict) else []


def _lists_in(rows: Node, name: str) -> Expression:
    """Returns the expression by which a step gets the lists of a column."""
    lists = _read_fields(rows, (name,)).get(name, Col(name))
    return Call("list.decoded", (lists, Lit("json"))) if _has_nulls_inside(rows) else lists


@cached_in_nodes()
def _has_nulls_inside(rows: Node) -> bool:
    """Whether a reader of JSON is to make some texts null, which it does at any depth."""
    if isinstance(rows, Table):
        return isinstance(rows.form, JsonLines) and bool(rows.form.nulls)
    return any(map(_has_nulls_inside, rows.inputs))


@cached_in_nodes()
def _exploded(rows: Node) -> frozenset[str]:
    """Returns the names of the columns that have become objects with fields."""
    own = [column.path[0] for column in rows.inner] if isinstance(rows, Explode) else []
    return frozenset(own).union(*map(_exploded, rows.inputs))


def _read_fields(rows: Node, names: Iterable[str]) -> dict[str, Expression]:
    """Returns expressions for those names that are fields of exploded objects. No reader has them as columns."""
    schema = schema_of(rows)
    if schema is None or not schema.inner or not (exploded := _exploded(rows)):
        return {}
    wanted = set(names)
    return {one.name: _field(one) for one in schema.inner if one.name in wanted and one.path[0] in exploded}


def _field(column: Column) -> Expression:
    def inside(value: Expression, key: str, kind: str = "json") -> Expression:
        return Call("list.field", (value, Lit(key), Lit(not column.guessed), Lit(kind)))

    outer: Expression = Col(column.path[0])
    return inside(functools.reduce(inside, column.path[1:-1], outer), column.path[-1], column.type)


def read_fields(plan: Node) -> Node:
    """Returns the plan with a column for each field of exploded objects that groups, or steps of other rules, read."""

    def change(node: Node) -> Node:
        if isinstance(node, Where):
            return Where(node.input, fit_lists(node.input, node.condition))
        if isinstance(node, Select):
            made = tuple([(name, fit_lists(node.input, one)) for name, one in node.columns])
            return Select(node.input, made, node.keeps)
        if not isinstance(node, GroupBy):
            return node
        windows = node.input if isinstance(node.input, InWindows | InSessions) else None  # they stay the last step
        rows = (windows or node).input
        if not (fields := _read_fields(rows, columns_used(node.by, node.aggregates))):
            return node
        rows = Select(rows, tuple(fields.items()), keeps=True)
        return node.reading((rows if windows is None else windows.reading((rows,)),))

    return rebuild(plan, change) if _exploded(plan) else plan

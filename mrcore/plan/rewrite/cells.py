"""Gives nested and wide columns the types of cells (:mod:`mrcore.kernels.values.cell_types`), which the kernels carry.

Without this rule, such a column has Python objects, and its stages run in Python. The rule retypes the columns of scans
and of batch functions, and then rewrites each node for the types that reach it:

* Expressions are typed as before, and state the type of their cells (:mod:`mrcore.plan.rewrite.cell_expressions`).
* Keys and aggregates get bytes and ints (:mod:`mrcore.plan.rewrite.cell_aggregates`).
* A node that this module does not know gets objects again. So does a column whose use the kernels lack.

It runs last, and only on bounded plans. So the other rules, the choice of broadcast joins that part files show, and the
stored programs of streams know nothing of cells.
"""

from __future__ import annotations

from collections import defaultdict

from msgspec.structs import replace

from mrcore.engine.analytic.steps import SingleJoin
from mrcore.engine.expr.expressions import ON_CELLS, Call, Col, Lit, columns_in
from mrcore.engine.functions.known_columns import KnownColumns, WithoutColumns
from mrcore.engine.functions.other_keys import KeysAsText
from mrcore.engine.operators.row_spec import TypesOf, columns_used
from mrcore.formats.arrow.arrow_types import has_own_type, output_type
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import PLAIN_TYPES, WIDE_TYPES, Column, Columnar, JsonLines, is_native_type
from mrcore.kernels.values.cell_types import (
    JSON_TEXT,
    is_cell,
    is_nested,
    is_wide_cell,
    layout_in,
    nested_type,
    wide_cell_type,
)
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import columns_of, has_all_columns, schema_of
from mrcore.plan.rewrite.cell_aggregates import (
    aggregate_cells,
    can_aggregate,
    from_bytes,
    null_flags,
    to_bytes,
    without_flags,
)
from mrcore.plan.rewrite.cell_expressions import as_objects, field_of, on_cells, with_columns_replaced
from mrcore.plan.rewrite.json_columns import key_first_and_last
from mrcore.plan.rewrite.over_encodings import result_sources, with_encoded_operands
from mrcore.plan.rewrite.row_columns import state_columns
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression

_ROW_STEPS = nodes.Where | nodes.Select | nodes.Explode
_STORES = nodes.Limit | nodes.Slice | nodes.RowIndex | nodes.Checkpoint | nodes.Cache
"""These keep rows in column files, and read no value."""
_CARRIERS = _STORES | nodes.Order | nodes.Best | nodes.Join | nodes.Over | nodes.Union | nodes.Write
_PASSING_FUNCTIONS = KnownColumns | WithoutColumns | KeysAsText


def use_cells(plan: Node) -> Node:
    """Returns a bounded plan whose nested and wide columns have cells, as far as the kernels can take them."""
    return state_columns(_Rewriter(plan).run())


class _Rewriter:
    """Rewrites each node once, after its inputs. In its methods, ``node`` still has its old inputs."""

    def __init__(self, plan: Node) -> None:
        self._nodes = nodes.walk(plan)
        self._readers: dict[Node, list[Node]] = defaultdict(list)
        for node in self._nodes:
            for source in node.inputs:
                self._readers[source].append(node)
        # What becomes of the rows of a node behind the row steps that follow it:
        self._carried: set[Node] = set()  # a shuffle, a file or a sink gets nested or wide values
        self._opaque: set[Node] = set()  # a node needs objects, so cells would be made for nothing
        self._projected: set[Node] = set()  # only named columns are left, so a scan can read fields by themselves
        self._columns_read: dict[Node, set[str]] = {}  # the only columns that are used, if not all may be
        self._null_flags: dict[Node, dict[str, str]] = {}  # of groups whose lists have their nulls already
        for node in reversed(self._nodes):
            self._note_uses(node)
            self._note_columns_read(node)

    def _note_uses(self, node: Node) -> None:
        readers = self._readers[node]
        for reader in readers:
            passes_on = isinstance(reader, _ROW_STEPS | nodes.Sample) or _passes_rows(reader)
            if reader in self._carried if passes_on else _takes_values(reader) and _has_objects(node):
                self._carried.add(node)
            if reader in self._opaque if passes_on else _needs_objects(reader):
                self._opaque.add(node)
        is_projection = isinstance(node, nodes.GroupBy) or (isinstance(node, nodes.Select) and not node.keeps)
        if is_projection or (isinstance(node, _ROW_STEPS) and len(readers) == 1 and readers[0] in self._projected):
            self._projected.add(node)

    def _note_columns_read(self, node: Node) -> None:
        read_names: set[str] = set()
        for reader in self._readers[node]:
            if isinstance(reader, nodes.GroupBy):
                read_names.update(columns_used(reader.by, reader.aggregates))
                continue
            if not isinstance(reader, nodes.Where | nodes.Select):
                return
            read_names.update(*[columns_in(value) for _, value in _expressions_of(reader)])
            if isinstance(reader, nodes.Where) or reader.keeps:
                if reader not in self._columns_read:
                    return
                read_names |= self._columns_read[reader]
        # A dotted name may be a field of the column before any of its dots.
        paths = [name for name in sorted(read_names) if "." in name]
        read_names.update([name[:end] for name in paths for end, letter in enumerate(name) if letter == "."])
        self._columns_read[node] = read_names

    def run(self) -> Node:
        """Returns the new plan."""
        rebuilt: dict[Node, Node] = {}
        for node in self._nodes:
            rebuilt[node] = self._rewritten(node, [rebuilt[source] for source in node.inputs])
        return rebuilt[self._nodes[-1]]

    def _rewritten(self, node: Node, inputs: list[Node]) -> Node:
        match node:
            case nodes.Table():
                return self._table(node, self._json_fields(node))
            case nodes.Cached():  # the plan does not know its columns, so no later step can be rewritten
                return _with_objects(node, {one.name: one.type for one in node.stored.columns if is_cell(one.type)})
            case nodes.RowBatches():
                return self._batch_function(node, _without_cells(inputs[0]))
            case _ if None in map(schema_of, inputs) or (isinstance(node, nodes.Union) and schema_of(node) is None):
                return node.reading(tuple(map(_without_cells, inputs)))  # no later step could be rewritten
            case nodes.Where() | nodes.Select():
                return self._step(node, inputs[0])
            case nodes.Explode():
                return _explode(node, inputs[0])
            case nodes.GroupBy():
                return self._groups(node, inputs[0])
            case nodes.Order():
                return _keyed(node, inputs, [list(dict(node.by))])
            case nodes.Best():
                return _keyed(node, inputs, [[*node.by, *dict(node.order)]])
            case nodes.Join():
                return _keyed(node, inputs, [node.left_on, node.right_on])
            case nodes.Over():
                return _windows(node, inputs)
            case nodes.Union():
                return _union(node, inputs)
            case nodes.Cache() if node.cell.stored is not None:
                return _restated(node, [_as_stored(inputs[0], node.cell.stored.columns)])
            case nodes.Apply() if _passes_rows(node):
                return _passing_function(node, inputs[0])
        return _restated(node, list(map(_without_cells, inputs)) if _needs_objects(node) else inputs)

    def _makes_cells(self, node: Node) -> bool:
        return node in self._carried and node not in self._opaque

    # ---- sources

    def _json_fields(self, table: nodes.Table) -> list[Column]:
        """Returns the fields inside objects of JSON that the steps of a scan use, if these end with a projection."""
        if not isinstance(table.form, JsonLines) or table.steps:
            return []
        used: list[str] = []
        readers = self._readers[table]
        while len(readers) == 1 and isinstance(readers[0], nodes.Where | nodes.Select):
            step = readers[0]
            used += [name for _, value in _expressions_of(step) for name in columns_in(value)]
            if isinstance(step, nodes.Select) and not step.keeps:
                return [] if isinstance(step, nodes.SelectWithFields) else _inner_columns(table, used)
            readers = self._readers[step]
        return []

    def _table(self, old: nodes.Table, fields: Sequence[Column]) -> Node:
        """Returns a table with cells, in which some fields inside objects are columns, so that its steps are native."""
        inner = tuple([column for column in old.inner if column not in fields])
        table = replace(old, columns=(*old.columns, *fields), inner=inner) if fields else old
        if old in self._opaque or table.steps:
            return table
        if isinstance(table.form, Columnar):
            # The type of a nested column's cells takes pyarrow, whose import is longer than a small job.
            read = self._columns_read.get(old)
            columns = [
                replace(column, type=cell_type_of(column)) if read is None or column.name in read else column
                for column in table.columns
            ]
        elif isinstance(table.form, JsonLines) and not table.form.nulls and old in self._carried:
            # Only Python replaces what nulls= names inside of values, and finds a type for what no sample had.
            columns = [
                replace(column, type=JSON_TEXT) if column.type == "json" and not column.unseen else column
                for column in table.columns
            ]
        else:
            return table
        return replace(table, columns=tuple(columns))

    def _batch_function(self, node: nodes.RowBatches, rows: Node) -> Node:
        code = node.code
        if not self._makes_cells(node):
            return node.reading((rows,))
        given = schema_of(node.input) or NO_COLUMNS
        kept_texts = () if code.as_stored else code.kept
        texts = {kept.name: kept.given.name for kept in kept_texts if kept.given.type == "json"}

        def kind_of(column: Column) -> str:
            if column.name not in texts:
                return cell_type_of(column)
            origins = given.field(texts[column.name]).lineage.origins if texts[column.name] in given else []
            forms = [getattr(origin.source, "form", None) for origin in origins]
            is_of_json = all(isinstance(form, JsonLines) and not form.nulls for form in forms)
            return JSON_TEXT if forms and is_of_json and column.type == "json" else column.type

        results = tuple([replace(column, type=kind_of(column)) for column in code.made])
        return replace(node, input=rows, code=code if results == code.made else code._replace(made=results))

    # ---- steps

    def _step(self, node: nodes.Where | nodes.Select, rows: Node) -> Node:
        named = _expressions_of(node)
        if self._null_flags.get(node.input):
            named = tuple([(name, without_flags(value, self._null_flags[node.input])) for name, value in named])
        used = [name for _, value in named for name in columns_in(value)]
        rows, fields = self._fields(node, rows, used)
        types = _types(rows)
        rewritten = [
            (name, on_cells(with_columns_replaced(value, fields), types, makes_cells=self._makes_cells(node)))
            for name, value in named
        ]
        if isinstance(node, nodes.Where):
            return replace(node, input=rows, condition=rewritten[0][1])
        return replace(node, input=rows, columns=tuple(rewritten))

    def _fields(self, node: nodes.Step, rows: Node, names: Iterable[str]) -> tuple[Node, dict[str, Expression]]:
        """Returns the input of a node that names some fields inside objects, and the expressions that replace these."""
        inner = _inner_columns(node.input, names)
        if not inner:
            return rows, {}
        table = self._table_below(node)
        types = _types(rows)
        if table is not None and isinstance(table.form, JsonLines):  # its reader finds the fields
            return rows, {}
        has_leaves = table is not None and node in self._projected
        fields = {
            column.name: field_of(column)
            for column in inner
            if is_nested(types[column.path[0]]) and not (has_leaves and column.type in PLAIN_TYPES)
        }
        return _with_json_objects(rows, inner), fields

    def _table_below(self, node: nodes.Step) -> nodes.Table | None:
        """Returns the table whose scan also runs a node and all steps below it; None if there is none."""
        rows = node.input
        while isinstance(rows, _ROW_STEPS) and len(self._readers[rows]) == 1:
            if isinstance(rows, nodes.Explode) and rows.inner:
                return None
            rows = rows.input
        return rows if isinstance(rows, nodes.Table) else None

    def _groups(self, node: nodes.GroupBy, rows: Node) -> Node:
        used = columns_used(node.by, node.aggregates)
        rows, fields = self._fields(node, rows, used)
        rows = _with_columns(rows, fields)
        types = _types(rows)
        has_objects = any(types[name] in WIDE_TYPES for name in used)  # then Python aggregates all columns
        if has_objects or not can_aggregate(node, types):
            rows = _with_objects(rows, {name: types[name] for name in used if is_cell(types[name])})
            types = _types(rows)
        groups = replace(node, input=rows, columns=())
        gathers_cells = any(one.function == "collect" and is_cell(types[one.column]) for one in node.aggregates)
        if (gathers_cells or self._has_list_cells(node)) and all(is_native_type(types[name]) for name in used):
            aggregates = [replace(one, as_cells=one.definition.returns == "list") for one in node.aggregates]
            groups = replace(groups, aggregates=tuple(aggregates))
            if not isinstance(rows, nodes.InWindows | nodes.InSessions):  # no projection may follow these
                self._null_flags[node] = null_flags(node, self._readers[node], types)
        flags = self._null_flags.get(node, {})
        pickled = [name for name in used if name not in node.by and _needs_pickles(node, name)]
        if not flags and not any(is_cell(types[name]) for name in used):
            return key_first_and_last(groups, pickled)
        projection = aggregate_cells(groups, types, flags)
        return projection.reading((key_first_and_last(projection.inputs[0], pickled),))

    def _has_list_cells(self, groups: nodes.GroupBy) -> bool:
        """Whether the lists of groups are to be cells. The aggregation itself writes text, and lines for Python."""
        if groups in self._opaque or not all([*groups.by, *[aggregate.name for aggregate in groups.aggregates]]):
            return False
        readers = self._readers[groups]
        return not any(isinstance(reader, nodes.Write) and reader.format not in COLUMNAR for reader in readers)


def cell_type_of(column: Column) -> str:
    """Returns the type of the cells of a column that Arrow gives; its own type if it has none, or keeps objects."""
    if column.type in WIDE_TYPES:
        return wide_cell_type(column.type)
    # Python has the values of each file as they are, and not as the type that all files have in common.
    if column.type != "json" or not has_own_type(column) or column.is_unified:
        return column.type
    from mrcore.formats.arrow.arrow_cells import layout_of

    layout = layout_of(output_type(column))
    # Whether Python has nanoseconds depends on pandas, and dicts have no two keys of one name.
    if layout is None or any(node.unit == "ns" or len(set(node.names)) < len(node.names) for node in layout.nodes()):
        return column.type
    return column.type if layout.kind == "null" else nested_type(layout)


# ---- what nodes do with their rows


def _expressions_of(step: nodes.Where | nodes.Select) -> tuple[tuple[str, Expression], ...]:
    return step.columns if isinstance(step, nodes.Select) else (("", step.condition),)


def _passes_rows(node: Node) -> bool:
    """Whether a node is a function of mrcore's own that passes the values of the known columns on."""
    return isinstance(node, nodes.Apply) and isinstance(node.code, _PASSING_FUNCTIONS)


def _takes_values(node: Node) -> bool:
    if isinstance(node, nodes.GroupBy):
        return any(aggregate.function in ("first", "last") for aggregate in node.aggregates)
    return isinstance(node, _CARRIERS)


def _needs_objects(node: Node) -> bool:
    """Whether a node relies on the logical types of its input's columns. Functions get objects of cells anyway."""
    if isinstance(node, nodes.Apply):
        return schema_of(node) is not None
    is_known = isinstance(node, _CARRIERS | nodes.GroupBy | nodes.Sample | nodes.Collect | nodes.Size | nodes.Verify)
    return not (is_known or isinstance(node, nodes.Ends)) or isinstance(node, nodes.Store)


def _has_objects(rows: Node) -> bool:
    return any(column.type not in PLAIN_TYPES for column in columns_of(rows) or ())


# ---- nodes


def _restated(node: Node, inputs: Sequence[Node]) -> Node:
    """Returns a node with new inputs, and with their types in the columns that it states."""
    if tuple(inputs) == node.inputs:
        return node
    node = node.reading(tuple(inputs))
    if isinstance(node, nodes.Write):
        return replace(node, columns=_retyped(node.columns, node.input))
    if isinstance(node, nodes.Join):
        return replace(node, columns=None)
    if isinstance(node, nodes.Order | nodes.Best):
        return replace(node, names=(), columns=())
    if isinstance(node, _STORES | nodes.Collect) and node.columns:
        return replace(node, columns=_retyped(node.columns, node.input))
    return node


def _retyped(columns: Iterable[Column], rows: Node) -> tuple[Column, ...]:
    types = _types(rows)
    return tuple([replace(one, type=types[one.name]) if is_cell(types.get(one.name, "")) else one for one in columns])


def _keyed(node: Node, inputs: Sequence[Node], keys: Sequence[Sequence[str]]) -> Node:
    """Returns a sort, a top-N or a join, given the names of the key's columns in each input."""
    sides: list[Node] = []
    has_fields = False
    for source, rows, names in zip(node.inputs, inputs, keys, strict=True):
        inner = _inner_columns(source, names)
        fields = {column.name: field_of(column) for column in inner if is_nested(_types(rows)[column.path[0]])}
        if has_all_columns(node):
            rows = _with_columns(rows, fields)
            has_fields |= bool(fields)
        else:  # a projection could not remove them again
            rows = _with_objects(rows, {one.path[0]: _types(rows)[one.path[0]] for one in inner if one.name in fields})
        sides.append(_with_json_objects(rows, inner))
    as_bytes: list[dict[str, str]] = [{} for _ in sides]
    as_they_were: list[dict[str, str]] = [{} for _ in sides]
    for names in zip(*keys, strict=True):
        kinds = [_types(rows)[name] for rows, name in zip(sides, names, strict=True)]
        are_exact = not any(kind in ("float", *WIDE_TYPES) for kind in kinds)
        for side, (name, kind) in enumerate(zip(names, kinds, strict=True)):
            if are_exact and any(map(is_wide_cell, kinds)):
                as_bytes[side][name] = kind
            elif is_cell(kind):
                as_they_were[side][name] = kind
    for side, rows in enumerate(sides):
        encoded = {name: to_bytes(name, kind) for name, kind in as_bytes[side].items()}
        sides[side] = _with_columns(_with_objects(rows, as_they_were[side]), encoded)
    rows = _restated(node, sides)
    rows = _with_columns(rows, {name: from_bytes(name, kind) for name, kind in as_bytes[0].items()})
    if not has_fields:
        return rows
    return nodes.Select(rows, tuple([(column.name, Col(column.name)) for column in columns_of(node) or ()]))


def _windows(node: nodes.Over, inputs: Sequence[Node]) -> Node:
    """Returns a window or a single join. It moves any cells and adds wide ones, and compares wide ones as bytes."""
    step = node.step
    names = [list(schema_of(rows) or ()) for rows in inputs]
    _, operands = with_encoded_operands(step, names, list(map(_cells, inputs)))
    used = [{operand.source for operand in of_side} for of_side in operands]
    wide = [{name for name, kind in _cells(rows).items() if is_wide_cell(kind)} for rows in inputs]
    if isinstance(step, SingleJoin):
        key_pairs = zip(step.partition_by, step.right_by, strict=True)
        if any((left in wide[0]) != (right in wide[1]) for left, right in key_pairs):
            wide = [set(), set()]  # Python encodes keys in another way
    step, operands = with_encoded_operands(step, names, wide)
    sides = []
    decoded: dict[str, Expression] = {}
    for side, sources in enumerate(result_sources(step)):
        cells = _cells(inputs[side])
        objects = {name: kind for name, kind in cells.items() if name in used[side] and name not in wide[side]}
        encoded = {
            name: Col(source) if use == "wide" else to_bytes(source, cells[source])
            for name, source, use in operands[side]
        }
        sides.append(_with_columns(_with_objects(inputs[side], objects), encoded))
        extremes = {name: cells[source] for name, source, use in operands[side] if use == "ordered"}
        decoded |= {new: from_bytes(new, extremes[old]) for new, old in sources.items() if old in extremes}
    return _with_columns(nodes.Over(tuple(sides), step), decoded)


def _union(union: nodes.Union, branches: Sequence[Node]) -> Node:
    """Columns whose cells differ between the branches get objects."""
    kinds = {name: kind for branch in branches for name, kind in _cells(branch).items()}
    branches = [_with_null_cells(old, branch, kinds) for old, branch in zip(union.branches, branches, strict=True)]
    cells = list(map(_cells, branches))
    common = {name: kind for name, kind in cells[0].items() if all(other.get(name) == kind for other in cells)}
    return union.reading(
        tuple(
            [
                _with_objects(branch, {name: kind for name, kind in own.items() if name not in common})
                for branch, own in zip(branches, cells, strict=True)
            ]
        )
    )


def _with_null_cells(old: Node, rows: Node, kinds: Mapping[str, str]) -> Node:
    """Returns a branch whose columns of nulls, as a diagonal ``concat`` adds them, have the cells of the others."""
    nulls = [(name, Lit(None, kind)) for name, kind in kinds.items() if _is_null_literal(old, name)]
    return nodes.Select(rows, tuple(nulls), keeps=True) if nulls else rows


def _is_null_literal(rows: Node, name: str) -> bool:
    while isinstance(rows, nodes.Where | nodes.Select):
        value = dict(_expressions_of(rows)).get(name, Col(name))
        if not isinstance(value, Col):
            return isinstance(value, Lit) and value.value is None
        name = value.name
        rows = rows.input
    return False


def _explode(node: nodes.Explode, rows: Node) -> Node:
    types = _types(rows)
    elements = {column.name: _element_type(types[column.name], column.type) for column in node.step.columns}
    rows = _with_objects(rows, {name: types[name] for name, kind in elements.items() if not kind})
    columns = [replace(column, type=elements[column.name] or column.type) for column in node.step.columns]
    return replace(node, input=rows, step=replace(node.step, columns=tuple(columns)))


def _element_type(lists: str, logical: str) -> str:
    """Returns the type in which the kernels explode lists to elements of a logical type; empty if they cannot."""
    if not is_nested(lists):
        return lists if logical == "json" else logical
    layout = layout_in(lists)
    if layout.kind != "list":
        return ""
    if logical == "json":
        return nested_type(layout.children[0])
    return logical if logical == layout.children[0].plain_type else ""


def _passing_function(node: nodes.Apply, rows: Node) -> Node:
    code = node.code
    assert isinstance(code, _PASSING_FUNCTIONS)
    columns = _retyped(code.columns, rows)
    if columns == code.columns:
        return node.reading((rows,))
    if not isinstance(code, WithoutColumns):
        return replace(node, input=rows, code=type(code)(columns))
    types = _types(rows)
    if has_all_columns(rows) and all(is_nested(types.get(field.path[0], "")) for field in code.inner):
        return nodes.SelectWithFields(rows, tuple([(column.name, Col(column.name)) for column in columns]))
    return replace(node, input=rows, code=WithoutColumns(columns, code.inner, code.dropped))


def _as_stored(rows: Node, stored: Sequence[Column]) -> Node:
    """Returns rows with the types that a cache has. An earlier job has chosen these; its files replace the rows."""
    types = _types(rows)
    if not stored:
        return _without_cells(rows)
    differing = [column for column in stored if column.type != types[column.name]]
    return _with_columns(rows, {one.name: Call(ON_CELLS, (Col(one.name), Lit(one.type))) for one in differing})


# ---- columns


def _types(rows: Node) -> Mapping[str, str]:
    return TypesOf(schema_of(rows) or NO_COLUMNS)


def _cells(rows: Node) -> dict[str, str]:
    """Returns the types of the columns that have cells."""
    return {column.name: column.type for column in columns_of(rows) or () if is_cell(column.type)}


def _needs_pickles(groups: nodes.GroupBy, name: str) -> bool:
    """Whether keys of JSON cannot stand for the objects of a column: those of Parquet or Arrow, and those in lists."""
    field = (schema_of(groups.input) or NO_COLUMNS).field(name)
    is_collected = any(one.function == "collect" and one.column == name for one in groups.aggregates)
    is_object = field.column.type == "json" and field.logical.unit != TIMEDELTA
    return is_object and (is_collected or any(origin.column.arrow for origin in field.lineage.origins))


def _inner_columns(rows: Node, names: Iterable[str]) -> list[Column]:
    """Returns the fields inside objects that have one of these names."""
    dotted = {name for name in names if "." in name}
    inner = (schema_of(rows) or NO_COLUMNS).inner if dotted else ()
    return [column for column in inner if column.name in dotted]


def _with_columns(rows: Node, columns: Mapping[str, Expression]) -> Node:
    if not columns:
        return rows
    types = _types(rows)
    rewritten = [(name, _on_cells_unless_typed(value, types)) for name, value in columns.items()]
    return nodes.Select(rows, tuple(rewritten), keeps=True)


def _on_cells_unless_typed(value: Expression, types: Mapping[str, str]) -> Expression:
    is_typed = isinstance(value, Call) and value.operation.startswith("cells.")
    return value if is_typed else on_cells(value, types, makes_cells=False)


def _with_objects(rows: Node, cells: Mapping[str, str]) -> Node:
    """Returns rows in which some columns of cells, given with their types, have their logical types again."""
    return _with_columns(rows, {name: as_objects(name, kind) for name, kind in cells.items()})


def _without_cells(rows: Node) -> Node:
    return _with_objects(rows, _cells(rows))


def _with_json_objects(rows: Node, inner: Collection[Column]) -> Node:
    """Returns rows in which Python finds these fields of JSON, which may lack the types that a sample gave them."""
    types = _types(rows)
    return _with_objects(rows, {field.path[0]: JSON_TEXT for field in inner if types[field.path[0]] == JSON_TEXT})

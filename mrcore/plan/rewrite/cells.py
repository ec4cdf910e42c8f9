"""Converts nested and wide columns to *cells*, a binary encoding that the kernels can process.

Wide values are numbers and UUIDs that do not fit in int64. :mod:`mrcore.kernels.values.cell_types` defines the cell
types. Without this rule, such columns hold Python objects, and their stages run in Python. The rule retypes the columns
of scans and batch functions, and then rewrites each node for the types that reach it:

* Expressions keep their logical typing, and declare their cell type (:mod:`mrcore.plan.rewrite.cell_expressions`).
* Keys and aggregates work on bytes and ints (:mod:`mrcore.plan.rewrite.cell_aggregates`).
* Cells are converted back to objects before an unrecognized node, and before any use that the kernels do not support.

The rule runs last, and only on bounded plans. Cells therefore affect neither the other rules, nor the choice of
broadcast joins (which is visible in part files), nor the stored programs of streams.
"""

from __future__ import annotations

from collections import defaultdict

from msgspec.structs import replace

from mrcore.engine.analytic.steps import SingleJoin
from mrcore.engine.expr.expressions import ON_CELLS, Call, Col, Lit, columns_in
from mrcore.engine.functions.known_columns import KnownColumns, WithoutColumns
from mrcore.engine.functions.other_keys import KeysAsText, MatchedKeys, RestoredKeys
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
"""Nodes that store rows in column files without inspecting any value."""
_CARRIERS = _STORES | nodes.Order | nodes.Best | nodes.Join | nodes.Over | nodes.Union | nodes.Write
_PASSING_FUNCTIONS = KnownColumns | WithoutColumns | KeysAsText | MatchedKeys | RestoredKeys


def use_cells(plan: Node) -> Node:
    """Returns a bounded plan with nested and wide columns in a binary encoding (cells) where kernels support it."""
    return state_columns(_Rewriter(plan).run())


class _Rewriter:
    """Rewrites each node once, after its inputs. In its methods, ``node`` still has its old inputs."""

    def __init__(self, plan: Node) -> None:
        self._nodes = nodes.walk(plan)
        self._readers: dict[Node, list[Node]] = defaultdict(list)
        for node in self._nodes:
            for source in node.inputs:
                self._readers[source].append(node)
        # Nodes, classified by what consumes their output after any row steps:
        self._carried: set[Node] = set()  # a shuffle, file or sink receives nested or wide values
        self._opaque: set[Node] = set()  # a consumer needs Python objects, so encoding cells would be wasted
        self._projected: set[Node] = set()  # a projection follows, so a scan can read nested fields individually
        self._columns_read: dict[Node, set[str]] = {}  # the columns that are used; absent if all may be
        # For aggregations that collect lists together with their nulls.
        self._null_flags: dict[Node, dict[str, str]] = {}
        for node in reversed(self._nodes):
            self._note_uses(node)
            self._note_columns_read(node)

    def _note_uses(self, node: Node) -> None:
        """Classifies a node by what its consumers need. They must have been classified already."""
        readers = self._readers[node]
        for reader in readers:
            passes_through = isinstance(reader, _ROW_STEPS | nodes.Sample) or _passes_rows(reader)
            if passes_through:
                is_carried = reader in self._carried
                is_opaque = reader in self._opaque
            else:
                is_carried = _takes_values(reader) and _has_objects(node)
                is_opaque = _needs_objects(reader)
            if is_carried:
                self._carried.add(node)
            if is_opaque:
                self._opaque.add(node)
        is_projection = isinstance(node, nodes.GroupBy) or (isinstance(node, nodes.Select) and not node.keeps)
        if is_projection or (isinstance(node, _ROW_STEPS) and len(readers) == 1 and readers[0] in self._projected):
            self._projected.add(node)

    def _note_columns_read(self, node: Node) -> None:
        """Records which of a node's columns its consumers read. Records nothing if they may read all."""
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
        # A dotted name may be a nested field of any prefix that ends at a dot.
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
        """Returns the node adapted to its new ``inputs``, which may now have cells (encoded nested or wide values)."""
        match node:
            case nodes.Table():
                return self._table(node, self._json_fields(node))
            case nodes.Cached():  # the plan does not know its columns, so no later step can be rewritten
                return _with_objects(
                    node, {column.name: column.type for column in node.stored.columns if is_cell(column.type)}
                )
            case nodes.RowBatches():
                return self._batch_function(node, _without_cells(inputs[0]))
            case _ if None in map(schema_of, inputs) or (isinstance(node, nodes.Union) and schema_of(node) is None):
                return node.with_inputs(tuple(map(_without_cells, inputs)))  # no later step could be rewritten
            case nodes.Where() | nodes.Select():
                return self._step(node, inputs[0])
            case nodes.Explode():
                return _explode(node, inputs[0])
            case nodes.GroupBy():
                return self._groups(node, inputs[0])
            case nodes.Order():
                return _with_encoded_keys(node, inputs, [list(dict(node.by))])
            case nodes.Best():
                return _with_encoded_keys(node, inputs, [[*node.by, *dict(node.order)]])
            case nodes.Join():
                return _with_encoded_keys(node, inputs, [node.left_on, node.right_on])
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
        """Whether it pays to encode the node's nested and wide output as cells."""
        return node in self._carried and node not in self._opaque

    # ---- sources

    def _json_fields(self, table: nodes.Table) -> list[Column]:
        """Returns the nested JSON fields that the steps after a scan use, if those steps end with a projection."""
        if not isinstance(table.form, JsonLines) or table.steps:
            return []
        used_names: list[str] = []
        readers = self._readers[table]
        while len(readers) == 1 and isinstance(readers[0], nodes.Where | nodes.Select):
            step = readers[0]
            used_names += [name for _, value in _expressions_of(step) for name in columns_in(value)]
            if isinstance(step, nodes.Select) and not step.keeps:
                are_rows_whole = isinstance(step, nodes.SelectWithFields | nodes.SelectWithKeys)
                return [] if are_rows_whole else _inner_columns(table, used_names)
            readers = self._readers[step]
        return []

    def _table(self, old: nodes.Table, fields: Sequence[Column]) -> Node:
        """Returns the scan changed to output nested and wide values in their native encoding (cells) where useful.

        The nested ``fields`` become top-level columns, so that native steps can read them.
        """
        inner = tuple([column for column in old.inner if column not in fields])
        table = replace(old, columns=(*old.columns, *fields), inner=inner) if fields else old
        if old in self._opaque or table.steps:
            return table
        if isinstance(table.form, Columnar):
            # Skip unused columns: deriving a nested cell type imports pyarrow, which takes longer than a small job.
            used_names = self._columns_read.get(old)
            columns = [
                replace(column, type=cell_type_of(column))
                if used_names is None or column.name in used_names
                else column
                for column in table.columns
            ]
        elif isinstance(table.form, JsonLines) and not table.form.nulls and old in self._carried:
            # Only Python can apply nulls= inside nested values, or find the type of a column that the sample lacked.
            columns = [
                replace(column, type=JSON_TEXT) if column.type == "json" and not column.unseen else column
                for column in table.columns
            ]
        else:
            return table
        return replace(table, columns=tuple(columns))

    def _batch_function(self, node: nodes.RowBatches, rows: Node) -> Node:
        """Returns a ``map_batches`` node over ``rows``, with its nested and wide output as cells if that pays."""
        code = node.code
        if not self._makes_cells(node):
            return node.with_inputs((rows,))
        input_schema = schema_of(node.input) or NO_COLUMNS
        kept_texts = () if code.as_stored else code.kept
        json_sources = {
            unchanged.name: unchanged.given.name for unchanged in kept_texts if unchanged.given.type == "json"
        }

        def kind_of(column: Column) -> str:
            if column.name not in json_sources:
                return cell_type_of(column)
            origins = (
                input_schema.field(json_sources[column.name]).lineage.origins
                if json_sources[column.name] in input_schema
                else []
            )
            forms = [getattr(origin.source, "form", None) for origin in origins]
            is_from_json = all(isinstance(form, JsonLines) and not form.nulls for form in forms)
            return JSON_TEXT if forms and is_from_json and column.type == "json" else column.type

        results = tuple([replace(column, type=kind_of(column)) for column in code.made])
        return replace(node, input=rows, code=code if results == code.made else code._replace(made=results))

    # ---- steps

    def _step(self, node: nodes.Where | nodes.Select, rows: Node) -> Node:
        """Returns a filter or projection rewritten for the cell (encoded nested or wide) columns of ``rows``."""
        expressions = _expressions_of(node)
        if self._null_flags.get(node.input):
            expressions = tuple(
                [(name, without_flags(value, self._null_flags[node.input])) for name, value in expressions]
            )
        used_names = [name for _, value in expressions for name in columns_in(value)]
        rows, fields = self._fields(node, rows, used_names)
        types = _types(rows)
        rewritten = [
            (name, on_cells(with_columns_replaced(value, fields), types, makes_cells=self._makes_cells(node)))
            for name, value in expressions
        ]
        if isinstance(node, nodes.Where):
            return replace(node, input=rows, condition=rewritten[0][1])
        return replace(node, input=rows, columns=tuple(rewritten))

    def _fields(self, node: nodes.Step, rows: Node, names: Iterable[str]) -> tuple[Node, dict[str, Expression]]:
        """Resolves the nested fields among ``names``: returns the new input and the expressions that extract them."""
        inner = _inner_columns(node.input, names)
        if not inner:
            return rows, {}
        table = self._table_below(node)
        types = _types(rows)
        if table is not None and isinstance(table.form, JsonLines):  # the JSON reader extracts the fields itself
            return rows, {}
        has_leaves = table is not None and node in self._projected
        fields = {
            column.name: field_of(column)
            for column in inner
            if is_nested(types[column.path[0]]) and not (has_leaves and column.type in PLAIN_TYPES)
        }
        return _with_json_objects(rows, inner), fields

    def _table_below(self, node: nodes.Step) -> nodes.Table | None:
        """Returns the table whose scan task also runs this node and all steps below it, or None."""
        rows = node.input
        while isinstance(rows, _ROW_STEPS) and len(self._readers[rows]) == 1:
            if isinstance(rows, nodes.Explode) and rows.inner:
                return None
            rows = rows.input
        return rows if isinstance(rows, nodes.Table) else None

    def _groups(self, node: nodes.GroupBy, rows: Node) -> Node:
        """Returns an aggregation over ``rows`` that works on cells (encoded nested or wide values) where it can.

        Otherwise the cells are decoded to Python objects first.
        """
        used_names = columns_used(node.by, node.aggregates)
        rows, fields = self._fields(node, rows, used_names)
        rows = _with_columns(rows, fields)
        types = _types(rows)
        has_objects = any(types[name] in WIDE_TYPES for name in used_names)  # then Python aggregates all columns
        if has_objects or not can_aggregate(node, types):
            rows = _with_objects(rows, {name: types[name] for name in used_names if is_cell(types[name])})
            types = _types(rows)
        groups = replace(node, input=rows, columns=())
        gathers_cells = any(
            aggregate.function == "collect" and is_cell(types[aggregate.column]) for aggregate in node.aggregates
        )
        if (gathers_cells or self._has_list_cells(node)) and all(is_native_type(types[name]) for name in used_names):
            aggregates = [
                replace(aggregate, as_cells=aggregate.definition.returns == "list") for aggregate in node.aggregates
            ]
            groups = replace(groups, aggregates=tuple(aggregates))
            # No projection may separate these from the aggregation.
            if not isinstance(rows, nodes.InWindows | nodes.InSessions):
                self._null_flags[node] = null_flags(node, self._readers[node], types)
        flags = self._null_flags.get(node, {})
        pickled = [name for name in used_names if name not in node.by and _needs_pickles(node, name)]
        if not flags and not any(is_cell(types[name]) for name in used_names):
            return key_first_and_last(groups, pickled)
        projection = aggregate_cells(groups, types, flags)
        return projection.with_inputs((key_first_and_last(projection.inputs[0], pickled),))

    def _has_list_cells(self, groups: nodes.GroupBy) -> bool:
        """Whether an aggregation should output its lists in their native binary encoding (cells).

        That is unnecessary for text output and for Python consumers, for which the aggregation writes lines itself.
        """
        if groups in self._opaque or not all([*groups.by, *[aggregate.name for aggregate in groups.aggregates]]):
            return False
        readers = self._readers[groups]
        return not any(isinstance(reader, nodes.Write) and reader.format not in COLUMNAR for reader in readers)


def cell_type_of(column: Column) -> str:
    """Returns the type that natively encodes a nested or wide Arrow column, or its current type if there is none."""
    if column.type in WIDE_TYPES:
        return wide_cell_type(column.type)
    # Unified columns are excluded: Python sees each file's own values, not the common type of all files.
    if column.type != "json" or not has_own_type(column) or column.is_unified:
        return column.type
    from mrcore.formats.arrow.arrow_cells import layout_of

    layout = layout_of(output_type(column))
    # Whether Python keeps nanoseconds depends on pandas, and a dict cannot hold two fields with the same name.
    if layout is None or any(node.unit == "ns" or len(set(node.names)) < len(node.names) for node in layout.nodes()):
        return column.type
    return column.type if layout.kind == "null" else nested_type(layout)


# ---- what nodes do with their rows


def _expressions_of(step: nodes.Where | nodes.Select) -> tuple[tuple[str, Expression], ...]:
    """Returns the ``(name, expression)`` pairs of a projection, or a filter's condition with an empty name."""
    return step.columns if isinstance(step, nodes.Select) else (("", step.condition),)


def _passes_rows(node: Node) -> bool:
    """Whether a node is a built-in function that passes the known columns through unchanged."""
    return isinstance(node, nodes.Apply) and isinstance(node.code, _PASSING_FUNCTIONS)


def _takes_values(node: Node) -> bool:
    """Whether a node shuffles, stores or writes whole values, and so benefits from their native encoding (cells)."""
    if isinstance(node, nodes.GroupBy):
        return any(aggregate.function in ("first", "last") for aggregate in node.aggregates)
    return isinstance(node, _CARRIERS)


def _needs_objects(node: Node) -> bool:
    """Whether cells (encoded nested or wide values) must be converted back to their original types before this node.

    A user function without a declared schema needs no conversion, because it receives cells as objects anyway.
    """
    if isinstance(node, nodes.Apply):
        return schema_of(node) is not None
    is_known = isinstance(node, _CARRIERS | nodes.GroupBy | nodes.Sample | nodes.Collect | nodes.Size | nodes.Verify)
    return not (is_known or isinstance(node, nodes.Ends)) or isinstance(node, nodes.Store)


def _has_objects(rows: Node) -> bool:
    """Whether any column is nested or wide."""
    return any(column.type not in PLAIN_TYPES for column in columns_of(rows) or ())


# ---- nodes


def _restated(node: Node, inputs: Sequence[Node]) -> Node:
    """Returns the node with new inputs, and with its recorded columns updated or reset to match their types."""
    if tuple(inputs) == node.inputs:
        return node
    node = node.with_inputs(tuple(inputs))
    if isinstance(node, nodes.Write):
        return replace(node, columns=_retyped(node.columns, node.input))
    if isinstance(node, nodes.Join):
        return replace(node, columns=None)
    if isinstance(node, nodes.Order | nodes.Best):
        return replace(node, names=(), columns=(), known=())
    if isinstance(node, _STORES | nodes.Collect) and node.columns:
        return replace(node, columns=_retyped(node.columns, node.input))
    return node


def _retyped(columns: Iterable[Column], rows: Node) -> tuple[Column, ...]:
    """Returns ``columns``, with the type from ``rows`` for those that hold cells (encoded nested or wide values)."""
    types = _types(rows)
    return tuple(
        [
            replace(column, type=types[column.name]) if is_cell(types.get(column.name, "")) else column
            for column in columns
        ]
    )


def _with_encoded_keys(node: Node, inputs: Sequence[Node], keys: Sequence[Sequence[str]]) -> Node:
    """Returns a sort, top-N or join rewritten for keys that may be cells (encoded nested or wide values).

    Args:
        keys: the names of the key columns in each input.
    """
    # Extract the keys that are nested fields into columns of their own.
    sides: list[Node] = []
    has_fields = False
    for source, rows, names in zip(node.inputs, inputs, keys, strict=True):
        inner = _inner_columns(source, names)
        fields = {column.name: field_of(column) for column in inner if is_nested(_types(rows)[column.path[0]])}
        if has_all_columns(node):
            rows = _with_columns(rows, fields)
            has_fields |= bool(fields)
        else:  # a projection could not remove extracted columns without also dropping unknown ones
            rows = _with_objects(
                rows, {field.path[0]: _types(rows)[field.path[0]] for field in inner if field.name in fields}
            )
        sides.append(_with_json_objects(rows, inner))
    # Wide keys are compared as bytes where that is exact. Other cell keys go back to Python objects.
    byte_keys: list[dict[str, str]] = [{} for _ in sides]
    object_keys: list[dict[str, str]] = [{} for _ in sides]
    for names in zip(*keys, strict=True):
        kinds = [_types(rows)[name] for rows, name in zip(sides, names, strict=True)]
        are_exact = not any(kind in ("float", *WIDE_TYPES) for kind in kinds)
        for side, (name, kind) in enumerate(zip(names, kinds, strict=True)):
            if are_exact and any(map(is_wide_cell, kinds)):
                byte_keys[side][name] = kind
            elif is_cell(kind):
                object_keys[side][name] = kind
    for side, rows in enumerate(sides):
        encoded = {name: to_bytes(name, kind) for name, kind in byte_keys[side].items()}
        sides[side] = _with_columns(_with_objects(rows, object_keys[side]), encoded)
    rows = _restated(node, sides)
    # Decode the keys, and drop the extracted fields.
    rows = _with_columns(rows, {name: from_bytes(name, kind) for name, kind in byte_keys[0].items()})
    if not has_fields:
        return rows
    return nodes.Select(rows, tuple([(column.name, Col(column.name)) for column in columns_of(node) or ()]))


def _windows(node: nodes.Over, inputs: Sequence[Node]) -> Node:
    """Returns a window step, or its join, rewritten for cells (encoded nested or wide values).

    The kernels can copy any cell, sum wide values, and compare wide values as bytes. Other uses get Python objects.
    """
    step = node.step
    names = [list(schema_of(rows) or ()) for rows in inputs]
    _, operands = with_encoded_operands(step, names, list(map(_cells, inputs)))
    used_names = [{operand.source for operand in side_operands} for side_operands in operands]
    wide = [{name for name, kind in _cells(rows).items() if is_wide_cell(kind)} for rows in inputs]
    if isinstance(step, SingleJoin):
        key_pairs = zip(step.partition_by, step.right_by, strict=True)
        if any((left in wide[0]) != (right in wide[1]) for left, right in key_pairs):
            wide = [set(), set()]  # Python encodes keys differently, and both sides must agree
    step, operands = with_encoded_operands(step, names, wide)
    sides = []
    decoded: dict[str, Expression] = {}
    for side, sources in enumerate(result_sources(step)):
        cells = _cells(inputs[side])
        objects = {name: kind for name, kind in cells.items() if name in used_names[side] and name not in wide[side]}
        encoded = {
            name: Col(source) if use == "wide" else to_bytes(source, cells[source])
            for name, source, use in operands[side]
        }
        sides.append(_with_columns(_with_objects(inputs[side], objects), encoded))
        extremes = {name: cells[source] for name, source, use in operands[side] if use == "ordered"}
        decoded |= {new: from_bytes(new, extremes[old]) for new, old in sources.items() if old in extremes}
    return _with_columns(nodes.Over(tuple(sides), step), decoded)


def _union(union: nodes.Union, branches: Sequence[Node]) -> Node:
    """Returns the union, with nested and wide columns decoded to Python objects if branches encode them differently."""
    kinds = {name: kind for branch in branches for name, kind in _cells(branch).items()}
    branches = [_with_null_cells(old, branch, kinds) for old, branch in zip(union.branches, branches, strict=True)]
    cells = list(map(_cells, branches))
    common = {name: kind for name, kind in cells[0].items() if all(other.get(name) == kind for other in cells)}
    return union.with_inputs(
        tuple(
            [
                _with_objects(branch, {name: kind for name, kind in branch_cells.items() if name not in common})
                for branch, branch_cells in zip(branches, cells, strict=True)
            ]
        )
    )


def _with_null_cells(old: Node, rows: Node, kinds: Mapping[str, str]) -> Node:
    """Returns a union branch whose all-null columns, as added by a diagonal ``concat``, have the types ``kinds``.

    ``rows`` is the rewritten branch, and ``old`` is the same branch before the rewrite.
    """
    nulls = [(name, Lit(None, kind)) for name, kind in kinds.items() if _is_null_literal(old, name)]
    return nodes.Select(rows, tuple(nulls), keeps=True) if nulls else rows


def _is_null_literal(rows: Node, name: str) -> bool:
    """Whether a column traces back, through filters and projections, to a null literal."""
    while isinstance(rows, nodes.Where | nodes.Select):
        value = dict(_expressions_of(rows)).get(name, Col(name))
        if not isinstance(value, Col):
            return isinstance(value, Lit) and value.value is None
        name = value.name
        rows = rows.input
    return False


def _explode(node: nodes.Explode, rows: Node) -> Node:
    """Returns an explode over ``rows``, with lists that the kernels cannot explode converted to Python objects."""
    types = _types(rows)
    elements = {column.name: _element_type(types[column.name], column.type) for column in node.step.columns}
    rows = _with_objects(rows, {name: types[name] for name, kind in elements.items() if not kind})
    columns = [replace(column, type=elements[column.name] or column.type) for column in node.step.columns]
    return replace(node, input=rows, step=replace(node.step, columns=tuple(columns)))


def _element_type(list_type: str, logical: str) -> str:
    """Returns the physical type of the elements when the kernels explode ``list_type``, or "" if they cannot.

    ``logical`` is the element type that the plan expects.
    """
    if not is_nested(list_type):
        return list_type if logical == "json" else logical
    layout = layout_in(list_type)
    if layout.kind != "list":
        return ""
    if logical == "json":
        return nested_type(layout.children[0])
    return logical if logical == layout.children[0].plain_type else ""


def _passing_function(node: nodes.Apply, rows: Node) -> Node:
    """Returns a built-in pass-through function, with its declared columns updated to the cell types of ``rows``."""
    code = node.code
    assert isinstance(code, _PASSING_FUNCTIONS)
    columns = _retyped(code.columns, rows)
    if columns == code.columns:
        return node.with_inputs((rows,))
    if isinstance(code, MatchedKeys):
        return replace(node, input=rows, code=MatchedKeys(columns, code.inner, code.ignored, code.refused))
    if not isinstance(code, WithoutColumns):
        return replace(node, input=rows, code=type(code)(columns))
    types = _types(rows)
    if has_all_columns(rows) and all(is_nested(types.get(field.path[0], "")) for field in code.inner):
        return nodes.SelectWithFields(rows, tuple([(column.name, Col(column.name)) for column in columns]))
    return replace(node, input=rows, code=WithoutColumns(columns, code.inner, code.dropped))


def _as_stored(rows: Node, stored: Sequence[Column]) -> Node:
    """Returns the plan retyped to match a filled cache, whose files, written by an earlier job, will replace it."""
    types = _types(rows)
    if not stored:
        return _without_cells(rows)
    differing = [column for column in stored if column.type != types[column.name]]
    return _with_columns(
        rows, {column.name: Call(ON_CELLS, (Col(column.name), Lit(column.type))) for column in differing}
    )


# ---- columns


def _types(rows: Node) -> Mapping[str, str]:
    return TypesOf(schema_of(rows) or NO_COLUMNS)


def _cells(rows: Node) -> dict[str, str]:
    """Returns the types, by name, of the columns that hold cells (encoded nested or wide values)."""
    return {column.name: column.type for column in columns_of(rows) or () if is_cell(column.type)}


def _needs_pickles(groups: nodes.GroupBy, name: str) -> bool:
    """Whether an aggregated column of objects must be pickled, because JSON keys cannot represent its values.

    This applies to objects from Parquet or Arrow, and to objects that are collected into lists.
    """
    field = (schema_of(groups.input) or NO_COLUMNS).field(name)
    is_collected = any(aggregate.function == "collect" and aggregate.column == name for aggregate in groups.aggregates)
    is_object = field.column.type == "json" and field.logical.unit != TIMEDELTA
    return is_object and (is_collected or any(origin.column.arrow for origin in field.lineage.origins))


def _inner_columns(rows: Node, names: Iterable[str]) -> list[Column]:
    """Returns the nested fields of ``rows`` that are among ``names``."""
    dotted = {name for name in names if "." in name}
    inner = (schema_of(rows) or NO_COLUMNS).inner if dotted else ()
    return [column for column in inner if column.name in dotted]


def _with_columns(rows: Node, columns: Mapping[str, Expression]) -> Node:
    """Returns a plan that adds or replaces ``columns``, with their expressions rewritten for cells."""
    if not columns:
        return rows
    types = _types(rows)
    rewritten = [(name, _on_cells_unless_typed(value, types)) for name, value in columns.items()]
    return nodes.Select(rows, tuple(rewritten), keeps=True)


def _on_cells_unless_typed(value: Expression, types: Mapping[str, str]) -> Expression:
    """Returns the expression rewritten for cells (encoded nested or wide values), unless it is a ``cells.*`` call."""
    is_typed = isinstance(value, Call) and value.operation.startswith("cells.")
    return value if is_typed else on_cells(value, types, makes_cells=False)


def _with_objects(rows: Node, cells: Mapping[str, str]) -> Node:
    """Returns a plan that converts the columns in ``cells`` (name to cell type) back to Python objects."""
    return _with_columns(rows, {name: as_objects(name, kind) for name, kind in cells.items()})


def _without_cells(rows: Node) -> Node:
    """Returns a plan that decodes all cells (encoded nested or wide values) to Python objects."""
    return _with_objects(rows, _cells(rows))


def _with_json_objects(rows: Node, inner: Collection[Column]) -> Node:
    """Returns a plan that converts the JSON columns containing the fields ``inner`` to Python objects.

    Python must extract these fields, because their values may not have the types inferred from the sample.
    """
    types = _types(rows)
    return _with_objects(rows, {field.path[0]: JSON_TEXT for field in inner if types[field.path[0]] == JSON_TEXT})

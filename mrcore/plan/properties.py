"""Derives the properties of a plan node: element type, schema, partitioning, and whether it runs natively.

Properties are computed on demand. Those that depend on a whole chain of nodes are cached in the nodes.
"""

from __future__ import annotations

import codecs

from mrcore.engine.expr import expressions
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.discovery.paths import Operands, options_of
from mrcore.formats.registry import FORMATS
from mrcore.formats.row_form import WIDE_TYPES, Column, JsonLines, is_native_type
from mrcore.plan import nodes
from mrcore.plan.nodes import Node

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.plan.schemas import Schema

_PASS_THROUGH = (  # nodes that do not modify elements
    nodes.Verify,
    nodes.Checkpoint,
    nodes.Cache,
    nodes.Collect,
    nodes.Where,
    nodes.Order,
    nodes.Best,
    nodes.Limit,
    nodes.Sample,
    nodes.EventTime,
    nodes.Changes,
    nodes.LateForDays,
    nodes.Curate,
    nodes.Slice,
    nodes.SortBy,
)
_KEEPS_TYPE = nodes.Distinct | nodes.SortLines
_TIMED = nodes.Clocked | nodes.InWindows | nodes.InSessions
_ROW_TRANSFORMS = (  # nodes that read rows and output rows
    nodes.RowIndex
    | nodes.Select
    | nodes.Explode
    | nodes.GroupBy
    | nodes.Join
    | nodes.Union
    | _TIMED
    | nodes.LateForSessions
    | nodes.Over
    | nodes.Keyed
)
NATIVE_ENCODINGS = ("utf-8", "ascii")  # such text can be sorted and written as bytes, without decoding


def producer_of(node: Node) -> Node:
    """Returns the node that produced the elements, skipping filters, checkpoints and other pass-through nodes."""
    return _producer_below(node) if _is_pass_through(node) else node


def _is_pass_through(node: Node) -> bool:
    """Whether a node outputs its input elements unmodified, though it may drop or reorder them."""
    return isinstance(node, _PASS_THROUGH) or (isinstance(node, nodes.Apply) and node.kind == "filter")


@nodes.cached_in_nodes(lambda node: [source for source in node.inputs if _is_pass_through(source)])
def _producer_below(node: Node) -> Node:
    """Returns the nearest upstream node that creates elements, given a pass-through node such as a filter."""
    return producer_of(node.inputs[0])


def element_type(node: Node) -> str | None:
    """Returns ``bytes``, ``str`` or ``pairs``, or None where only the user's functions determine the type."""
    producer = producer_of(node)
    while isinstance(producer, _KEEPS_TYPE) or (isinstance(producer, nodes.Tokens) and not producer.document):
        producer = producer_of(producer.input)
    if isinstance(producer, nodes.Cached):
        return producer.type
    if isinstance(producer, nodes.Scan):
        return "bytes" if producer.encoding is None else "str"
    code = producer.code if isinstance(producer, nodes.Apply) else None
    if type(code).__module__.startswith("mrcore.engine.functions.") and (
        declared_type := getattr(code, "element_type", "")
    ):
        return declared_type
    is_key_by = isinstance(producer, nodes.Apply) and producer.kind == "key_by"
    if is_key_by or isinstance(
        producer, nodes.Tokens | nodes.Repartition | nodes.Sort | nodes.CoGroup | nodes.Enumerate
    ):
        return "pairs"
    return "pairs" if isinstance(producer, nodes.Group) and producer.reduce is None else None


def is_materialized_text(plan: Node) -> bool:
    """Whether the plan is a checkpointed or cached text scan, whose file boundaries are no longer known."""
    source = plan
    while isinstance(source, nodes.Checkpoint | nodes.Cache):
        source = source.input
    return source is not plan and isinstance(source, nodes.Scan)


def has_numbers(node: Node) -> bool:
    """Whether the elements are pairs of a key and its count or other aggregate result."""
    producer = producer_of(node)
    while isinstance(producer, nodes.Repartition):
        producer = producer_of(producer.input)
    if isinstance(producer, nodes.Group):
        return (
            producer.reduce is None
            and not isinstance(producer.aggregate, nodes.Postings)
            and producer.aggregate is not None
        )
    return isinstance(producer, nodes.Sort) or (isinstance(producer, nodes.Cached) and producer.has_numbers)


def has_groups(node: Node) -> bool:
    """Whether the elements are the pairs of ``group_by_key()``, whose values are iterators that cannot be stored."""
    while isinstance(node, nodes.Verify) or (isinstance(node, nodes.Apply) and node.kind == "filter"):
        node = node.input
    return isinstance(node, nodes.Group) and node.aggregate is node.reduce is None


def columns_of(node: Node) -> tuple[Column, ...] | None:
    """Returns a node's columns, or None if its elements are not rows or a user function determines the columns."""
    schema = schema_of(node)
    return None if schema is None else schema.columns


def fields_of(node: Node) -> tuple[Column, ...] | None:
    """Returns a node's columns and nested fields, all of which can be grouping keys, or None if they are unknown."""
    schema = schema_of(node)
    return None if schema is None else schema.columns + schema.inner


def _schema_inputs(node: Node) -> Sequence[Node]:
    """Returns the inputs whose schemas are needed to derive the node's schema."""
    makes_rows = isinstance(node, nodes.Apply) and hasattr(node.code, "columns")  # as a RowMaker does
    outputs_rows = makes_rows or isinstance(node, _ROW_TRANSFORMS | nodes.RowBatches | nodes.Mixture)
    return node.inputs if outputs_rows or _is_pass_through(node) else ()


@nodes.cached_in_nodes(_schema_inputs)
def schema_of(node: Node) -> Schema | None:
    """Returns a node's columns and nested fields with their logical types and lineage, or None if they are unknown.

    The cost does not grow with the number of columns that a step passes through.
    """
    if _is_pass_through(node) and not (isinstance(node, nodes.Curate) and node.step.new_columns):
        return schema_of(node.inputs[0])
    inputs = _schema_inputs(node)
    if not inputs and not isinstance(node, nodes.Table):
        return None
    from mrcore.plan.schema_inference import infer_schema  # imported lazily, because text jobs do not need it

    return infer_schema(node, [schema_of(rows) for rows in inputs])


def may_have_rows(node: Node) -> bool:
    """Whether the plan may show that some elements are rows, even if these have no common schema."""
    producer = producer_of(node)
    is_implied = isinstance(producer, nodes.Apply) and hasattr(producer.code, "is_implied")
    return schema_of(node) is not None or isinstance(producer, nodes.Union) or is_implied


@nodes.cached_in_nodes()
def has_all_columns(node: Node) -> bool:
    """Whether the schema lists every column of the rows. JSON may have more keys after the sampled first MiB."""
    if isinstance(node, nodes.Table):
        return not isinstance(node.form, JsonLines) or bool(node.steps)
    if isinstance(node, nodes.SelectWithKeys):
        return False
    if isinstance(node, nodes.GroupBy | nodes.Keyed) or (isinstance(node, nodes.Select) and not node.keeps):
        return True
    if isinstance(node, nodes.Apply) and getattr(node.code, "is_implied", False):  # see mrcore.plan.text_rows
        return can_materialize(columns_of(node) or ())
    return (_is_pass_through(node) or isinstance(node, _ROW_TRANSFORMS)) and all(map(has_all_columns, node.inputs))


def reads_json(plan: Node) -> bool:
    """Whether any input of a plan is a table of JSON."""
    return any(isinstance(node, nodes.Table) and isinstance(node.form, JsonLines) for node in nodes.walk(plan))


def partitioned_by(node: Node) -> str | None:
    """Returns what a node's output is hash-partitioned by: ``key``, ``element``, or None if that is unknown.

    Unless the result is None, each key or element also occurs only once.
    """
    while isinstance(node, _PASS_THROUGH):
        if isinstance(node, nodes.Order | nodes.Best | nodes.Limit | nodes.SortBy):
            return None
        node = node.input
    producer = node
    while _is_pass_through(producer) and not isinstance(producer, nodes.SortBy):
        producer = producer.inputs[0]
    if isinstance(producer, nodes.Distinct):
        return "element"
    by_hash = isinstance(producer, nodes.Group) and producer.partitioner is None
    return "key" if by_hash and isinstance(producer, nodes.Group) and producer.reduce is None else None


def is_native(node: Node) -> bool:
    """Whether native code runs this node or sink. Inspects only a few nodes, however long the plan is."""
    if isinstance(node, nodes.Table):
        return True
    if isinstance(node, nodes.Scan):
        return node.encoding is None or codecs.lookup(node.encoding).name in NATIVE_ENCODINGS
    source = node.inputs[0] if node.inputs else node
    if isinstance(node, nodes.GroupBy) and not isinstance(source, nodes.Table):
        return can_group_materialized_rows(node)
    if isinstance(node, nodes.GroupBy) and (
        wide_names := {column.name for column in node.columns if column.type in WIDE_TYPES}
    ):
        return wide_names.isdisjoint(columns_used(node.by, node.aggregates))
    if isinstance(node, nodes.SortLines) and isinstance(source, nodes.Scan) and options_of(source.paths).decoding:
        # The native sort reads raw bytes, so it applies only to the CLI command, which transcodes whole files first.
        return isinstance(source.paths, Operands)
    if isinstance(node, nodes.Write) and isinstance(source, nodes.Distinct):
        return _writes_distinct_keys(node, source)
    if not isinstance(source, _NATIVE_INPUTS.get(type(node), ())):
        return False
    if isinstance(node, nodes.Group) and not isinstance(node.aggregate, nodes.Counting | nodes.Postings):
        return False
    if (isinstance(node, nodes.Sort) and not has_numbers(source)) or (
        isinstance(node, nodes.Write) and node.format not in _NATIVE_OUTPUT_FORMATS.get(type(source), ("tsv",))
    ):
        return False
    return is_native(source)


def _writes_distinct_keys(write: nodes.Write, distinct: nodes.Distinct) -> bool:
    """Whether the reduce tasks of ``distinct()`` write the output themselves.

    Writing part files needs another stage, whose tasks determine the number of files. Text that must be decoded to str
    needs another stage too.
    """
    if write.format != "text" or not write.single or isinstance(write, nodes.Store) or not write.is_bounded:
        return False
    scan = distinct.input.input if isinstance(distinct.input, nodes.Tokens) else distinct.input
    if not isinstance(scan, nodes.Scan) or distinct.approx:
        return False
    return scan.encoding is None and is_native(distinct)


def can_group_materialized_rows(node: nodes.GroupBy) -> bool:
    """Whether native code can aggregate the output of user functions: the columns used are known and storable."""
    used_names = columns_used(node.by, node.aggregates)
    used_columns = [column for column in node.columns if column.name in used_names]
    return bool(node.columns) and len(used_columns) == len(used_names) and can_materialize(used_columns)


def below_native_steps(node: Node) -> Node | None:
    """Returns the input of a chain of projections, filters and explodes, or None if any of them is not native."""
    while isinstance(node, nodes.Select | nodes.Where | nodes.Explode):
        step_expressions = [node.condition] if isinstance(node, nodes.Where) else []
        step_expressions += [value for _, value in node.columns] if isinstance(node, nodes.Select) else []
        if not all(map(expressions.is_native, step_expressions)):
            return None
        node = node.input
    return node


def can_materialize(columns: Iterable[Column]) -> bool:
    """Whether a stage can write rows of these columns to column files, which native code of later stages reads."""
    return all(column.name and is_native_type(column.type) and not column.unseen for column in columns)


ROW_FORMATS = (*FORMATS, "tabs")
_NATIVE_OUTPUT_FORMATS: dict[type[Node], tuple[str, ...]] = {nodes.GroupBy: ROW_FORMATS, nodes.SortLines: ("text",)}
_NATIVE_INPUTS: dict[type[Node], tuple[type[Node], ...]] = {  # the input nodes that each native node accepts
    nodes.Tokens: (nodes.Scan,),
    nodes.Group: (nodes.Scan, nodes.Tokens),
    nodes.GroupBy: (nodes.Table,),
    nodes.Distinct: (nodes.Scan, nodes.Tokens),
    nodes.Sort: (nodes.Group,),
    nodes.SortLines: (nodes.Scan,),
    nodes.Write: (nodes.Group, nodes.GroupBy, nodes.Sort, nodes.SortLines),
    nodes.WriteFiles: (nodes.Group, nodes.GroupBy, nodes.Sort, nodes.SortLines),
    nodes.Collect: (nodes.Group, nodes.GroupBy, nodes.Sort, nodes.SortLines, nodes.Distinct),
    nodes.Size: (nodes.Scan, nodes.Tokens, nodes.Group, nodes.Distinct),
    nodes.Verify: (nodes.Write, nodes.Collect, nodes.Size),
}


def part_types(node: Node) -> tuple[str | None, ...] | None:
    """Returns the column types of an element's parts: one type for text, and two for a pair.

    A type, or the whole result, is None if a user function determines it.
    """
    kind = element_type(node)
    producer = producer_of(node)
    if kind != "pairs":
        return None if kind is None else ("string",)
    while isinstance(producer, nodes.Sort | nodes.Repartition):
        producer = producer_of(producer.input)
    if not isinstance(producer, nodes.Group):
        return None, None
    if isinstance(producer.aggregate, nodes.Counting):
        return "string" if element_type(producer.input) in ("bytes", "str") else None, "int"
    return None, {"Count": "int", "Mean": "float"}.get(type(producer.aggregate).__name__)

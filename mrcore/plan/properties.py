"""What follows from a node: the type, order and partitions of its elements, and whether native code makes them.

These functions compute it when they are called. What depends on a whole chain is cached in the nodes.
"""

from __future__ import annotations

import codecs

from mrcore.engine.expr import expressions
from mrcore.engine.operators.row_spec import columns_used
from mrcore.formats.discovery.paths import Operands
from mrcore.formats.registry import FORMATS
from mrcore.formats.row_form import WIDE_TYPES, Column, JsonLines, is_native_type
from mrcore.plan import nodes
from mrcore.plan.nodes import Node

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.plan.schemas import Schema

_SAME = (  # nodes that leave elements as they are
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
_OF_ROWS = (  # rows from rows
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
NATIVE_ENCODINGS = ("utf-8", "ascii")  # sorting and writing the bytes of such text gives the same as decoding it


def maker_of(node: Node) -> Node:
    """Returns the node that made the elements, below filters, checkpoints and others that do not change them."""
    return _maker_below(node) if _leaves_alone(node) else node


def _leaves_alone(node: Node) -> bool:
    return isinstance(node, _SAME) or (isinstance(node, nodes.Apply) and node.kind == "filter")


@nodes.cached_in_nodes(lambda node: [one for one in node.inputs if _leaves_alone(one)])
def _maker_below(node: Node) -> Node:
    return maker_of(node.inputs[0])


def element_type(node: Node) -> str | None:
    """Returns ``bytes``, ``str`` or ``pairs``, or None where only the user's functions determine the type."""
    maker = maker_of(node)
    while isinstance(maker, _KEEPS_TYPE) or (isinstance(maker, nodes.Tokens) and not maker.document):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Cached):
        return maker.type
    if isinstance(maker, nodes.Scan):
        return "bytes" if maker.encoding is None else "str"
    code = maker.code if isinstance(maker, nodes.Apply) else None
    if type(code).__module__.startswith("mrcore.engine.functions.") and (stated := getattr(code, "element_type", "")):
        return stated
    is_key_by = isinstance(maker, nodes.Apply) and maker.kind == "key_by"
    if is_key_by or isinstance(maker, nodes.Tokens | nodes.Repartition | nodes.Sort | nodes.CoGroup | nodes.Enumerate):
        return "pairs"
    return "pairs" if isinstance(maker, nodes.Group) and maker.reduce is None else None


def was_text(plan: Node) -> bool:
    """Whether the elements are lines of text that was kept, so that nothing is known any more of the files' ends."""
    kept = plan
    while isinstance(kept, nodes.Checkpoint | nodes.Cache):
        kept = kept.input
    return kept is not plan and isinstance(kept, nodes.Scan)


def has_numbers(node: Node) -> bool:
    """Whether the elements are pairs of a key and its number, or of a key and what an aggregate made of its values."""
    maker = maker_of(node)
    while isinstance(maker, nodes.Repartition):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Group):
        return maker.reduce is None and not isinstance(maker.aggregate, nodes.Postings) and maker.aggregate is not None
    return isinstance(maker, nodes.Sort) or (isinstance(maker, nodes.Cached) and maker.has_numbers)


def has_groups(node: Node) -> bool:
    """Whether the elements are the pairs of ``group_by_key()``, whose values are iterators that cannot be kept."""
    while isinstance(node, nodes.Verify) or (isinstance(node, nodes.Apply) and node.kind == "filter"):
        node = node.input
    return isinstance(node, nodes.Group) and node.aggregate is node.reduce is None


def columns_of(node: Node) -> tuple[Column, ...] | None:
    """Returns the columns of rows; None if the elements are no rows, or only the user's functions know them."""
    known = schema_of(node)
    return None if known is None else known.columns


def fields_of(node: Node) -> tuple[Column, ...] | None:
    """Returns the columns by which rows can be grouped: those of the rows, and those inside their values."""
    known = schema_of(node)
    return None if known is None else known.columns + known.inner


def _rows_read(node: Node) -> Sequence[Node]:
    """Returns the inputs from whose schemas that of a node follows."""
    makes_rows = isinstance(node, nodes.Apply) and hasattr(node.code, "columns")  # as a RowMaker does
    is_of_rows = makes_rows or isinstance(node, _OF_ROWS | nodes.RowBatches | nodes.Mixture)
    return node.inputs if is_of_rows or _leaves_alone(node) else ()


@nodes.cached_in_nodes(_rows_read)
def schema_of(node: Node) -> Schema | None:
    """Returns the same as :func:`fields_of` by name, with logical types and lineage.

    Its cost does not grow with the columns that a step keeps.
    """
    if _leaves_alone(node) and not (isinstance(node, nodes.Curate) and node.step.new_columns):
        return schema_of(node.inputs[0])
    inputs = _rows_read(node)
    if not inputs and not isinstance(node, nodes.Table):
        return None
    from mrcore.plan.schema_inference import infer_schema  # which jobs on text do not load

    return infer_schema(node, [schema_of(rows) for rows in inputs])


@nodes.cached_in_nodes()
def has_all_columns(node: Node) -> bool:
    """Whether the known columns of rows are all that they have. JSON may have more keys behind the first MiB."""
    if isinstance(node, nodes.Table):
        return not isinstance(node.form, JsonLines) or bool(node.steps)
    if isinstance(node, nodes.GroupBy | nodes.Keyed) or (isinstance(node, nodes.Select) and not node.keeps):
        return True
    if isinstance(node, nodes.Apply) and getattr(node.code, "is_implied", False):  # see mrcore.plan.text_rows
        return can_materialize(columns_of(node) or ())
    return (_leaves_alone(node) or isinstance(node, _OF_ROWS)) and all(map(has_all_columns, node.inputs))


def partitioned_by(node: Node) -> str | None:
    """Returns ``key`` or ``element`` if a hash put equal ones into one partition, where they occur once; else None."""
    while isinstance(node, _SAME):
        if isinstance(node, nodes.Order | nodes.Best | nodes.Limit | nodes.SortBy):
            return None
        node = node.input
    maker = node
    while _leaves_alone(maker) and not isinstance(maker, nodes.SortBy):
        maker = maker.inputs[0]
    if isinstance(maker, nodes.Distinct):
        return "element"
    by_hash = isinstance(maker, nodes.Group) and maker.partitioner is None
    return "key" if by_hash and isinstance(maker, nodes.Group) and maker.reduce is None else None


def is_native(node: Node) -> bool:
    """Whether native code makes these elements, or runs this end. Looks at a few nodes, however long the plan is."""
    if isinstance(node, nodes.Table):
        return True
    if isinstance(node, nodes.Scan):
        return node.encoding is None or codecs.lookup(node.encoding).name in NATIVE_ENCODINGS
    below = node.inputs[0] if node.inputs else node
    if isinstance(node, nodes.GroupBy) and not isinstance(below, nodes.Table):
        return groups_left_rows(node)
    if isinstance(node, nodes.GroupBy) and (wide := {one.name for one in node.columns if one.type in WIDE_TYPES}):
        return wide.isdisjoint(columns_used(node.by, node.aggregates))
    if isinstance(node, nodes.SortLines) and getattr(getattr(below, "paths", ()), "decoding", None):
        # The native sort takes the bytes of files as they are, except that the command converts whole files first.
        return isinstance(below, nodes.Scan) and isinstance(below.paths, Operands)
    if isinstance(node, nodes.Write) and isinstance(below, nodes.Distinct):
        return _writes_distinct_keys(node, below)
    if not isinstance(below, _TAKES.get(type(node), ())):
        return False
    if isinstance(node, nodes.Group) and not isinstance(node.aggregate, nodes.Counting | nodes.Postings):
        return False
    if (isinstance(node, nodes.Sort) and not has_numbers(below)) or (
        isinstance(node, nodes.Write) and node.format not in _WRITES.get(type(below), ("tsv",))
    ):
        return False
    return is_native(below)


def _writes_distinct_keys(write: nodes.Write, distinct: nodes.Distinct) -> bool:
    """Whether the reduce tasks of ``distinct()`` write the output themselves.

    Part files need a further stage, whose tasks decide their number. So do str from files, which it has to decode.
    """
    if write.format != "text" or not write.single or isinstance(write, nodes.Store) or not write.is_bounded:
        return False
    scan = distinct.input.input if isinstance(distinct.input, nodes.Tokens) else distinct.input
    if not isinstance(scan, nodes.Scan) or distinct.approx:
        return False
    return scan.encoding is None and is_native(distinct)


def groups_left_rows(node: nodes.GroupBy) -> bool:
    """Whether native code groups rows that functions make: their columns are known, and CSV has their types."""
    used = columns_used(node.by, node.aggregates)
    found = [column for column in node.columns if column.name in used]
    return bool(node.columns) and len(found) == len(used) and can_materialize(found)


def before_steps(node: Node) -> Node | None:
    """Returns what a chain of steps on rows begins with, if native code takes all of them; else None."""
    while isinstance(node, nodes.Select | nodes.Where | nodes.Explode):
        computed = [node.condition] if isinstance(node, nodes.Where) else []
        computed += [one for _, one in node.columns] if isinstance(node, nodes.Select) else []
        if not all(map(expressions.is_native, computed)):
            return None
        node = node.input
    return node


def can_materialize(columns: Iterable[Column]) -> bool:
    """Whether a stage can write rows of these columns to column files, which native code of later stages reads."""
    return all(column.name and is_native_type(column.type) and not column.unseen for column in columns)


ROW_FORMATS = (*FORMATS, "tabs")
_WRITES: dict[type[Node], tuple[str, ...]] = {nodes.GroupBy: ROW_FORMATS, nodes.SortLines: ("text",)}
_TAKES: dict[type[Node], tuple[type[Node], ...]] = {  # for each node that native code runs, the inputs that it takes
    nodes.Tokens: (nodes.Scan,),
    nodes.Group: (nodes.Scan, nodes.Tokens),
    nodes.GroupBy: (nodes.Table,),
    nodes.Distinct: (nodes.Scan, nodes.Tokens),
    nodes.Sort: (nodes.Group,),
    nodes.SortLines: (nodes.Scan,),
    nodes.Write: (nodes.Group, nodes.GroupBy, nodes.Sort, nodes.SortLines),
    nodes.Collect: (nodes.Group, nodes.GroupBy, nodes.Sort, nodes.SortLines, nodes.Distinct),
    nodes.Size: (nodes.Scan, nodes.Tokens, nodes.Group, nodes.Distinct),
    nodes.Verify: (nodes.Write, nodes.Collect, nodes.Size),
}


def part_types(node: Node) -> tuple[str | None, ...] | None:
    """Returns the types of an element's parts, as columns have them.

    A type is None, and so are all together, where only the user's functions know them.
    """
    kind = element_type(node)
    maker = maker_of(node)
    if kind != "pairs":
        return None if kind is None else ("string",)
    while isinstance(maker, nodes.Sort | nodes.Repartition):
        maker = maker_of(maker.input)
    if not isinstance(maker, nodes.Group):
        return None, None
    if isinstance(maker.aggregate, nodes.Counting):
        return "string" if element_type(maker.input) in ("bytes", "str") else None, "int"
    return None, {"Count": "int", "Mean": "float"}.get(type(maker.aggregate).__name__)

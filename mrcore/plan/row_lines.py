"""Turns rows back into text, for ``write_text()`` and ``pipe_through()``, where a row method has made them of text.

Row methods convert lines, words and the values of ``field()`` to rows (:mod:`mrcore.plan.text_rows`). Such rows are
*rows of text* as long as they have one column, which holds that text or text computed from it. Only the plan decides
this, never the name of a column or the data.
"""

from __future__ import annotations

import msgspec

from mrcore.base.notes import note
from mrcore.engine.expr.expressions import Call, Col, Lit, columns_in
from mrcore.engine.functions.implied_rows import WORD, TextOfRow, TextRow
from mrcore.errors import UsageError, shown
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import columns_of, element_type, producer_of, schema_of
from mrcore.plan.word_rows import documents_of

_TEXT_TYPES = ("string", "binary")
# These nodes only move or compare values, and bytes compare as the strings do that they encode in UTF-8.
_TAKE_ANY_BYTES = nodes.Limit | nodes.Slice | nodes.Order | nodes.Best | nodes.RowIndex | nodes.Checkpoint | nodes.Union


def as_text(plan: Node) -> Node:
    """Returns a plan with text in place of each row of text. Other elements are unchanged."""
    branches = _branches_of(plan)
    column_names = [name for name in map(_text_column_of, branches) if name is not None]
    if not column_names:
        return plan
    return nodes.Apply(plan, "map", TextOfRow(tuple(dict.fromkeys(column_names)), any(map(_was_bytes, branches))))


def for_write_text(plan: Node, table_path: bytes) -> tuple[Node, tuple[Column, ...]]:
    """Returns the input and the columns of the sink of ``write_text()``, with a note if it gets other rows than text.

    The sink has a column if it can take the text from rows itself, which the kernels do for whole batches.

    Args:
        table_path: the output's path if its name states a format of tables, which such rows are not in; else empty.
    """
    if any(_are_rows(branch) and _text_column_of(branch) is None for branch in _branches_of(plan)):
        problem = "write_text() writes each row as the repr of a Python dict"
        remedy = (
            "to write the values of one column, call field('name') first; for whole rows, use write_jsonl() or "
            "write_csv()"
        )
        if table_path:
            raise UsageError(f"{problem}, which is not the format in the name {shown(table_path)}: {remedy}")
        note(f"{problem}: {remedy}")
        return plan, ()
    columns = columns_of(plan)
    if columns is None or columns[0].type not in _TEXT_TYPES or not plan.is_bounded:
        return as_text(plan), ()
    rows = _without_decoding(plan)
    (column,) = columns_of(rows) or ()
    is_present = Call("not", (Call("is_null", (Col(column.name),)),))
    empty = Call("to_binary", (Lit(""),)) if column.type == "binary" else Lit("")
    text = Call("choose", (is_present, Col(column.name), empty))
    if column.type == "string" and _was_bytes(plan):
        text = Call("to_binary", (text,))
    lines = nodes.InnerSelect(rows, ((column.name, text),))
    return lines, tuple([Column(line.name, line.type) for line in columns_of(lines) or ()])


def _branches_of(plan: Node) -> list[Node]:
    """Returns the datasets of a union without a common schema, such as one of rows and lines; otherwise the plan."""
    branches = dict[Node, None]()
    seen = set[Node]()
    stack = [plan]
    while stack:
        node = stack.pop()
        if columns_of(node) is not None or not isinstance(union := producer_of(node), nodes.Union):
            branches[node] = None
        elif union not in seen:
            seen.add(union)
            stack += union.branches
    return list(branches)


def _are_rows(plan: Node) -> bool:
    """Whether the elements are known to be rows."""
    return columns_of(plan) is not None or _conversion_of(producer_of(plan)) is not None


def _conversion_of(node: Node) -> TextRow | None:
    """Returns the function of a node that converts text or pairs to rows, or None for other nodes."""
    return node.code if isinstance(node, nodes.Apply) and isinstance(node.code, TextRow) else None


def _text_column_of(plan: Node) -> str | None:
    """Returns the name of the only column if the elements are rows of text, and None otherwise."""
    columns = columns_of(plan)
    if columns is None:  # the values of field() have no schema if a function has made their rows
        conversion = _conversion_of(producer_of(plan))
        return conversion.parts[0].name if conversion is not None and len(conversion.parts) == 1 else None
    if len(columns) > 1 or not _derived_names(plan):
        return None
    # A column of another type, such as the length of each line, counts only if the values of field() have that type.
    value_types = [column.type for node in nodes.walk(plan) if _makes_values(node) for column in columns_of(node) or ()]
    return columns[0].name if columns[0].type in (*_TEXT_TYPES, *value_types) else None


def _makes_values(node: Node) -> bool:
    """Whether a node converts lines, words or the values of ``field()`` to rows."""
    conversion = _conversion_of(node)
    return isinstance(node, nodes.SelectValues) or (conversion is not None and len(conversion.parts) == 1)


@nodes.cached_in_nodes()
def _derived_names(node: Node) -> frozenset[str]:
    """Returns the columns that hold lines, words, values of ``field()`` or their counts, or are computed from those."""
    if documents_of(node) is not None:
        return frozenset([WORD.name])
    inputs = node.inputs[:1] if isinstance(node, nodes.Join) and node.how in ("semi", "anti") else node.inputs
    derived = frozenset[str]().union(*map(_derived_names, inputs))
    is_conversion = isinstance(node, nodes.SelectValues) or _conversion_of(node) is not None
    if not derived and not is_conversion:
        return derived
    names = frozenset(schema_of(node) or ())
    if is_conversion:
        return names
    others = {name for source in inputs for name in schema_of(source) or () if name not in _derived_names(source)}
    if isinstance(node, nodes.Join):  # the sides share the keys, and other columns of the right side get a suffix
        others -= _derived_names(node.left)
    if isinstance(node, nodes.Select):
        others -= dict(node.columns).keys()
        others |= {name for name, expression in node.columns if derived.isdisjoint(columns_in(expression))}
    return names - others


def _was_bytes(plan: Node) -> bool:
    """Whether the elements are bytes, or rows of lines or words that were bytes."""
    if _text_column_of(plan) is None:
        return element_type(plan) == "bytes"
    return any(_decodes(node) for node in nodes.walk(plan))


def _decodes(node: Node) -> bool:
    """Whether a node converts lines or words from bytes to rows of strings."""
    return _conversion_of(node) is not None and element_type(node.inputs[0]) == "bytes"


def _without_decoding(rows: Node) -> Node:
    """Returns rows of text whose column is binary, so that it takes any bytes, unless some step needs strings."""
    binary_plans = dict[Node, Node]()  # only the nodes up to which no step needs strings
    for node in nodes.walk(rows):
        if _decodes(node):
            (column,) = columns_of(node) or ()
            conversion = TextRow((msgspec.structs.replace(column, type="binary"),))
            binary_plans[node] = nodes.Apply(node.inputs[0], "map", conversion)
        elif node.inputs and all(source in binary_plans for source in node.inputs) and _takes_any_bytes(node):
            binary_plans[node] = node.with_inputs(tuple([binary_plans[source] for source in node.inputs]))
    binary_rows = binary_plans.get(rows, rows)
    return binary_rows if columns_of(binary_rows) else rows  # a branch of a union may compute strings from numbers


def _takes_any_bytes(node: Node) -> bool:
    """Whether a step on rows of text gives the same rows if they hold bytes in place of strings."""
    if isinstance(node, nodes.GroupBy):
        return all(aggregate.function == "count" for aggregate in node.aggregates)
    if not isinstance(node, nodes.Select | nodes.Where):
        return isinstance(node, _TAKE_ANY_BYTES)
    names = {column.name for column in columns_of(node.input) or () if column.type == "string"}
    stack = [node.condition] if isinstance(node, nodes.Where) else [value for _, value in node.columns]
    while stack:
        call = stack.pop()
        if isinstance(call, Call):
            reads_text = any(isinstance(argument, Col) and argument.name in names for argument in call.arguments)
            if reads_text and call.operation != "is_null":
                return False
            stack += call.arguments
    return True

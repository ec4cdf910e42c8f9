"""Gives text and pairs implicit columns, so that row methods accept lines, words, counts and indexes."""

from __future__ import annotations

import codecs

from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.functions.implied_rows import COUNT, FILE, WORD, PostingRows, TextRow
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import element_type, fields_of, is_native, part_types, producer_of, schema_of


def as_rows(plan: Node, *, needs_types: bool = False) -> Node:
    """Returns a plan that converts text or pairs to rows. Other plans are returned unchanged.

    Args:
        needs_types: give values whose type a user function determines the type ``json``, which files and joins accept.
            Otherwise such rows have no schema, and expressions use the values' run-time types.
    """
    if schema_of(plan) is not None or (columns := implied_columns(plan)) is None:
        return plan
    if columns[1:2] == (FILE,):
        return nodes.Apply(plan, "flat_map", PostingRows(columns))
    if (
        native_rows := _as_native_rows(plan) if len(columns) == 1 else _counts_as_aggregation(plan, columns)
    ) is not None:
        return native_rows
    return nodes.Apply(plan, "map", TextRow(columns, needs_types or columns[-1].type != "json"))


def _counts_as_aggregation(plan: Node, columns: tuple[Column, ...]) -> Node | None:
    """Rewrites a count of a column's values or words as a row aggregation. Returns None for other pairs."""
    group = plan.input if isinstance(plan, nodes.Sort) else plan
    if not isinstance(group, nodes.Group) or columns[1] != COUNT or columns[0].type in ("float", "json"):
        return None
    text = group.input.input if isinstance(group.input, nodes.Tokens) else None
    if isinstance(text, nodes.Scan) or (isinstance(text, nodes.Apply) and type(text.input) is nodes.Table):
        return None  # the text counting kernel is faster
    if (rows := _as_native_rows(group.input)) is None:
        return None
    from mrcore.plan.word_rows import counted, top

    counts = counted(rows, (columns[0].name,), group.aggregate.least)
    return top(counts, (columns[0].name, COUNT.name), plan.limit) if isinstance(plan, nodes.Sort) else counts


def _as_native_rows(plan: Node) -> Node | None:
    """Rewrites a plan of words, or of a column's values, with row operators. Returns None if that is impossible."""
    from mrcore.engine.functions.row_functions import ColumnOf

    if isinstance(plan, nodes.Apply) and isinstance(plan.code, ColumnOf) and schema_of(plan.input) is not None:
        value = Col(plan.code.name)
        non_null_rows = nodes.Where(plan.input, Call("not", (Call("is_null", (value,)),)))
        return nodes.SelectValues(non_null_rows, ((value.name, value),))
    if not isinstance(plan, nodes.Tokens) or plan.keys.tokenizer == "lines" or plan.keys.cross_lines:
        return None
    is_read = isinstance(plan.input, nodes.Scan) or isinstance(getattr(plan.input, "code", None), ColumnOf)
    if not is_read or (text := _column_of(plan.input)) is None or text.type != "string":
        return None
    from mrcore.plan.word_rows import Documents

    return Documents(as_rows(plan.input), text.name, (), plan.keys).words()


def implied_columns(plan: Node) -> tuple[Column, ...] | None:
    """Returns the columns of lines, words, the values of a column, or pairs; None for other elements.

    A column whose type a user function determines gets the type ``json``.
    """
    if isinstance(union := producer_of(plan), nodes.Union):
        return _of_union(union)
    if element_type(plan) != "pairs":
        single = _column_of(plan)
        return None if single is None else (single,)
    producer = producer_of(plan)
    while isinstance(producer, nodes.Sort | nodes.Repartition):
        producer = producer_of(producer.input)
    if isinstance(producer, nodes.Group) and isinstance(producer.aggregate, nodes.Counting | nodes.Postings):
        key = _column_of(producer.input) or Column("key", "json")
        if isinstance(producer.aggregate, nodes.Postings):
            return (key, FILE, COUNT) if producer.aggregate.counts else (key, FILE)
        return key, Column("count_right", "int") if key.name == COUNT.name else COUNT
    kinds = part_types(plan) or (None, None)
    return Column("key", kinds[0] or "json"), Column("value", kinds[1] or "json")


def known_part_types(plan: Node) -> tuple[str | None, ...] | None:
    """Returns the column types of an element's parts: one type for a single value, and two for a pair.

    A type, or the whole result, is None if it is unknown. Unlike :func:`mrcore.plan.properties.part_types`, this also
    uses the types from :func:`implied_columns`.
    """
    types = part_types(plan)
    columns = implied_columns(plan)
    if columns is None or columns[1:2] == (FILE,):  # the pairs of an index have lists, unlike its rows
        return types
    implied = tuple([None if column.type == "json" else column.type for column in columns])
    if types is None:
        return implied if any(implied) else None  # a JSON value may have any number of parts
    return tuple([kind or implied_kind for kind, implied_kind in zip(types, implied, strict=True)])


def _of_union(union: Node) -> tuple[Column, ...] | None:
    """Returns the implied columns that all branches of a union share, or None if they differ.

    Nested unions are traversed iteratively, because loops nest them deeply.
    """
    schemas = set[tuple[Column, ...] | None]()
    stack = [union]
    seen = set[bytes]()
    while stack and len(schemas) < 2:
        node = producer_of(stack.pop())
        if not isinstance(node, nodes.Union):
            schemas.add(implied_columns(node))
        elif node.digest not in seen:
            seen.add(node.digest)
            stack += node.branches
    return schemas.pop() if len(schemas) == 1 else None


def _column_of(plan: Node) -> Column | None:
    """Returns the implied column of lines, words or a column's values, or None for other elements."""
    producer = producer_of(plan)
    while isinstance(producer, nodes.SortLines) or (isinstance(producer, nodes.Distinct) and not producer.approx):
        producer = producer_of(producer.input)
    if isinstance(producer, nodes.Scan | nodes.Tokens):
        is_line = isinstance(producer, nodes.Scan) or producer.keys.tokenizer == "lines"
        return Column("line", "string") if is_line else WORD
    if isinstance(producer, nodes.Union):
        columns = _of_union(producer) or ()
        return columns[0] if len(columns) == 1 else None
    if isinstance(producer, nodes.Apply):
        from mrcore.engine.functions.row_functions import ColumnOf

        if isinstance(producer.code, ColumnOf):
            types = {column.name: column.type for column in fields_of(producer.input) or ()}
            return Column(producer.code.name, types.get(producer.code.name, "json"))
    return None


def is_written_by_native_stage(node: nodes.Apply) -> bool:
    """Whether a native stage can write its keys or counts as rows itself, skipping ``node``, which converts them."""
    keys = node.input
    if not isinstance(keys, nodes.Group | nodes.Sort | nodes.Distinct) or not is_native(keys):
        return False
    while not isinstance(keys, nodes.Scan):
        keys = keys.inputs[0]
    return keys.encoding is None or codecs.lookup(keys.encoding).name == "utf-8"

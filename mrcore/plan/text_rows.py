"""The columns that text and pairs imply, so that methods on rows accept lines, words, counts and indexes."""

from __future__ import annotations

import codecs

from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import element_type, fields_of, is_native, maker_of, part_types, schema_of

WORD, FILE, COUNT = Column("word", "string"), Column("file", "string"), Column("count", "int")


def as_rows(plan: Node) -> Node:
    """Returns the elements as rows of their implied columns; the plan itself if they are rows, or imply none."""
    if schema_of(plan) is not None or (columns := implied_columns(plan)) is None:
        return plan
    from mrcore.plan.functions.implied_rows import PostingRows, TextRow

    if columns[1:2] == (FILE,):
        return nodes.Apply(plan, "flat_map", PostingRows(columns))
    return nodes.Apply(plan, "map", TextRow(columns))


def implied_columns(plan: Node) -> tuple[Column, ...] | None:
    """Returns the columns of lines, words, the values of a column, or pairs; None for other elements.

    A part whose type only the user's functions know is of type ``json``.
    """
    if element_type(plan) != "pairs":
        single = _column_of(plan)
        return None if single is None else (single,)
    maker = maker_of(plan)
    while isinstance(maker, nodes.Sort | nodes.Repartition):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Group) and isinstance(maker.aggregate, nodes.Counting | nodes.Postings):
        key = _column_of(maker.input) or Column("key", "json")
        if isinstance(maker.aggregate, nodes.Postings):
            return (key, FILE, COUNT) if maker.aggregate.counts else (key, FILE)
        return key, Column("count_right", "int") if key.name == COUNT.name else COUNT
    kinds = part_types(plan) or (None, None)
    return Column("key", kinds[0] or "json"), Column("value", kinds[1] or "json")


def _column_of(plan: Node) -> Column | None:
    """Returns the column of elements that have a single part."""
    maker = maker_of(plan)
    while isinstance(maker, nodes.SortLines) or (isinstance(maker, nodes.Distinct) and not maker.approx):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Scan | nodes.Tokens):
        is_line = isinstance(maker, nodes.Scan) or maker.keys.tokenizer == "lines"
        return Column("line", "string") if is_line else WORD
    if isinstance(maker, nodes.Union):
        first, *others = map(_column_of, maker.branches)
        return first if all(one == first for one in others) else None
    if isinstance(maker, nodes.Apply):
        from mrcore.plan.functions.row_functions import ColumnOf

        if isinstance(maker.code, ColumnOf):
            types = {column.name: column.type for column in fields_of(maker.input) or ()}
            return Column(maker.code.name, types.get(maker.code.name, "json"))
    return None


def is_left_natively(node: nodes.Apply) -> bool:
    """Whether the rows that :func:`as_rows` makes are of the keys of a native stage, which can write them itself."""
    keys = node.input
    if not isinstance(keys, nodes.Group | nodes.Sort | nodes.Distinct) or not is_native(keys):
        return False
    while not isinstance(keys, nodes.Scan):
        keys = keys.inputs[0]
    return keys.encoding is None or codecs.lookup(keys.encoding).name == "utf-8"

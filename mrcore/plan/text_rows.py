"""The columns that text and pairs imply, so that methods on rows accept lines, words, counts and indexes."""

from __future__ import annotations

import codecs

from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.functions.implied_rows import COUNT, FILE, WORD, PostingRows, TextRow
from mrcore.formats.row_form import Column
from mrcore.plan import nodes
from mrcore.plan.nodes import Node
from mrcore.plan.properties import element_type, fields_of, is_native, maker_of, part_types, schema_of


def as_rows(plan: Node, *, needs_types: bool = False) -> Node:
    """Returns the elements as rows of their implied columns; the plan itself if they are rows, or imply none.

    Args:
        needs_types: values whose type only the user's functions know get the type ``json``, which files and joins
            accept. Otherwise their rows have no schema, so that expressions take the values as they come.
    """
    if schema_of(plan) is not None or (columns := implied_columns(plan)) is None:
        return plan
    if columns[1:2] == (FILE,):
        return nodes.Apply(plan, "flat_map", PostingRows(columns))
    if (made := _of_native_rows(plan) if len(columns) == 1 else _of_grouped_rows(plan, columns)) is not None:
        return made
    return nodes.Apply(plan, "map", TextRow(columns, needs_types or columns[-1].type != "json"))


def _of_grouped_rows(plan: Node, columns: tuple[Column, ...]) -> Node | None:
    """Returns the counts of a column's values or words as groups of rows; None for other pairs."""
    group = plan.input if isinstance(plan, nodes.Sort) else plan
    if not isinstance(group, nodes.Group) or columns[1] != COUNT or columns[0].type in ("float", "json"):
        return None
    text = group.input.input if isinstance(group.input, nodes.Tokens) else None
    if isinstance(text, nodes.Scan) or (isinstance(text, nodes.Apply) and type(text.input) is nodes.Table):
        return None  # a count of text is faster
    if (rows := _of_native_rows(group.input)) is None:
        return None
    from mrcore.plan.word_rows import counted, top

    counts = counted(rows, (columns[0].name,), group.aggregate.least)
    return top(counts, (columns[0].name, COUNT.name), plan.limit) if isinstance(plan, nodes.Sort) else counts


def _of_native_rows(plan: Node) -> Node | None:
    """Returns words, or the values of a column, as operators on rows make them; None if these cannot."""
    from mrcore.engine.functions.row_functions import ColumnOf

    if isinstance(plan, nodes.Apply) and isinstance(plan.code, ColumnOf) and schema_of(plan.input) is not None:
        value = Col(plan.code.name)
        present = nodes.Where(plan.input, Call("not", (Call("is_null", (value,)),)))
        return nodes.Select(present, ((value.name, value),))
    if not isinstance(plan, nodes.Tokens) or plan.keys.tokenizer == "lines" or plan.keys.cross_lines:
        return None
    is_read = isinstance(plan.input, nodes.Scan) or isinstance(getattr(plan.input, "code", None), ColumnOf)
    if not is_read or (text := _column_of(plan.input)) is None or text.type != "string":
        return None
    from mrcore.plan.word_rows import Documents

    return Documents(as_rows(plan.input), text.name, (), plan.keys).words()


def implied_columns(plan: Node) -> tuple[Column, ...] | None:
    """Returns the columns of lines, words, the values of a column, or pairs; None for other elements.

    A part whose type only the user's functions know is of type ``json``.
    """
    if isinstance(union := maker_of(plan), nodes.Union):
        return _of_union(union)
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


def known_part_types(plan: Node) -> tuple[str | None, ...] | None:
    """Returns :func:`mrcore.plan.properties.part_types`, and also the types that come from a column of rows."""
    types = part_types(plan)
    columns = implied_columns(plan)
    if columns is None or columns[1:2] == (FILE,):  # the pairs of an index have lists, unlike its rows
        return types
    implied = tuple([None if column.type == "json" else column.type for column in columns])
    if types is None:
        return implied if any(implied) else None  # a JSON value may have any number of parts
    return tuple([kind or implied_kind for kind, implied_kind in zip(types, implied, strict=True)])


def _of_union(union: Node) -> tuple[Column, ...] | None:
    """Returns the columns that all branches imply. Loops nest unions deeply, so this does not recurse into those."""
    found = set[tuple[Column, ...] | None]()
    left = [union]
    seen = set[bytes]()
    while left and len(found) < 2:
        node = maker_of(left.pop())
        if not isinstance(node, nodes.Union):
            found.add(implied_columns(node))
        elif node.digest not in seen:
            seen.add(node.digest)
            left += node.branches
    return found.pop() if len(found) == 1 else None


def _column_of(plan: Node) -> Column | None:
    """Returns the column of elements that have a single part."""
    maker = maker_of(plan)
    while isinstance(maker, nodes.SortLines) or (isinstance(maker, nodes.Distinct) and not maker.approx):
        maker = maker_of(maker.input)
    if isinstance(maker, nodes.Scan | nodes.Tokens):
        is_line = isinstance(maker, nodes.Scan) or maker.keys.tokenizer == "lines"
        return Column("line", "string") if is_line else WORD
    if isinstance(maker, nodes.Union):
        columns = _of_union(maker) or ()
        return columns[0] if len(columns) == 1 else None
    if isinstance(maker, nodes.Apply):
        from mrcore.engine.functions.row_functions import ColumnOf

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

"""Validates and plans ``words()`` and ``ngrams()`` on a text column of rows."""

from __future__ import annotations

from mrcore.dataflow.methods.column_checks import check_column, check_keys_of, types_of
from mrcore.engine.functions.implied_rows import WORD
from mrcore.errors import UsageError, wrong_column_type
from mrcore.plan.properties import columns_of, element_type, fields_of
from mrcore.plan.word_rows import Documents

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import KeyExtraction
    from mrcore.plan.nodes import Node


def words_of_rows(name: str, rows: Node, column: object, by: object, keys: KeyExtraction) -> Node:
    """Returns the plan that tokenizes a column, for the method ``name`` (``words`` or ``ngrams``).

    Raises:
        UsageError: the elements are not rows, a column does not exist, or ``column`` is not text.
    """
    example = "words('text', by='id')" if name == "words" else "ngrams(2, column='text', by='id')"
    if (kind := element_type(rows)) is not None:
        remedy = "pass a tokenizer as tokenizer=, or call index(counts=True) for the counts by file"
        raise UsageError(f"{name}() takes a column and by= only for rows, got {kind}: {remedy}")
    columns = columns_of(rows)
    if column is None and columns is not None and len(columns) == 1:
        column = columns[0].name
        if name == "ngrams" and column == WORD.name:
            raise UsageError(
                "ngrams() needs the original text, but these rows are already split into words: to drop words "
                "first, use stop_words="
            )
    names = (by,) if isinstance(by, str) else tuple(by) if isinstance(by, list | tuple) else (by,)
    if not isinstance(column, str) or not all(isinstance(key, str) for key in names):
        raise UsageError(f"{name}() of rows needs the names of columns, as in {example}")
    if WORD.name in names or len(set(names)) < len(names):
        raise UsageError(f"{name}() got a duplicate column name in {(*names, WORD.name)}: rename it, or name it once")
    types = None if (fields := fields_of(rows)) is None else types_of(fields)
    check_column(column, types)
    if types is not None and types[column] != "string":
        remedy = f"read it with types={{{column!r}: str}}, or convert it with cast(str)"
        raise wrong_column_type(f"{name}() needs text, but the column {column!r} is {types[column]}: {remedy}", column)
    check_keys_of(rows, names)
    return Documents(rows, column, names, keys).words()

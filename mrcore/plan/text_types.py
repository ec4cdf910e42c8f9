"""The logical type of text that was read from files without a declared type, and may hold numbers or times.

Such a column has the physical type ``string``, so copies and user functions see the file's text. Every step that passes
the text on also passes its :class:`TextType` on, by the rules in this module. The type decides how the text is
compared, sorted, joined and written: see :mod:`mrcore.plan.text_numbers` and :mod:`mrcore.plan.text_times`.

The type names its source columns instead of saying "numbers" or "times", because finding that out reads the files, and
most jobs never ask.
"""

from __future__ import annotations

import re

import msgspec
from msgspec.structs import replace

from mrcore.engine.expr.expression_types import CONCAT
from mrcore.engine.expr.expressions import PARSES, SORT_KEY_END, Call, Lit
from mrcore.formats.row_form import NUMBERS, Column
from mrcore.kernels.values.value import read_time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Table

SOURCES_MAX = 64  # as many as are sampled

_TIME = "time"
_EMPTY = "empty"


class TextType(msgspec.Struct, frozen=True, eq=False):
    """The columns and literals whose text a value holds.

    A number has this type too if it was parsed from such text and then only passed on, so that a type error can say so.

    Attributes:
        sources: the columns, each with its table, or with None if a step computed it.
        literals: the kinds of the literals among the values: ``int``, ``float``, ``time``, ``empty`` or ``text``.
        list_depth: how many times the values were collected into lists.
        is_derived: the values are not those of one source column, because a step chose, moved or combined them.
    """

    sources: tuple[tuple[Table | None, Column], ...] = ()
    literals: frozenset[str] = frozenset()
    list_depth: int = 0
    is_derived: bool = False

    @property
    def file_columns(self) -> list[tuple[Table, Column]]:
        """The text columns of files among the sources; none if a literal that is not a time is mixed in."""
        if self.list_depth or self.literals - {_TIME}:
            return []
        sources = [(table, column) for table, column in self.sources if table is not None and column.type == "string"]
        return sources if len(sources) < 2 else list(dict.fromkeys(sources))

    @property
    def is_of_stream(self) -> bool:
        """Whether a source is a stream, or a batch job's view of a stream's input."""
        return any(table is not None and (table.cut or not table.is_bounded) for table, _ in self.sources)


_COMPUTED = TextType(((None, Column("", "string")),))


def of_column(column: Column, table: Table | None) -> TextType | None:
    """Returns the type of a column of files, or None unless it is text or mixes numbers with text."""
    return TextType(((table, column),)) if column.type == "string" or column.numbers else None


def of_literal(literal: Lit) -> TextType | None:
    """Returns the type of a string literal or a null, or None for other literals."""
    text = literal.value
    if text is None:
        return TextType()
    if literal.kind or not isinstance(text, str):
        return None
    if number := re.fullmatch(r"-?\d{1,18}(\.\d+)?", text):
        kind = "float" if number[1] else "int"
    elif read_time("day", text.encode(errors="replace"), b"") is not None:
        kind = _TIME
    else:
        kind = "text" if text else _EMPTY
    return TextType(literals=frozenset([kind]))


def of_call(operation: str, arguments: Sequence[Value]) -> TextType | None:
    """Returns the type of a call's result if the call passes the text of its arguments on, otherwise None."""
    first = arguments[0].logical.text
    if operation in ("choose", "math.least", "math.greatest", "math.clip"):
        choices = [argument.logical.text for argument in arguments[operation == "choose" :]]
        texts = [text for text in choices if text is not None]
        are_numbers = any(argument.type in NUMBERS for argument in arguments)
        return _merged(texts) if len(texts) == len(choices) or (texts and are_numbers) else None
    if operation == "number_text":
        kind = arguments[0].type
        return TextType(((None, Column("", "string", numbers=kind, output_type=kind)),), is_derived=True)
    if operation == CONCAT and _is_sort_key(arguments[0]):
        return derived(arguments[1].logical.text)
    if first is None:
        return None
    option = arguments[1].expression if len(arguments) > 1 else None
    keeps_values = operation in (*PARSES, "add_time_key", "drop_time_key")
    if keeps_values or (operation, option) in (("multiply", Lit(1)), ("split_part", Lit(SORT_KEY_END))):
        return derived(first)
    if operation == "list.with_nulls":  # it puts nulls back in place of the empty strings that stood in for them
        return replace(first, literals=first.literals - {_EMPTY})
    # A string expression makes numbers plain text, but times stay times without their surrounding blanks.
    return replace(first, literals=first.literals | {_TIME}, is_derived=True) if operation == "strip" else None


def _is_sort_key(value: Value) -> bool:
    """Whether a value is the prefix that :func:`mrcore.plan.text_numbers.with_sort_key` puts before a string."""
    call = value.expression
    return isinstance(call, Call) and call.operation == CONCAT and call.arguments[1] == Lit(SORT_KEY_END)


def of_union(branches: Sequence[TextType | None]) -> TextType | None:
    """Returns the type of a column that receives the values of all branches of a union, or both keys of a join."""
    if not any(text is not None and text.sources for text in branches):
        return None

    def is_of_files(text: TextType) -> bool:
        return not text.literals or (bool(text.sources) and text.literals <= {_TIME, *NUMBERS})

    return _merged([text if text is not None and is_of_files(text) else _COMPUTED for text in branches])


def derived(text: TextType | None, list_levels: int = 0) -> TextType | None:
    """Returns the type of values that a step moved, collected into lists (1) or took out of lists (-1)."""
    if text is None or text.list_depth + list_levels < 0:
        return None
    return replace(text, list_depth=text.list_depth + list_levels, is_derived=True)


def _merged(texts: Sequence[TextType]) -> TextType:
    """Returns the type of values that have any of these types.

    Beyond :data:`SOURCES_MAX` it keeps only columns of a new kind, so that a chain of unions takes linear time.
    """
    sources = texts[0].sources
    for text in texts[1:]:
        for source in () if text.sources is sources else text.sources:  # as in a union of a dataset with itself
            if len(sources) < SOURCES_MAX or all(source[1] != column for _, column in sources):
                sources = (*sources, source)
    literals = frozenset[str]().union(*[text.literals for text in texts])
    return TextType(sources, literals, max([text.list_depth for text in texts]), is_derived=True)

"""Warns when booleans are compared as text but are spelled differently, such as ``true`` and ``True``.

A boolean column of a CSV file is read as text, so that a copy reproduces the file exactly. Its first value shows
whether it may hold booleans, and only then are the other files sampled.
"""

from __future__ import annotations

from mrcore.base.shell import quote_option
from mrcore.engine.expr.expressions import SET, Lit, literals_of, show
from mrcore.plan.nodes import cached_in_nodes
from mrcore.plan.text_numbers import note_once
from mrcore.plan.text_samples import first_text_in, first_texts_of_files, sources_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node, Table

_TRUE_OF = {"true": "true", "false": "true", "t": "t", "f": "t"}
_SET_LETTERS_MAX = 200  # an is_in() set with longer text has non-boolean values, and is not worth parsing


def check_comparison(rows: Node, operands: Sequence[Value]) -> None:
    """Prints a note if a text comparison or ``is_in`` mixes different spellings of booleans."""
    literals = [operand.expression for operand in operands if isinstance(operand.expression, Lit)]
    if not literals:
        if operands[1].type == "string":
            check_columns(rows, operands, all_files=True)
        return
    literal = literals[0]
    if literal.kind.startswith(SET) and len(str(literal.value)) <= _SET_LETTERS_MAX:
        literals = literals_of(literal)
    literal_spellings = _spellings([str(literal.value) for literal in literals if isinstance(literal.value, str)])
    values = operands[1] if isinstance(operands[0].expression, Lit) else operands[0]
    for table, column in _guessed_columns(values, all_files=True) if literal_spellings else ():
        for spelling, example in _spellings_in(table, column, all_files=True).items():
            if spelling not in literal_spellings:
                note_once(
                    rows,
                    f"{show(values.expression)} is text, so its value {example!r} does not match other spellings "
                    f"such as {literal_spellings[min(literal_spellings)]!r}: apply cast(bool) to the column, and "
                    "compare the result with True or False",
                )
                return


def check_columns(rows: Node, columns: Sequence[Value], *, all_files: bool) -> None:
    """Prints a note if text columns that are compared, joined or concatenated spell booleans differently.

    Args:
        all_files: sample every origin and its files, instead of only the first. That is too slow for a chain of unions.
    """
    origins = [_guessed_columns(values, all_files=all_files) for values in columns]
    if sum(map(bool, origins)) < 2:
        return
    examples: dict[str, str] = {}
    names: dict[str, None] = {}
    for origins_of_column in origins:
        for table, column in origins_of_column:
            if spellings := _spellings_in(table, column, all_files=all_files):
                examples = spellings | examples
                names[column.name] = None
        if not examples and all_files:  # this side has no booleans, so their spelling is irrelevant
            return
    if len(examples) > 1:
        types = ", ".join([f"{name!r}: bool" for name in names])
        flags = " ".join([quote_option("--type", f"{name}=bool") for name in names])
        note_once(
            rows,
            f"{' and '.join(map(repr, names))}: truth values are compared as text, and are spelled differently, as in "
            f"{' and '.join(map(repr, sorted(examples.values())))}: read each input with types={{{types}}} ({flags})",
        )


def _guessed_columns(values: Value, *, all_files: bool) -> list[tuple[Table, Column]]:
    """Returns the source text columns of ``values``, except those that the user declared as text."""
    return [(table, column) for table, column in sources_of(values)[: None if all_files else 1] if column.guessed]


def _spellings_in(table: Table, column: Column, *, all_files: bool) -> dict[str, str]:
    """Returns the spellings of booleans in a column, each with an example, or ``{}`` if it holds other text."""
    spellings = _spellings([first_text_in(table, column) or ""])
    if not spellings or not all_files:
        return spellings
    cache = _sampled_spellings(table)
    if column.name not in cache:
        cache[column.name] = _spellings(first_texts_of_files(table, column))
    return cache[column.name]


@cached_in_nodes(lambda node: ())
def _sampled_spellings(table: Node) -> dict[str, dict[str, str]]:
    """Returns the table's mutable cache of boolean spellings, by column name."""
    return {}


def _spellings(texts: Iterable[str]) -> dict[str, str]:
    """Returns an example of each boolean spelling, or ``{}`` if any text is not a boolean.

    Each key is the word for true in that spelling: ``["False", "f"]`` gives ``{"True": "False", "t": "f"}``.
    """
    examples: dict[str, str] = {}
    for text in texts:
        true = _TRUE_OF.get(text.lower())
        if true is None:
            return {}
        if text.isupper():
            true = true.upper()
        elif not text.islower():
            true = true.title()
        examples.setdefault(true, text)
    return examples

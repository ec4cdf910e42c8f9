"""Prints a note where text is compared in which truth values have different spellings, such as ``true`` and ``True``.

Such a column of a CSV file is text, so that a copy has what the file had. Its first value shows whether it may have
truth values, and only then are the other files sampled.
"""

from __future__ import annotations

import shlex

from mrcore.engine.expr.expressions import SET, Lit, literals_of, show
from mrcore.plan.nodes import cached_in_nodes
from mrcore.plan.text_numbers import note_once
from mrcore.plan.text_samples import FILES_MAX, first_text_in, first_texts_of_files, text_columns

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.formats.row_form import Column
    from mrcore.plan.logical_types import Value
    from mrcore.plan.nodes import Node, Table

_TRUE_OF = {"true": "true", "false": "true", "t": "t", "f": "t"}
_SET_LETTERS_MAX = 200  # a longer set of is_in() has other values too, and is not worth parsing


def check_comparison(rows: Node, operands: Sequence[Value]) -> None:
    """Checks a comparison of two texts, or an ``is_in``."""
    literals = [operand.expression for operand in operands if isinstance(operand.expression, Lit)]
    if not literals:
        if operands[1].type == "string":
            check_columns(rows, operands, all_files=True)
        return
    literal = literals[0]
    if literal.kind.startswith(SET) and len(str(literal.value)) <= _SET_LETTERS_MAX:
        literals = literals_of(literal)
    wanted = _spellings([str(literal.value) for literal in literals if isinstance(literal.value, str)])
    values = operands[1] if isinstance(operands[0].expression, Lit) else operands[0]
    for table, column in _guessed_columns(values, all_files=True) if wanted else ():
        for spelling, example in _spellings_in(table, column, all_files=True).items():
            if spelling not in wanted:
                note_once(
                    rows,
                    f"{show(values.expression)} is text, so its {example!r} differs from "
                    f"{wanted[min(wanted)]!r} and the like: apply cast(bool) to it, and compare it with True or False",
                )
                return


def check_columns(rows: Node, columns: Sequence[Value], *, all_files: bool) -> None:
    """Checks text columns whose values meet in a comparison, a join or a union.

    Args:
        all_files: sample every origin and its files, and not only the first. A chain of unions cannot afford that.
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
        if not examples and all_files:  # nothing that this side has can match a truth value of the other
            return
    if len(examples) > 1:
        types = ", ".join([f"{name!r}: bool" for name in names])
        flags = " ".join([f"--type {shlex.quote(f'{name}=bool')}" for name in names])
        note_once(
            rows,
            f"{' and '.join(map(repr, names))}: truth values are compared as text, and are spelled differently, as in "
            f"{' and '.join(map(repr, sorted(examples.values())))}: read each input with types={{{types}}} ({flags})",
        )


def _guessed_columns(values: Value, *, all_files: bool) -> list[tuple[Table, Column]]:
    """Returns the text columns of files from which values come, unless the user has stated that they are text."""
    origins = values.lineage.origins[:FILES_MAX] if all_files else [values.lineage.first]
    return [(table, column) for table, column in text_columns(origins) if column.guessed]


def _spellings_in(table: Table, column: Column, *, all_files: bool) -> dict[str, str]:
    spellings = _spellings([first_text_in(table, column) or ""])
    if not spellings or not all_files:
        return spellings
    sampled = _sampled_spellings(table)
    if column.name not in sampled:
        sampled[column.name] = _spellings(first_texts_of_files(table, column))
    return sampled[column.name]


@cached_in_nodes(lambda node: ())
def _sampled_spellings(table: Node) -> dict[str, dict[str, str]]:
    """Returns the spellings in those columns of a table that were sampled so far."""
    return {}


def _spellings(texts: Iterable[str]) -> dict[str, str]:
    """Returns an example for each spelling of truth values, by how it spells true; nothing if a text is none."""
    examples: dict[str, str] = {}
    for text in texts:
        true = _TRUE_OF.get(text.lower())
        if true is None:
            return {}
        examples.setdefault(true if text.islower() else true.upper() if text.isupper() else true.title(), text)
    return examples

"""Warns when a text command reads a table as plain text. That succeeds, but is rarely what the user wanted."""

from __future__ import annotations

import argparse

from mrcore.base.notes import note
from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.recipes import format_advice
from mrcore.cli.parser import DefaultValue


def note_table_as_text(arguments: argparse.Namespace, path: str) -> None:
    """Prints a note if a text command ignored a table's columns, unless an option shows that this was intended."""
    verb = arguments.verb
    if verb == "sort":
        is_intended = arguments.key or arguments.field_separator or arguments.check or arguments.merge
        if not is_intended and not arguments.record_size:
            note(f"{path} is sorted as plain lines, including any header line: {format_advice([known.SORT], [path])}")
    elif arguments.tokenizer != "whitespace" or not isinstance(getattr(arguments, "of", DefaultValue()), DefaultValue):
        return
    elif arguments.field is None and arguments.format is None:
        counts = [str(arguments.top)] if verb == "top" else []
        advice = format_advice(known.WITH_TABLE[verb], [*counts, path])
        note(f"{path} is read as plain text, with its header and delimiters, unless --field names a column; {advice}")
    elif verb == "distinct" and arguments.field not in (None, "text"):
        note(f"the values of {arguments.field!r} are split into words: add --of lines to count whole values")

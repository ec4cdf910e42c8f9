"""Translates the simplest conditions, aggregates and assignments of Miller and SQL.

Each function returns an empty string unless it can translate all of its input.
"""

from __future__ import annotations

import ast
import keyword
import re

from mrcore.cli.guesses.equivalents import AGGREGATES

_NAME = r"[^\W\d]\w*"
_TEXT = r"'[^']*'|\"[^\"]*\""
_COMPARISON = rf"\$?{_NAME} *([<>]=?|[=!]?=) *(-?[\d.]+|{_TEXT})"
_CONNECTIVES = {"&&": " and ", "||": " or "}
_OPERAND = rf"[( ]*-?(\${_NAME}|\d+(\.\d+)?)[) ]*"
_FORMATS = {"csv": "csv", "jsonl": "jsonl", "ndjson": "jsonl", "parquet": "parquet"}


def condition_of(word: str) -> str:
    """Translates comparisons such as ``$a > 1 && $b < 2`` to a ``--where`` condition. Returns "" on failure."""
    if not re.fullmatch(rf"{_COMPARISON}( *(&&|\|\|) *{_COMPARISON})*", word):
        return ""
    # Quoted strings are matched too, so that operators inside them stay unchanged.
    return re.sub(rf"({_TEXT})| *(&&|\|\|) *|\$", lambda match: match[1] or _CONNECTIVES.get(match[2], ""), word)


def aggregates_of(word: str, columns: str = "") -> str:
    """Translates a list such as ``avg(a),max:b`` to an ``--agg`` value. Returns "" on failure.

    A function without a column applies to each of the comma-separated ``columns``.
    """
    terms = []
    for term in word.split(","):
        match = re.fullmatch(rf" *(\w+)(?:\((\*|{_NAME})\)|:({_NAME}))? *", term)
        if match is None:
            return ""
        function = match[1].lower()
        function = function if function in ("count", "first", "last") else AGGREGATES.get(function, "")
        names = match[2] or match[3] or columns or "*"
        if function in ("", "quantile") or (names == "*" and function != "count"):  # a quantile needs a fraction
            return ""
        terms += [function if name == "*" else f"{function}:{name}" for name in names.split(",")]
    return ",".join(terms)


def assignment_of(word: str) -> str:
    """Translates an assignment such as ``$c = $a * 2`` to a ``with_columns()`` call. Returns "" on failure."""
    match = re.fullmatch(rf" *\$({_NAME}) *= *({_OPERAND}([-+*/]{_OPERAND})*)", word)
    if match is None or keyword.iskeyword(match[1]) or "$" not in match[2]:
        return ""
    value = re.sub(rf"\$({_NAME})", r"mr.col('\1')", match[2].strip())
    try:
        ast.parse(value)
    except SyntaxError:  # such as parentheses that do not match
        return ""
    return f"with_columns({match[1]}={value})"


def renaming_of(word: str) -> str:
    """Translates name pairs such as ``old,new`` to a ``rename()`` call. Returns "" on failure."""
    if not re.fullmatch(rf"{_NAME},{_NAME}(,{_NAME},{_NAME})*", word):
        return ""
    names = word.split(",")
    if len(set(names)) < len(names):  # Miller renames sequentially, but rename() simultaneously
        return ""
    return f"rename({dict(zip(names[::2], names[1::2], strict=True))})"


def program_of(path: str, call: str) -> str:
    """Returns a line of Python that reads a file, calls a method, and writes a file of the same format."""
    form = _FORMATS.get(path.rpartition(".")[2].lower())
    if not form or not call:
        return ""
    return f"import mrcore as mr; mr.read_{form}({path!r}).{call}.write_{form}('out.{form}')"

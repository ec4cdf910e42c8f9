r"""Quotes the values in the commands and options that mrcore suggests, so that they can be pasted into a shell.

A value may come from the data, so :func:`quote` is the only way into such advice. Neither ``repr`` nor ``shlex.quote``
will do. A shell expands ``$(...)`` inside the double quotes that ``repr`` may choose. ``shlex.quote`` leaves control
codes as they are, and a message escapes those, after which the command names another value.

The result is always printable, so :func:`mrcore.errors.shown` and the escapes for a terminal leave it alone. Pass the
value itself, not its shown form. Text that is not printable is written as ``$'a\tb'``, which POSIX.1-2024, bash and zsh
read. That form never holds ``\'``, so an older shell that lacks it still sees one word, and runs no part of it.
"""

from __future__ import annotations

import os

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_UNQUOTED = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-")
_SPECIAL_IN_DOUBLE_QUOTES = frozenset('"$`\\!')
_NAMED_ESCAPES = {"\t": r"\t", "\n": r"\n", "\r": r"\r", "\\": r"\\"}
_PIECE_PATTERN = r"""\$'(?:[^'\\]|\\[tnr\\0-3])*'|"[^"]*"|'[^']*'"""

QUOTED_PATTERN = f"(?:{_PIECE_PATTERN})+"
"""A regular expression for a word in quotes, for code that rewrites messages."""


def quote(value: str | bytes) -> str:
    """Returns printable text that a shell reads as one word with exactly this value."""
    text = os.fsdecode(value)
    if text and _UNQUOTED.issuperset(text) and not text.startswith("="):  # zsh expands =NAME to a program's path
        return text
    return _in_quotes(text)


def quote_command(words: Iterable[str | bytes]) -> str:
    """Returns the command line that a shell splits into ``words``."""
    return " ".join(map(quote, words))


def quote_option(flag: str, value: str | bytes) -> str:
    """Returns ``FLAG VALUE``, or ``FLAG=VALUE`` if the value would otherwise be taken for an option."""
    text = os.fsdecode(value)
    # Without quotes, final punctuation would seem to belong to the sentence around the option.
    word = _in_quotes(text) if text.endswith((".", ",", ":")) else quote(text)
    return f"{flag}={word}" if text.startswith("-") else f"{flag} {word}"


def quote_path(path: str | bytes) -> str:
    """Returns a path as a command's operand, with ``./`` before a name that would be taken for an option."""
    name = os.fsdecode(path)
    return quote(f"./{name}" if name.startswith("-") and name != "-" else name)


def split_command(line: str) -> list[str]:
    """Returns the words of a command line that this module has quoted."""
    import re
    import shlex

    def without_escapes(piece: re.Match[str]) -> str:
        if not piece[0].startswith("$"):
            return piece[0]
        value = os.fsencode(piece[0][2:-1]).decode("unicode_escape").encode("latin-1", "replace")
        return shlex.quote(os.fsdecode(value))

    return shlex.split(re.sub(_PIECE_PATTERN, without_escapes, line))


def _in_quotes(text: str) -> str:
    """Returns text in the most legible kind of quotes that leaves it unchanged."""
    if not text.isprintable():
        return f"$'{''.join(map(_escape, text))}'"
    if "'" in text and _SPECIAL_IN_DOUBLE_QUOTES.isdisjoint(text):
        return f'"{text}"'
    return "'" + text.replace("'", "'\"'\"'") + "'"


def _escape(character: str) -> str:
    """Returns a character as it is written inside ``$'...'``."""
    if character in _NAMED_ESCAPES:
        return _NAMED_ESCAPES[character]
    if character.isprintable() and character != "'":
        return character
    try:
        encoded = os.fsencode(character)
    except UnicodeEncodeError:  # no argument can hold it, as with a lone surrogate from JSON
        encoded = character.encode("utf-8", "surrogatepass")
    # An octal escape ends after three digits, whereas some shells let a hexadecimal one run on.
    return "".join([f"\\{byte:03o}" for byte in encoded])
